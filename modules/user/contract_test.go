package user_test

import (
	"testing"

	"holon/modules/modulestest"
	"holon/modules/user"
)

//go:generate go test contract_test.go -update

func TestContract(t *testing.T) { modulestest.Golden(t, user.Contract) }
