package order_test

import (
	"testing"

	"holon/modules/modulestest"
	"holon/modules/order"
)

//go:generate go test contract_test.go -update

func TestContract(t *testing.T) { modulestest.Golden(t, order.Contract) }
