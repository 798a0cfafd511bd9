package systemtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestBatchesGoToOneInstance runs a subscriber's module on two nodes apart from the publisher. One of them handles all events.
func TestBatchesGoToOneInstance(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir, database := t.TempDir(), newDatabase(t)
	a := start(t, dir, "--name", "a", "-m", "gateway,registry,user", "--database", database)
	b := start(t, dir, "--name", "b", "-m", "gateway,user", "--database", database, "--join", a.GossipAddr())
	publisher := start(t, dir, "--name", "c", "-m", "gateway,order", "--database", database, "--join", a.GossipAddr()+","+b.GossipAddr())
	ada := &person{t: t, url: publisher.URL}
	id := ada.register("ada@example.com")
	handled := func(p *process) (n int) {
		metrics := string((&person{t: t, url: "http://" + p.Admin}).ask(200, "GET", "/metrics", "").raw)
		_, count, _ := strings.Cut(metrics, `holon_event_handling_seconds_count{subscriber="user.orders"} `)
		_, _ = fmt.Sscan(count, &n) // a node that has handled none may not have the metric
		return n
	}
	const orders = 16
	for range orders { // each in a batch of its own
		ada.ask(201, "POST", "/orders", oneBook)
		publisher.AwaitDelivered()
	}
	ada.exact(id)
	require.GreaterOrEqual(t, max(handled(a), handled(b)), orders-2, "the first may go out before the publisher has reached both")
}
