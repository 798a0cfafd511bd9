package systemtest

import (
	"testing"

	"holon/modules/modulestest/testenv"
)

// TestDrainedNodeLeavesItsShare drains one of two nodes that share a database. The other one delivers all events, and the first delivers
// again when it is the only one left.
func TestDrainedNodeLeavesItsShare(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir, database := t.TempDir(), newDatabase(t)
	a := start(t, dir, "--name", "a", "--database", database)
	b := start(t, dir, "--name", "b", "--database", database, "--join", a.GossipAddr())
	ada := &person{t: t, url: b.URL}
	id := ada.register("ada@example.com")
	order := func() {
		for range 30 {
			ada.ask(201, "POST", "/orders", oneBook)
		}
		b.AwaitDelivered()
		ada.exact(id)
	}
	a.Run("drain")
	order()
	a.Run("undrain")
	b.Run("drain")
	order()
}
