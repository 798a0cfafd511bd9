//go:build linux

package systemtest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/testkit/testenv"
)

// liveMap returns the node's current live map of the cluster.
func (p *process) liveMap() admin.LiveMap {
	p.t.Helper()
	var now admin.LiveMap
	p.GetAdminJSON("/pulse", &now)
	return now
}

// awaitLiveMap polls the live map until wanted returns true, and returns that map.
func (p *process) awaitLiveMap(what string, wanted func(admin.LiveMap) bool) admin.LiveMap {
	p.t.Helper()
	var now admin.LiveMap
	require.Eventually(p.t, func() bool {
		now = p.liveMap()
		return wanted(now)
	}, time.Minute, 50*time.Millisecond, "%s: %+v", what, &now)
	return now
}

func findRow(p admin.LiveMap, id string) admin.LiveMapRow {
	at := slices.IndexFunc(p.Rows, func(r admin.LiveMapRow) bool { return r.ID == id })
	if at < 0 {
		return admin.LiveMapRow{}
	}
	return p.Rows[at]
}

func findEdge(p admin.LiveMap, from, to string) admin.LiveMapEdge {
	at := slices.IndexFunc(p.Edges, func(l admin.LiveMapEdge) bool { return l.From == from && l.To == to })
	if at < 0 {
		return admin.LiveMapEdge{}
	}
	return p.Edges[at]
}

// TestLiveMapIsTheSameWhenSplit checks that the same load gives the same edges and shares of requests on one process and on three.
// Only the place of the edges differs.
func TestLiveMapIsTheSameWhenSplit(t *testing.T) {
	testenv.Deep(t)
	for place, boot := range map[string]func(t *testing.T) *process{
		"local":  func(t *testing.T) *process { return start(t, t.TempDir()) },
		"remote": func(t *testing.T) *process { return startSplit(t, t.TempDir()).gateway },
	} {
		t.Run(place, func(t *testing.T) {
			node := boot(t)
			load := startLoad(t, loadOptions{mix: streamLoad.mix, perSecond: 100}, node.URL) // half of the requests are orders
			module := func(chip string) string { return chip[strings.LastIndex(chip, "/")+1:] }
			want := map[string]float64{
				"http →gateway":              1,
				"call gateway→order":         1,
				"call gateway→user":          0,
				"event order→user.orders":    .5,
				"event user→order.customers": 0,
			}
			now := node.awaitLiveMap("not the lines of the load", func(now admin.LiveMap) bool {
				// If the first order overtakes the event about its account, order calls user once. That edge stays in the map with no
				// traffic.
				lines := slices.DeleteFunc(slices.Clone(now.Edges), func(l admin.LiveMapEdge) bool {
					return l.Kind == admin.EdgeCall && module(l.From) == "order" && module(l.To) == "user" && l.PerSecond == 0
				})
				requests := 0.0
				for _, l := range lines {
					if l.Kind == admin.EdgeHTTP {
						requests += l.PerSecond
					}
				}
				for _, l := range lines {
					to := module(l.To)
					if l.Kind == admin.EdgeEvent {
						to = l.Subscriber
					}
					part, has := want[fmt.Sprintf("%s %s→%s", l.Kind, module(l.From), to)]
					if !has || requests == 0 || math.Abs(l.PerSecond/requests-part) > .1 {
						return false
					}
				}
				return len(lines) == len(want)
			})
			for _, l := range now.Edges {
				if l.Kind != admin.EdgeHTTP {
					require.Equal(t, place, l.Place, "%+v", l)
				}
				require.Zero(t, l.FailedPerSecond, "%+v", l)
			}
			require.Empty(t, now.Problems)
			load.stop()
			load.requireNoFailures()
		})
	}
}

// TestLiveMapShowsKilledNode checks that the live map shows the loss of the only order node under load, and the node that replaces it.
func TestLiveMapShowsKilledNode(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	load := startLoad(t, loadOptions{}, s.gateway.URL)
	s.gateway.awaitLiveMap("no orders", func(now admin.LiveMap) bool { return findEdge(now, "g/gateway", "order/order").PerSecond > 0 })
	s.order.Kill()

	now := s.gateway.awaitLiveMap("nobody waits for order", func(now admin.LiveMap) bool {
		l := findEdge(now, "g/gateway", "order/order")
		return findRow(now, "order").State == admin.StateUnresponsive && l.Waiting > 0 && l.PerSecond == l.FailedPerSecond
	})
	require.Contains(t, now.Problems[0].Text, "node order does not answer")
	now = s.gateway.awaitLiveMap("order is not lost", func(now admin.LiveMap) bool { return findRow(now, "order").State == admin.StateLost })
	require.Equal(t, []admin.LiveMapModule{{Name: "order", State: admin.StateLost, Home: true}}, findRow(now, "order").Modules)
	require.Equal(t, "order runs nowhere", now.Problems[0].Text)
	require.Contains(t, now.Problems[0].Command, "holon run -m order --name order --join "+s.gossipAddr()+" --data-dir "+s.dir)
	for i := range 3 {
		(&apiClient{t: t, url: s.gateway.URL}).register(fmt.Sprintf("eve%d@example.com", i))
		s.gateway.awaitLiveMap("the backlog does not grow", func(now admin.LiveMap) bool { return findEdge(now, "user/user", "order/order").Open == i+1 })
	}

	start(t, s.dir, "--name", "another", "-m", "order", "--join", s.gossipAddr())
	now = s.gateway.awaitLiveMap("another node does not do its work", func(now admin.LiveMap) bool {
		l := findEdge(now, "g/gateway", "another/order")
		return l.PerSecond > 0 && l.Waiting == 0 && l.FailedPerSecond == 0 && len(now.Problems) == 0 &&
			findEdge(now, "user/user", "another/order").Open == 0
	})
	require.Equal(t, "ready", findRow(now, "another").State)
	load.stop()
	load.requireNoFailures(0, 503, 504)
}

// TestLiveMapShowsHandlerModule checks that the live map shows requests to a plain HTTP handler module, both beside the gateway and on
// its own node.
func TestLiveMapShowsHandlerModule(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for place, groups := range map[string][]string{"local": {"gateway,user,market"}, "remote": {"gateway,user", "market"}} {
		t.Run(place, func(t *testing.T) {
			gateway := startGroups(t, marketBinary(t), groups)[0]
			ada := &apiClient{t: t, url: gateway.URL}
			ada.register("ada@example.com")
			to := fmt.Sprintf("n%d/market", len(groups))
			now := gateway.awaitLiveMap("no requests to the market", func(now admin.LiveMap) bool {
				ada.expect(200, "GET", "/market/items", "")
				return findEdge(now, "n1/gateway", to).PerSecond > 0
			})
			require.Equal(t, place, findEdge(now, "n1/gateway", to).Place)
		})
	}
}

// openMapFeed opens a stream of live maps, and returns its status and its lines.
func (p *process) openMapFeed(t *testing.T) (code int, lines *bufio.Scanner) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.Admin+"/pulse/feed", http.NoBody)
	require.NoError(t, err)
	resp, err := http.DefaultTransport.RoundTrip(r)
	require.NoError(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() }) // the node may have stopped
	lines = bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	return resp.StatusCode, lines
}

// TestLiveMapFeeds checks that a node streams the live map to at most eight clients, and that open streams do not delay its stop.
func TestLiveMapFeeds(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := start(t, t.TempDir())
	var all []*bufio.Scanner
	for range 8 {
		code, lines := node.openMapFeed(t)
		require.Equal(t, http.StatusOK, code)
		all = append(all, lines)
	}
	code, lines := node.openMapFeed(t)
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.True(t, lines.Scan())
	require.Contains(t, lines.Text(), "too_many_feeds")
	for _, lines := range all {
		for lines.Scan() && lines.Text() != "event: map" {
			require.Contains(t, []string{"retry: 1000", ""}, lines.Text())
		}
		require.True(t, lines.Scan())
		data, isData := strings.CutPrefix(lines.Text(), "data: ")
		require.True(t, isData, lines.Text())
		var now admin.LiveMap
		require.NoError(t, json.Unmarshal([]byte(data), &now))
		require.Equal(t, "n1", now.Rows[0].ID)
	}
	node.liveMap() // a single map can still be read
	node.Stop()
	for _, lines := range all {
		for lines.Scan() {
		}
	}
}
