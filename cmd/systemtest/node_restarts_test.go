package systemtest

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestCrashes checks that ten kills under load lose or double no order, and that each event takes effect once. The clients retry with
// idempotency keys.
func TestCrashes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const kills = 10
	dir := t.TempDir()
	addr := nodetest.ReserveAddr(t) // every run uses this address, so that clients find the node again
	node := start(t, dir, "--http-addr", addr)
	load := startLoad(t, loadOptions{perSecond: saturatingRate, maxClients: 32, signUps: 4}, node.URL)
	for range kills {
		load.awaitOrders(10 + rand.IntN(100))
		node.Kill()
		node = start(t, dir, "--http-addr", addr)
	}
	load.requireExact(node)
}

// TestModuleRestartsUnderLoad checks that holon restart order under load fails no request and leaks nothing. It restarts 25 times, and
// 100 times under make prove.
//
// The times in docs/performance.md are medians of 100 restarts in a cluster of three nodes.
func TestModuleRestartsUnderLoad(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for _, row := range []struct {
		name         string
		groups       []string
		server, long bool
	}{
		{name: "beside a gateway", groups: []string{"gateway,registry", "user", "gateway,order"}},
		{name: "beside user", groups: []string{"gateway,registry", "gateway", "user,order"}, long: true},
		{name: "alone on PostgreSQL", groups: []string{"gateway,registry", "user", "gateway,order"}, server: true, long: true},
		{name: "one of two on PostgreSQL", groups: []string{"gateway,registry", "order", "gateway,user,order"}, server: true, long: true},
	} {
		if row.long && !testenv.Proving() {
			continue
		}
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			takeCore(t)
			var flags, urls []string
			if row.server {
				flags = []string{"--database", directDatabase(t)}
				initDatabase(t, flags[1])
			}
			nodes := startGroups(t, binary, row.groups, flags...)
			for i, modules := range row.groups {
				if strings.HasPrefix(modules, "gateway") {
					urls = append(urls, nodes[i].URL)
				}
			}
			options := burstLoad()
			options.burst = options.perSecond / 10 // each restart waits for the next burst
			restartUnderLoad(t, startLoad(t, options, urls...), nodes)
		})
	}
}

func restartUnderLoad(t *testing.T, load *orderLoad, nodes []*process) {
	t.Helper()
	node := nodes[len(nodes)-1]
	load.awaitOrders(100)
	series, goroutines := node.series(), node.goroutines()

	var scraper sync.WaitGroup
	defer scraper.Wait()
	scraping, stop := context.WithCancel(t.Context())
	defer stop()
	scraper.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); scraping.Err() == nil; <-tick {
			if a, err := (&apiClient{t: t, url: "http://" + node.Admin}).send("GET", "/metrics", ""); err != nil || a.code != 200 {
				t.Errorf("/metrics during a restart: %v %d %.300s", err, a.code, a.body)
			}
		}
	})
	token, err := os.ReadFile(filepath.Join(node.Dir, admin.NodesDir, node.Name, admin.TokenFile))
	require.NoError(t, err)
	operator := admin.Client{Name: node.Name, AdminAddr: node.Admin, Token: strings.TrimSpace(string(token))}
	var took []float64
	restarts := 25
	if testenv.Proving() {
		restarts = 100
	}
	for range restarts - 1 {
		var r admin.RestartReply
		require.NoError(t, operator.PostWithTimeout(t.Context(), time.Minute, "/restart", admin.RestartRequest{Module: "order"}, &r), "%s", node)
		require.Empty(t, r.StopError)
		took = append(took, r.TookMS)
		load.awaitOrders(3)
	}
	var last admin.RestartReply
	out := runBinary(t, binary, "restart", "order", node.Name, "-o", "json", "--config", "none", "--data-dir", node.Dir, "--node", nodes[0].Name)
	require.NoError(t, json.Unmarshal(out, &last))
	require.Equal(t, node.Name, last.Node, "another node passes the command on")

	load.awaitOrders(100)
	stop()
	load.requireExact(nodes...)
	load.requireNoFailures()
	after := node.series()
	for name := range series {
		require.Contains(t, after, name)
	}
	const slack = 10 // for connections that open with the load; a leak of one for each restart exceeds it
	require.Less(t, after["process_open_fds"], series["process_open_fds"]+64+slack, "64 clients may keep a connection")
	require.Eventually(t, func() bool { return node.goroutines() < goroutines+slack }, time.Minute, 50*time.Millisecond)
	node.RequireOutputLacks(" ERR ")
	slices.Sort(took)
	t.Logf("a restart took %.0f ms (median), at most %.0f; goroutines %d before, %d after; descriptors %v, %v; series %d, %d",
		took[len(took)/2], took[len(took)-1], goroutines, node.goroutines(),
		series["process_open_fds"], after["process_open_fds"], len(series), len(after))
	for _, n := range nodes {
		n.Stop()
	}
}

// goroutines counts the node's goroutines. It leaves out HTTP connections and the workers for calls, because both grow with waiting
// clients.
func (p *process) goroutines() (n int) {
	p.t.Helper()
	dump := (&apiClient{t: p.t, url: "http://" + p.Admin}).expect(200, "GET", "/debug/pprof/goroutine?debug=2", "").body
	const worker = "wire.(*callExecutor).runWorker"
	require.Contains(p.t, string(dump), worker, "no goroutine runs %s; if that function was renamed, update this test", worker)
	for stack := range strings.SplitSeq(string(dump), "\n\n") {
		if !strings.Contains(stack, "created by net/http.") && !strings.Contains(stack, worker) {
			n++
		}
	}
	return n
}
