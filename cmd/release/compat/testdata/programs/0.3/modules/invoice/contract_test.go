package invoice_test

import (
	"testing"

	"holon/modules/modulestest"
	"shop/modules/invoice"
)

//go:generate go test contract_test.go -update

// TestContract fails when the contract loses something that other nodes may still ask for. go generate records what was added.
func TestContract(t *testing.T) { modulestest.Golden(t, invoice.Contract) }
