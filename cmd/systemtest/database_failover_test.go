package systemtest

import (
	"bytes"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// recoveryLimit is how long requests may still fail after PostgreSQL accepts writes again.
const recoveryLimit = 10 * time.Second

// splitHosts turns an address with two hosts into one address for each.
func splitHosts(t *testing.T, address string) (first, second string) {
	t.Helper()
	_, rest, _ := strings.Cut(address, "@")
	hosts, _, _ := strings.Cut(rest, "/")
	a, b, two := strings.Cut(hosts, ",")
	require.True(t, two, address)
	return strings.Replace(address, hosts, a, 1), strings.Replace(address, hosts, b, 1)
}

// joinHosts returns the first address with the hosts of both.
func joinHosts(t *testing.T, first, second string) string {
	t.Helper()
	a, err := url.Parse(first)
	require.NoError(t, err)
	b, err := url.Parse(second)
	require.NoError(t, err)
	return strings.Replace(first, a.Host, a.Host+","+b.Host, 1)
}

// awaitReadyz waits until /readyz of each node has returned the status, and returns the time.
func (s *databaseCluster) awaitReadyz(code int) time.Time {
	s.t.Helper()
	for _, n := range s.nodes {
		probe := &apiClient{t: s.t, url: "http://" + n.Admin}
		require.Eventually(s.t, func() bool {
			a, err := probe.send("GET", "/readyz", "")
			return err == nil && a.code == code
		}, time.Minute, 50*time.Millisecond, "/readyz of %s is never %d: %s", n.Name, code, n)
	}
	return time.Now()
}

// checkOutage calls fail and then repair, and checks the time without a writable server in between. Clients must get 503, or 504 for a
// commit in flight, and /readyz must fail. Requests must succeed again within recoveryLimit of the repair. With a node of an earlier
// release in the cluster, only the data is checked.
func (s *databaseCluster) checkOutage(fail, repair func()) {
	s.t.Helper()
	fail()
	failed := time.Now()
	unreadyAt := s.awaitReadyz(503)
	if !s.mixed {
		s.load.awaitStatus(503, 20)
	}
	repair()
	repaired := time.Now()
	ready := s.awaitReadyz(200)
	s.finish()
	if s.mixed {
		return
	}
	over := ready
	for _, r := range s.load.responses {
		if (r.code >= 500 || r.began.Before(repaired)) && r.ended.After(over) {
			over = r.ended
		}
	}
	s.t.Logf("/readyz told after %s and was 200 again %s after the repair; all was over %s after the repair",
		unreadyAt.Sub(failed).Round(time.Millisecond), ready.Sub(repaired).Round(time.Millisecond), over.Sub(repaired).Round(time.Millisecond))
	s.load.requireNone("late", func(r loadResponse) bool { return r.code >= 500 && r.ended.Sub(repaired) > recoveryLimit })
	s.load.requireNone("neither 503 nor 504 for a commit that was on its way", func(r loadResponse) bool {
		if r.code == 504 {
			return r.method == "GET" || r.began.After(unreadyAt) || r.field(s.t, "code") != "outcome_unknown"
		}
		return !slices.Contains([]int{200, 201, 503}, r.code)
	})
	require.Less(s.t, over.Sub(repaired), recoveryLimit)
}

// TestFailoverAfterACrash checks that nodes with both servers in their address recover when the primary is killed and the standby is
// promoted later.
func TestFailoverAfterACrash(t *testing.T) {
	testenv.Deep(t)
	forEachDatabaseSetup(t, []databaseSetup{{pooled: true}, {}, {mixed: true}}, func(t *testing.T, d databaseSetup) {
		pair := postgrestest.StartPair(t)
		primary, standby := splitHosts(t, pair.Database)
		s := startDatabaseCluster(t, d, twoNodes, joinHosts(t, d.connectAddress(t, primary), d.connectAddress(t, standby)), pair.Database)
		s.checkOutage(func() { require.NoError(t, pair.Primary.Kill()) }, func() { runSQL(t, standby, "SELECT pg_promote()") })
	})
}

// TestFailoverFromAReadOnlyPrimary checks that nodes change to the standby when the old primary keeps running read-only, as in a
// planned switch.
func TestFailoverFromAReadOnlyPrimary(t *testing.T) {
	testenv.LongProof(t)
	forEachDatabaseSetup(t, []databaseSetup{{}, {pooled: true}}, func(t *testing.T, d databaseSetup) {
		pair := postgrestest.StartPair(t)
		primary, standby := splitHosts(t, pair.Database)
		address := joinHosts(t, d.connectAddress(t, primary), d.connectAddress(t, standby)) + "?target_session_attrs=read-write"
		startDatabaseCluster(t, d, twoNodes, address, pair.Database).checkOutage(func() {
			runSQL(t, primary, "ALTER SYSTEM SET default_transaction_read_only = on", "SELECT pg_reload_conf()")
			db := openDatabase(t, primary)
			require.Eventually(t, func() bool { return queryValue[string](t, db, "SHOW transaction_read_only") == "on" }, 10*time.Second, time.Millisecond)
			runSQL(t, primary, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
		}, func() { runSQL(t, standby, "SELECT pg_promote()") })
	})
}

// TestFailoverFromASilentHost checks that nodes change to the standby when the primary stops responding without closing its
// connections. A new node must also start while that host is the first in the address.
func TestFailoverFromASilentHost(t *testing.T) {
	testenv.Deep(t)
	forEachDatabaseSetup(t, []databaseSetup{{}, {pooled: true}}, func(t *testing.T, d databaseSetup) {
		pair := postgrestest.StartPair(t)
		primary, standby := splitHosts(t, pair.Database)
		link := postgrestest.StartLink(t, d.connectAddress(t, primary), 0)
		address := joinHosts(t, link.Address, d.connectAddress(t, standby))
		s := startDatabaseCluster(t, d, twoNodes, address, pair.Database)
		s.checkOutage(func() { link.Silence() }, func() { pair.FailOver(t) })

		began := time.Now()
		late := start(t, s.dir, "--name", "late", "--database", address, "--join", s.nodes[0].GossipAddr())
		t.Logf("a node started in %s", time.Since(began).Round(time.Millisecond))
		(&apiClient{t: t, url: late.URL, token: s.load.accounts[0].token}).expect(201, "POST", "/orders", oneBookOrder)
	})
}

// TestOnlyHostIsSilent checks that running nodes refuse requests, and a starting node waits, until the only database host responds
// again.
func TestOnlyHostIsSilent(t *testing.T) {
	testenv.LongProof(t)
	forEachDatabaseSetup(t, []databaseSetup{{pooled: true}, {}}, func(t *testing.T, d databaseSetup) {
		database := directDatabase(t)
		link := postgrestest.StartLink(t, d.connectAddress(t, database), 0)
		s := startDatabaseCluster(t, d, twoNodes, link.Address, database)
		var end func()
		var late *process
		s.checkOutage(func() {
			end = link.Silence()
			late = launch(t, s.dir, "--name", "late", "-m", "order", "--database", link.Address, "--join", s.nodes[0].GossipAddr())
		}, func() {
			late.AwaitOutput("waiting for it")
			end()
		})
		late.AwaitStarted()
	})
}

// TestWritesArriveLate checks that a commit which arrives after its clients have timed out creates no order twice, or after a 503. The
// nodes have two routes to one server, and the first one delays the commit.
func TestWritesArriveLate(t *testing.T) {
	testenv.Deep(t)
	forEachDatabaseSetup(t, []databaseSetup{{}, {pooled: true}}, func(t *testing.T, d databaseSetup) {
		database := directDatabase(t)
		second := d.connectAddress(t, database)
		holding := postgrestest.StartLink(t, second, 5*time.Millisecond) // orders queue up, and share a transaction
		first := postgrestest.StartLink(t, holding.Address, 0)
		spare := postgrestest.StartLink(t, second, 0)
		openSpare := spare.Silence() // otherwise one slow connect would move a node to this route for good
		s := startDatabaseCluster(t, d, twoNodes, joinHosts(t, first.Address, spare.Address), database)
		silenced := make(chan func(), 1)
		silence := sync.OnceFunc(func() { silenced <- holding.Silence(); openSpare() })
		first.CutIf(func(response []byte) bool { // this response still arrives, and the commit that follows it does not
			if bytes.Count(response, []byte("INSERT 0 1\x00")) >= 4 && !bytes.Contains(response, []byte("COMMIT")) {
				silence()
			}
			return false
		})
		require.Eventually(t, func() bool { return len(silenced) > 0 }, time.Minute, time.Millisecond, "no orders share a transaction")
		<-time.After(10 * time.Second) // as long as a request may take
		(<-silenced)()
		s.finish()
	})
}

// TestFailoverKeepsAcknowledgedOrders checks that every order acknowledged with 201 survives a failover. Orders are repeated while the
// synchronous standby is down, also on another node after a restart of the primary.
func TestFailoverKeepsAcknowledgedOrders(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	pair, dir := postgrestest.StartPair(t), t.TempDir()
	runBinary(t, binary, "db", "init", pair.Database)
	node := start(t, dir, "--database", pair.Database)
	ada := &apiClient{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	acknowledged := make(map[string]string)
	order := func(key string) apiResponse {
		t.Helper()
		a, err := ada.send("POST", "/orders", oneBookOrder, "Idempotency-Key", key)
		require.NoError(t, err)
		if require.Contains(t, []int{201, 503, 504}, a.code, "%s", a.body); a.code == 201 {
			acknowledged[key] = a.field(t, "id")
		}
		return a
	}
	require.Equal(t, 201, order("before").code)

	require.NoError(t, pair.Standby.Kill())
	stop := pair.CancelWaits(t)
	order("late")
	stop()
	require.NoError(t, pair.Standby.Run())
	require.Equal(t, "true", order("late").header.Get("Idempotent-Replayed"), "the standby has it now")

	// A node writes when it starts, so the second node must start before the standby is killed.
	other := start(t, t.TempDir(), "--database", pair.Database, "--name", "n2")
	require.NoError(t, pair.Standby.Kill())
	pair.CancelWaits(t)
	order("lost")
	order("lost")
	node.Kill()
	require.NoError(t, pair.Primary.Kill())
	require.NoError(t, pair.Primary.Run())
	ada.url = other.URL
	order("lost")

	pair.FailOver(t)
	for key, order := range acknowledged {
		a, err := ada.send("GET", "/orders/"+order, "")
		require.NoError(t, err)
		require.Equal(t, 200, a.code, "order %q was answered 201", key)
	}
	require.Equal(t, 201, order("lost").code)
	other.AwaitEventsDelivered()
	require.Len(t, ada.requireCounted(id), 3)
}
