package systemtest

import (
	"math/rand/v2"
	"testing"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest/testenv"
)

// TestCrashes kills the process ten times while 32 clients order and cancel, and retry with idempotency keys. No order is lost or
// doubled, and each event takes effect once.
func TestCrashes(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	const kills = 10
	dir := t.TempDir()
	addr := nodetest.ReserveAddr(t) // for all runs of the node, so that clients find it again
	node := start(t, dir, "--http-addr", addr)
	load := startLoad(t, loadOptions{perSecond: flatOut, maxClients: 32, signUps: 4}, node.URL)
	for range kills {
		load.awaitOrders(10 + rand.IntN(100))
		node.Kill()
		node = start(t, dir, "--http-addr", addr)
	}
	load.requireExact(node)
}
