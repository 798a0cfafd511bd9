package profile_test

import (
	"testing"

	"holon/modules/modulestest"

	"conduit/profile"
)

//go:generate go test contract_test.go -update

// TestContract fails when the contract loses something that other nodes may still ask for. go generate records what was added.
func TestContract(t *testing.T) { modulestest.Golden(t, profile.Contract) }

func TestGenerated(t *testing.T) { modulestest.Generated(t) }
