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

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// recoveryLimit is how long after a server takes writes again the last request may fail.
const recoveryLimit = 10 * time.Second

// splitHosts returns an address for each server of a pair, joinHosts one with both.
func splitHosts(t *testing.T, address string) (first, second string) {
	t.Helper()
	_, rest, _ := strings.Cut(address, "@")
	hosts, _, _ := strings.Cut(rest, "/")
	a, b, two := strings.Cut(hosts, ",")
	require.True(t, two, address)
	return strings.Replace(address, hosts, a, 1), strings.Replace(address, hosts, b, 1)
}

func joinHosts(t *testing.T, first, second string) string {
	t.Helper()
	a, err := url.Parse(first)
	require.NoError(t, err)
	b, err := url.Parse(second)
	require.NoError(t, err)
	return strings.Replace(first, a.Host, a.Host+","+b.Host, 1)
}

// awaitReadyz returns when /readyz of each node has given the code.
func (s *databaseCluster) awaitReadyz(code int) time.Time {
	s.t.Helper()
	for _, n := range s.nodes {
		probe := &apiClient{t: s.t, url: "http://" + n.Admin}
		require.Eventually(s.t, func() bool {
			a, err := probe.send("GET", "/readyz", "")
			return err == nil && a.code == code
		}, 30*time.Second, 50*time.Millisecond, "/readyz of %s is never %d: %s", n.Name, code, n)
	}
	return time.Now()
}

// checkOutage takes the nodes through a time without a server that takes writes. Clients get 503, or 504 for a commit that was on its way, and
// /readyz tells. Within recoveryLimit of the repair all is as before. With an old node in the cluster, only the data is checked.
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

// TestFailoverAfterACrash has both servers in the address. For a while the primary is down and the standby is not promoted.
func TestFailoverAfterACrash(t *testing.T) {
	forEachDatabaseSetup(t, []databaseSetup{{pooled: true}, {}, {mixed: true}}, func(t *testing.T, d databaseSetup) {
		pair := postgrestest.StartPair(t)
		primary, standby := splitHosts(t, pair.Database)
		s := startDatabaseCluster(t, d, twoNodes, joinHosts(t, d.connectAddress(t, primary), d.connectAddress(t, standby)), pair.Database)
		s.checkOutage(func() { require.NoError(t, pair.Primary.Kill()) }, func() { runSQL(t, standby, "SELECT pg_promote()") })
	})
}

// TestFailoverFromAReadOnlyPrimary leaves the old primary running, as a planned switch does.
func TestFailoverFromAReadOnlyPrimary(t *testing.T) {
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

// TestFailoverFromASilentHost loses the primary's machine, which closes no connection. A node also starts while that host is the first.
func TestFailoverFromASilentHost(t *testing.T) {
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

// TestOnlyHostIsSilent has running nodes refuse, and a starting one wait, until the host responds again.
func TestOnlyHostIsSilent(t *testing.T) {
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

// TestWritesArriveLate has two routes to one server. The first holds back a commit until its clients have their responses.
// When it arrives, no order is made twice, or after its 503.
func TestWritesArriveLate(t *testing.T) {
	forEachDatabaseSetup(t, []databaseSetup{{}, {pooled: true}}, func(t *testing.T, d databaseSetup) {
		database := directDatabase(t)
		second := d.connectAddress(t, database)
		holding := postgrestest.StartLink(t, second, 5*time.Millisecond) // orders queue up, and share a transaction
		first := postgrestest.StartLink(t, holding.Address, 0)
		spare := postgrestest.StartLink(t, second, 0)
		openSpare := spare.Silence() // or one slow connect would move a node there for good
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

// TestFailoverKeepsAcknowledgedOrders repeats orders while the synchronous standby is down, also on another node after a restart of the
// primary. Every order that was answered 201 is there after the failover.
func TestFailoverKeepsAcknowledgedOrders(t *testing.T) {
	testenv.SkipIfShort(t)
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

	// A starting node writes, so the one that takes over from this one must be there before the standby goes.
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
