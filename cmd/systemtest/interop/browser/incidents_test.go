package browser

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/cmd"
	"holon/cmd/internal/process/nodetest"
	"holon/modules"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// saveWideAndNarrow saves a screenshot of the page at two widths, and checks that the page fits the narrow one.
func (b *tab) saveWideAndNarrow(name string) {
	b.t.Helper()
	b.saveScreenshot(name + "-wide")
	b.do(chromedp.EmulateViewport(390, 900))
	b.saveScreenshot(name + "-small")
	require.LessOrEqual(b.t, evalJS[int](b, "document.documentElement.scrollWidth - innerWidth"), 0, "%s is wider than the screen", name)
	b.do(chromedp.EmulateViewport(1280, 900))
}

// TestCrashLeavesATrace restarts a node twice: in order while no console is open, and after a kill while the page of nodes is open.
func TestCrashLeavesATrace(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	edge := startNode(t, dir, "edge", "-m", "gateway,registry,user")
	startOrder := func() *node { return startNode(t, dir, "b", "-m", "order", "--join", edge.GossipAddr()) }
	order := startOrder()
	require.Eventually(t, func() bool { return seesReady(edge, "b") }, pageTimeout, pollInterval)
	order.Stop()
	order = startOrder()

	b := newTab(t, 1280, false)
	b.open(edge.admin + "/console/")
	b.awaitText("main", "node b is back after an orderly stop")
	b.awaitText(".verdict", "All is well.")

	// The page must show the crash without its poll, so drop the poll's timer of 15 s.
	evalJS[any](b, `window.realSetTimeout = setTimeout.bind(window)
		window.setTimeout = (run, ms, ...args) => {
			if (ms !== 15000) return realSetTimeout(run, ms, ...args)
			window.isPollDropped = true
			return 0
		}
		location.hash = '#/nodes'`)
	b.awaitTrue("() => window.isPollDropped === true")
	b.awaitTrue("() => document.querySelectorAll('tbody .state.ready').length === 2")
	order.Kill()
	b.awaitText("tbody .state.failing", "b")
	evalJS[any](b, "window.setTimeout = realSetTimeout; 0")
	b.awaitText("main", "node b was lost")
	b.saveWideAndNarrow("incidents-nodes")

	startOrder()
	evalJS[any](b, "location.hash = '#/nodes?node=b'")
	b.awaitText("main", "Writes waiting")
	b.awaitText("main", "node b is back after a crash")
	b.saveWideAndNarrow("incidents-node")
	evalJS[any](b, "location.hash = '#/'")
	b.awaitText(".verdict", "Working now, after a failure. node b is back after a crash")
	b.saveWideAndNarrow("incidents-map")
	require.Empty(t, b.takeErrors())
}

// seesReady reports whether a node has learned by gossip that another node is ready.
func seesReady(n *node, other string) bool {
	var members struct {
		Nodes []struct{ Node, State string }
	}
	n.GetAdminJSON("/members", &members)
	for _, m := range members.Nodes {
		if m.Node == other {
			return m.State == "ready"
		}
	}
	return false
}

// TestFailedSchedule checks that a schedule is a problem from a failed run until a successful one, and an incident afterwards. The node
// runs inside the test, because holon's own modules have no schedule that fails.
func TestFailedSchedule(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var mended atomic.Bool
	run := func(context.Context) error {
		if mended.Load() {
			return nil
		}
		return errors.New("the books are closed\nsecond line")
	}
	clerk := modules.New(contract.Contract{Module: "clerk"},
		modules.About("books"),
		modules.Database(fstest.MapFS{"00001_books.sql": {Data: []byte("-- +goose Up\nCREATE TABLE books (id text PRIMARY KEY);\n")}}),
		modules.Schedules(func() []schedule.Schedule {
			return []schedule.Schedule{{Name: "clerk.accounts", Cron: "@every 1s", Run: run}}
		}))
	admin := nodetest.ReserveAddr(t)
	n, err := cmd.Program{Name: "shop", Modules: []modules.Module{clerk}}.Start(t.Context(), cmd.StartOptions{
		Log: slog.New(slog.DiscardHandler),
		Settings: map[string]string{
			"name": "a", "data.dir": t.TempDir(), "data.min_free": "0",
			"admin.addr": admin, "node.addr": "127.0.0.1:0", "gossip.addr": "127.0.0.1:0",
		},
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Stop()) }()

	const failure, retry = "schedule clerk.accounts failed on node a: the books are closed", "holon schedules run clerk.accounts --node a --data-dir /"
	b := newTab(t, 1280, false)
	defer b.close()
	b.open("http://" + admin + "/console/")
	b.awaitText(".verdict.bad", failure+" "+retry)
	b.saveWideAndNarrow("schedule-map")
	evalJS[any](b, "location.hash = '#/nodes?node=a'")
	b.awaitText(".refusal", failure)
	b.awaitText(".refusal .command", retry)
	b.saveWideAndNarrow("schedule-node")

	mended.Store(true)
	evalJS[any](b, "location.hash = '#/'")
	b.awaitText(".verdict", "Working now, after a failure. "+failure)
	require.Empty(t, b.takeErrors())
}
