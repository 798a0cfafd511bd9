//go:build linux

package systemtest

import (
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/testkit/testenv"
)

// TestSplitKeepsData checks that three nodes take over the data dir of a single node, and the other way round.
func TestSplitKeepsData(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	dir := t.TempDir()
	whole := start(t, dir)
	ada := &apiClient{t: t, url: whole.URL}
	id := ada.register("ada@example.com")
	ada.expect(201, "POST", "/orders", oneBookOrder, "Idempotency-Key", "k")
	whole.AwaitEventsDelivered()
	whole.Stop()

	s := startSplit(t, dir)
	ada.url = s.gateway.URL
	ada.signIn("ada@example.com")
	again := ada.expect(201, "POST", "/orders", oneBookOrder, "Idempotency-Key", "k")
	require.Equal(t, "true", again.header.Get("Idempotent-Replayed"))
	ada.expect(201, "POST", "/orders", oneBookOrder)
	s.order.AwaitEventsDelivered()
	require.Len(t, ada.requireCounted(id), 2)
	s.stop()

	whole = start(t, dir) // and back
	ada.url = whole.URL
	require.Len(t, ada.requireCounted(id), 2)
}

// TestCommandsCoverTheCluster checks that holon events and holon why-not-ready report on all nodes, including one that is down.
func TestCommandsCoverTheCluster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	ada := &apiClient{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	s.order.AwaitEventsDelivered()

	list := runCLIInDir(t, s.dir, 0, "events", "ls")
	require.Contains(t, list, "backlog of the nodes g, order, user\n  FROM   NODE   SUBSCRIBER")
	require.Regexp(t, `(?s)\S+Z  order  \S+  order\.created .*\S+Z  user   \S+  user\.created `, list, "newest first")
	require.NotContains(t, list, "missing")
	first := runCLIInDir(t, s.dir, 0, "events", "ls", "--limit", "1")
	require.Contains(t, first, "order.created")
	next := regexp.MustCompile(`--before (\S+)`).FindStringSubmatch(first)
	require.Len(t, next, 2, first)
	require.Contains(t, runCLIInDir(t, s.dir, 0, "events", "ls", "--before", next[1]), "user.created", "on the next page")
	require.Contains(t, runCLIInDir(t, s.dir, 0, "events", "show", next[1]), "order.created", "from the node that has it")
	require.NotContains(t, runCLIInDir(t, s.dir, 0, "events", "ls", "--node", "user"), "order.created")
	require.Contains(t, runCLIInDir(t, s.dir, 1, "events", "ls", "--topic", "order.made"), `publishes topic "order.made"`)

	s.order.Stop()
	list = runCLIInDir(t, s.dir, 1, "events", "ls", "--topic", "order.created")
	require.Contains(t, list, "some events are missing from this list\n  !! module order: its data is on node order, which does not run now\n")
	why := runCLIInDir(t, s.dir, 1, "why-not-ready", "order")
	require.Contains(t, why, "order is NOT READY: 0 of 0 instances work\n")
	require.Contains(t, why, "→ start node order again, which has its data: ")
	require.Contains(t, why, " run -m order --name order --join "+s.gossipAddr()+" --data-dir "+s.dir)
	require.Contains(t, runCLIInDir(t, s.dir, 0, "why-not-ready", "user"), "user is ready: 1 of 1 instance works\n")
}

// TestKilledNodes checks that killing the order or user node under load loses no acknowledged order. The routes of the killed module
// respond with 503 in time, the others work, and a restarted node is routed at once.
func TestKilledNodes(t *testing.T) {
	testenv.Slow(t) // not parallel: it checks a promised duration
	s := startSplit(t, t.TempDir())
	load := startLoad(t, loadOptions{perSecond: 200}, s.gateway.URL)
	c, order, account := load.customer(), load.accounts[0].lastOrderPath(), "/users/"+load.accounts[0].id
	for _, victim := range []struct {
		process     **process
		name        string
		gone, works string
	}{
		{&s.order, "order", order, account},
		{&s.user, "user", account, order},
	} {
		load.awaitOrders(50)
		(*victim.process).Kill()
		load.setRate(50) // leaves the CPU to the node that starts
		began := time.Now()
		a, err := c.send("GET", victim.gone, "")
		if err == nil && a.code == http.StatusGatewayTimeout { // sent before the gateway had read the end of the connection
			require.Contains(t, string(a.body), "outcome_unknown")
			began = time.Now()
			a, err = c.send("GET", victim.gone, "")
		}
		require.NoError(t, err)
		require.Equal(t, http.StatusServiceUnavailable, a.code, "%s", a.body)
		require.Equal(t, "application/problem+json", a.header.Get("Content-Type"))
		retry, err := strconv.Atoi(a.header.Get("Retry-After"))
		require.NoError(t, err)
		require.Positive(t, retry)
		require.Less(t, time.Since(began), 10*time.Second, "inside its deadline")
		c.expect(200, "GET", victim.works, "")

		*victim.process = s.launch(victim.name)
		(*victim.process).AwaitStarted()
		ready := time.Now()
		require.Eventually(t, func() bool {
			a, err := c.send("GET", victim.gone, "")
			return err == nil && a.code == 200
		}, 5*time.Second, time.Millisecond, "the node is not routed before the next full sync of gossip")
		load.setRate(200)
		t.Logf("%s is routed %s after it was seen ready", victim.name, time.Since(ready).Round(time.Millisecond))
	}
	load.awaitOrders(50)
	load.requireExact(s.order)
	load.requireNoFailures(0, 503, 504)
}

// TestRestartOfTheOnlyNode checks that no request fails while the only node of a module restarts, because the gateway holds the calls.
// It holds a call for balance.MaxWait. If a restart takes longer, as on a busy machine, only calls that have waited that long may fail.
func TestRestartOfTheOnlyNode(t *testing.T) {
	testenv.Slow(t)
	s := startSplit(t, t.TempDir())
	options := streamLoad
	options.maxClients = 16 // more would overload a busy machine, and requests would be shed or time out
	load := startLoad(t, options, s.gateway.URL)
	var restarts []period
	for range 4 {
		load.awaitOrders(25)
		restarts = append(restarts, timed(func() {
			s.order.Stop()
			s.order = s.launch("order")
			s.order.AwaitStarted()
		}))
	}
	load.requireExact(s.order)
	const gossipTime = time.Second // for the gateway to learn that the node is back
	load.requireNone("failures that no slow restart explains", func(r loadResponse) bool {
		waitEnd := r.began.Add(balance.MaxWait)
		wasHeld := r.code == http.StatusServiceUnavailable && !r.ended.Before(waitEnd)
		wasStillDown := slices.ContainsFunc(restarts, func(restart period) bool {
			return r.ended.Sub(restart.began) >= balance.MaxWait && restart.ended.Add(gossipTime).After(waitEnd)
		})
		return r.failed() && (!wasHeld || !wasStillDown)
	})
}

// TestDuplicateNodeNameIsRefused checks that a node exits if its name is taken, and suggests another name.
func TestDuplicateNodeNameIsRefused(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	p := launch(t, t.TempDir(), "--name", "user", "-m", "registry", "--join", s.gossipAddr())
	require.Equal(t, exit.InUse, p.Wait(), "%s", p)
	p.AwaitOutput(`a node named "user" already runs at 127.0.0.1:`, "run the same command with --name user-2")
	ada := &apiClient{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
}

// TestOtherDataIsRefused checks that a module does not start on an empty store while the cluster has a record of its data, unless
// --new-store is given.
func TestOtherDataIsRefused(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	ada := &apiClient{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	s.order.Stop()
	elsewhere := filepath.Join(t.TempDir(), "empty")
	args := []string{"--name", "order2", "-m", "order", "--join", s.gossipAddr()}
	p := launch(t, elsewhere, args...)
	require.Equal(t, exit.Corrupt, p.Wait(), "%s", p)
	p.AwaitOutput("on node order at ", "the same command with --new-store order")
	require.NoDirExists(t, elsewhere, "a refused start leaves nothing")

	start(t, elsewhere, append(args, "--new-store", "order")...)
	require.Empty(t, ada.allOrders(), "as was asked for")
	p = s.launch("order") // the node with the previous data is now refused
	require.Equal(t, exit.InUse, p.Wait(), "%s", p)
	p.AwaitOutput("module order already runs on node order2 at ")
}
