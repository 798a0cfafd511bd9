package invoice_test

import (
	"testing"

	"holon/modules/modulestest"
	"shop/modules/invoice"
)

//go:generate go test contract_test.go -update

// TestContract compares the contract with testdata/contract.golden. It fails if a method or field was removed,
// because nodes of an older version may still use it. The first go generate records the contract, and later ones add to it.
func TestContract(t *testing.T) { modulestest.Golden(t, invoice.Contract) }
