package main

import (
	"testing"

	"holon/modules/modulestest"
)

// TestCompatible fails for a change that would break the release before, such as a renamed field or a removed handler. It compares the
// program with testdata/declarations.json, and then updates that file. Before a deploy, "shop check" also looks at the real data.
func TestCompatible(t *testing.T) { modulestest.Compatible(t, allModules()) }
