package admin

import (
	"testing"

	"holon/modules/modulestest"
)

// TestNodeContract guards the contract between nodes, because nodes of two releases run side by side.
func TestNodeContract(t *testing.T) { modulestest.Golden(t, NodeContract) }
