package systemtest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestSharedDataOutlivesNodes checks that a cluster on PostgreSQL loses no acknowledged order and applies each event once while nodes
// are killed and restarted. Under make prove some nodes are frozen too.
func TestSharedDataOutlivesNodes(t *testing.T) {
	testenv.Deep(t)
	forEachDatabaseSetup(t, []databaseSetup{{pooled: true, mixed: true}, {}, {pooled: true}, {mixed: true}}, func(t *testing.T, d databaseSetup) {
		kills, restarts := 3, 3
		if testenv.Proving() {
			kills, restarts = 8, 5
		}
		database := directDatabase(t)
		s := startDatabaseCluster(t, d, fiveNodes, d.connectAddress(t, database), database)
		for range kills {
			s.load.awaitOrders(10 + rand.IntN(60))
			i := rand.IntN(len(s.nodes))
			s.nodes[i].Kill()
			s.start(i)
		}
		if testenv.Proving() { // freeze for longer than the other nodes wait before they take over its events
			for _, frozen := range s.nodes[2:] {
				s.load.awaitOrders(30)
				require.NoError(t, frozen.Freeze())
				<-time.After(5 * time.Second)
				frozen.Signal(syscall.SIGCONT)
			}
		}
		for i := range restarts {
			s.load.awaitOrders(30)
			s.nodes[i].Stop()
			s.start(i)
		}
		s.finish()
	})
}

// TestDatabaseServerIsKilled checks that clients get 503 with Retry-After while PostgreSQL is down after a kill, and that no order is
// lost.
func TestDatabaseServerIsKilled(t *testing.T) {
	testenv.Slow(t)
	forEachDatabaseSetup(t, []databaseSetup{{}, {pooled: true}, {mixed: true}}, func(t *testing.T, d databaseSetup) {
		kills := 2
		if testenv.Proving() {
			kills = 3
		}
		server := postgrestest.Start(t)
		database := server.Database(t)
		s := startDatabaseCluster(t, d, fiveNodes, d.connectAddress(t, database), database)
		for range kills {
			s.load.awaitOrders(50 + rand.IntN(16))
			require.NoError(t, server.Kill())
			began := time.Now()
			s.load.awaitStatus(503, 50)
			require.NoError(t, server.Run())
			up := time.Now()
			s.load.awaitOrders(1)
			t.Logf("the server was away for %s, and served again %s later", up.Sub(began).Round(time.Millisecond), time.Since(up).Round(time.Millisecond))
		}
		s.finish()
	})
}

// TestLostDatabaseResponses checks that no order is lost or doubled when the connection breaks before PostgreSQL's response to a write
// arrives.
func TestLostDatabaseResponses(t *testing.T) {
	testenv.Deep(t)
	forEachDatabaseSetup(t, []databaseSetup{{pooled: true}, {}, {mixed: true}}, func(t *testing.T, d databaseSetup) {
		losses := int64(30)
		if testenv.Proving() {
			losses = 100
		}
		database := directDatabase(t)
		far := postgrestest.StartLink(t, database, 2*time.Millisecond)
		near := postgrestest.StartLink(t, d.connectAddress(t, far.Address), 0) // a pooler is between the two
		s := startDatabaseCluster(t, d, twoNodes, near.Address, far.Address)
		s.load.setRate(160) // the test needs a number of commits, however long they take
		var lost atomic.Int64
		for _, link := range []*postgrestest.Link{near, far} {
			link.CutIf(func(response []byte) bool {
				if bytes.Contains(response, []byte("COMMIT\x00")) {
					return rand.IntN(20) == 0 && lost.Add(1) <= losses
				}
				return bytes.Contains(response, []byte("INSERT 0 ")) && rand.IntN(100) == 0 && lost.Load() < losses
			})
		}
		for lost.Load() < losses && !t.Failed() {
			s.load.awaitOrders(20)
		}
		s.finish()
		require.True(t, queryValue[bool](t, openDatabase(t, database), `SELECT count(DISTINCT xmin::text) < count(*) FROM "order".orders WHERE status <> 'cancelled'`),
			"no two orders have shared a commit")
	})
}

// TestBatchesGoToOneInstance checks that a publisher delivers its events to one instance of a subscriber that runs on two other nodes.
func TestBatchesGoToOneInstance(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir, database := t.TempDir(), newDatabase(t)
	a := start(t, dir, "--name", "a", "-m", "gateway,registry,user", "--database", database)
	b := start(t, dir, "--name", "b", "-m", "gateway,user", "--database", database, "--join", a.GossipAddr())
	publisher := start(t, dir, "--name", "c", "-m", "gateway,order", "--database", database, "--join", a.GossipAddr()+","+b.GossipAddr())
	ada := &apiClient{t: t, url: publisher.URL}
	id := ada.register("ada@example.com")
	handled := func(p *process) (n int) {
		metrics := string((&apiClient{t: t, url: "http://" + p.Admin}).expect(200, "GET", "/metrics", "").body)
		_, count, _ := strings.Cut(metrics, `holon_event_handling_seconds_count{subscriber="user.orders"} `)
		_, _ = fmt.Sscan(count, &n) // a node that has handled none may not have the metric
		return n
	}
	const orders = 16
	for range orders { // each in a batch of its own
		ada.expect(201, "POST", "/orders", oneBookOrder)
		publisher.AwaitEventsDelivered()
	}
	ada.requireCounted(id)
	require.GreaterOrEqual(t, max(handled(a), handled(b)), orders-2, "the first may go out before the publisher has reached both")
}

// TestDrainedNodeStopsDelivering checks that each of two nodes on one database delivers all events while the other one drains.
func TestDrainedNodeStopsDelivering(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir, database := t.TempDir(), newDatabase(t)
	a := start(t, dir, "--name", "a", "--database", database)
	b := start(t, dir, "--name", "b", "--database", database, "--join", a.GossipAddr())
	ada := &apiClient{t: t, url: b.URL}
	id := ada.register("ada@example.com")
	order := func() {
		for range 30 {
			ada.expect(201, "POST", "/orders", oneBookOrder)
		}
		b.AwaitEventsDelivered()
		ada.requireCounted(id)
	}
	a.RunCommand("drain")
	order()
	a.RunCommand("undrain")
	b.RunCommand("drain")
	order()
}
