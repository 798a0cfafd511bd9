package systemtest

import (
	"bufio"
	"context"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/order"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// programWithStreams is the tested program with a module that streams the ids of new orders: /live/ from its own nodes, and /ticker from the gateways.
func programWithStreams() program.Program {
	id := func(o order.Order) (any, bool) { return o.ID, true }
	m := modules.New(contract.Contract{Module: "live", Major: 1}, modules.About("streams of new orders"), modules.Handler(modules.HTTP{
		Prefix: "/live/", Access: web.Public, Streams: true,
		Handler: func(feed *events.Feed[order.Order]) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_ = feed.Serve(web.OpenStream(w, r, "text/event-stream"), id) // the client sees the stream end
			})
		},
	}))
	m = m.With(modules.Feed(order.WasCreated))
	addRoutes := func(a *web.API, feed *events.Feed[order.Order]) {
		route := web.Route{ID: "watch-orders", Method: http.MethodGet, Path: "/ticker", Summary: "Watch new orders", Access: web.Public}
		web.AddStream(a, route, "text/event-stream", func(context.Context, *struct{}) (func(*web.Stream), error) {
			return func(s *web.Stream) { _ = feed.Serve(s, id) }, nil
		})
	}
	p := testedProgram
	ticker := modules.New(contract.Contract{Module: "ticker"}, modules.About("a typed stream of new orders"),
		modules.Feed(order.WasCreated), modules.Routes(addRoutes))
	all := append(standardModules(), m, ticker)
	at := slices.IndexFunc(all, func(m modules.Module) bool { return m.Name == "order" })
	all[at] = all[at].Allow(order.Get, "live").Grant(order.Get, "ticker") // for describe to show
	p.Modules = kernel.OpenAll(all...)
	return p
}

// TestStreamsOfAllReplicasGetEveryEvent checks that the streams on each of two replicas get the events of both. A third gateway runs a
// program without the watchers.
func TestStreamsOfAllReplicasGetEveryEvent(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	path, err := exec.LookPath("holon-live")
	require.NoError(t, err)
	nodes := startGroups(t, path, []string{"all", "all"}, "--database", newDatabase(t))
	start(t, nodes[0].Dir, "--name", "old", "-m", "gateway", "--join", nodes[0].GossipAddr())
	ada := &apiClient{t: t, url: nodes[0].URL}
	ada.register("ada@example.com")
	place := func(on *process) string {
		return (&apiClient{t: t, url: on.URL, token: ada.token}).expect(201, "POST", "/orders", oneBookOrder).field(t, "id")
	}
	require.Eventually(t, func() bool { // until the first node has seen the second one
		place(nodes[0])
		heard := nodes[1].series()
		return heard[`holon_watch_events_total{watcher="live"}`] > 0 && heard[`holon_watch_events_total{watcher="ticker.surface"}`] > 0
	}, time.Minute, 50*time.Millisecond)

	requireAll := func(n int, open ...*process) {
		t.Helper()
		var streams []*bufio.Scanner
		for _, node := range open {
			streams = append(streams, openEventStream(t, node.URL+"/live/"), openEventStream(t, node.URL+"/ticker"))
		}
		var ids []string
		for i := range n {
			ids = append(ids, `"`+place(nodes[i%len(nodes)])+`"`)
		}
		for _, lines := range streams {
			var got []string
			for len(got) < n && lines.Scan() {
				if id := strings.TrimPrefix(lines.Text(), "data: "); slices.Contains(ids, id) {
					got = append(got, id)
				}
			}
			require.ElementsMatch(t, ids, got, "%v", lines.Err())
		}
	}
	requireAll(20, nodes...)

	nodes[0].RunCommand("restart", "live")
	nodes[0].RunCommand("restart", "order")
	nodes[1].RunCommand("drain")
	requireAll(4, nodes...)

	described := string(runBinary(t, path, "describe", "--config", "none", "--data-dir", t.TempDir()))
	require.Regexp(t, `method +order.get +for gateway; allowed to live; granted to ticker `, described)
	require.Regexp(t, `topic +order.created +schema \d+ +to user.orders; watched by live, ticker +\(public\)\n`, described)
	require.Regexp(t, `watches +order.created +on every instance\n(?s:.*)watches +order.created +on every gateway\n`, described)
	for _, node := range nodes {
		require.NotContains(t, node.metrics(), "holon_watch_dropped_total")
	}
	nodes[0].Stop() // with open streams
}

// openEventStream opens a stream of server-sent events and returns its lines.
func openEventStream(t *testing.T, url string) *bufio.Scanner {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, resp.Body.Close()) })
	require.Equal(t, http.StatusOK, resp.StatusCode)
	return bufio.NewScanner(resp.Body)
}
