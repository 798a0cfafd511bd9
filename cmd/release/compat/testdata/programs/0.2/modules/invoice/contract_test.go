package invoice_test

import (
	"testing"

	"holon/modules/modulestest"
	"shop/modules/invoice"
)

// TestContract fails when something is taken out of the contract that other nodes may still ask for. Write down what was added with:
// go test . -update
func TestContract(t *testing.T) { modulestest.Golden(t, invoice.Contract) }
