package profile_test

import (
	"testing"

	"holon/modules/modulestest"

	"conduit/profile"
)

//go:generate go test contract_test.go -update

// TestContract fails if the contract drops a method or field that older nodes may still use. go generate records additions.
func TestContract(t *testing.T) { modulestest.Golden(t, profile.Contract) }

func TestGenerated(t *testing.T) { modulestest.Generated(t) }
