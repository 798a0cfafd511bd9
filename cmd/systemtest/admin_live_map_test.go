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
	"holon/modules/modulestest/testenv"
)

func (p *process) pulse() admin.LiveMap {
	p.t.Helper()
	var now admin.LiveMap
	p.Get("/pulse", &now)
	return now
}

// awaits returns the first pulse that is as wanted.
func (p *process) awaits(what string, wanted func(admin.LiveMap) bool) admin.LiveMap {
	p.t.Helper()
	var now admin.LiveMap
	require.Eventually(p.t, func() bool {
		now = p.pulse()
		return wanted(now)
	}, 40*time.Second, 50*time.Millisecond, "%s: %+v", what, &now)
	return now
}

func rowIn(p admin.LiveMap, id string) admin.MapRow {
	at := slices.IndexFunc(p.Rows, func(r admin.MapRow) bool { return r.ID == id })
	if at < 0 {
		return admin.MapRow{}
	}
	return p.Rows[at]
}

func lineIn(p admin.LiveMap, from, to string) admin.MapEdge {
	at := slices.IndexFunc(p.Edges, func(l admin.MapEdge) bool { return l.From == from && l.To == to })
	if at < 0 {
		return admin.MapEdge{}
	}
	return p.Edges[at]
}

// TestPulseIsTheSameWhereverModulesRun puts the same load on one process and on three: there are the same lines, each with the same part of the
// requests. Only their place differs.
func TestPulseIsTheSameWhereverModulesRun(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	for place, boot := range map[string]func(t *testing.T) *process{
		"local":  func(t *testing.T) *process { return start(t, t.TempDir()) },
		"remote": func(t *testing.T) *process { return startSplit(t, t.TempDir()).gateway },
	} {
		t.Run(place, func(t *testing.T) {
			node := boot(t)
			load := startLoad(t, loadOptions{mix: streamLoad.mix, perSecond: 100}, node.URL) // half of it orders
			module := func(chip string) string { return chip[strings.LastIndex(chip, "/")+1:] }
			want := map[string]float64{
				"http →gateway":              1,
				"call gateway→order":         1,
				"call gateway→user":          0,
				"event order→user.orders":    .5,
				"event user→order.customers": 0,
			}
			now := node.awaits("not the lines of the load", func(now admin.LiveMap) bool {
				// If the first order overtakes the event about its account, order asks user once. The line of that call stays, idle.
				lines := slices.DeleteFunc(slices.Clone(now.Edges), func(l admin.MapEdge) bool {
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

// TestPulseOfAKilledNode kills the only node with order while clients are at work, and has another one take its place.
func TestPulseOfAKilledNode(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	load := startLoad(t, loadOptions{}, s.gateway.URL)
	s.gateway.awaits("no orders", func(now admin.LiveMap) bool { return lineIn(now, "g/gateway", "order/order").PerSecond > 0 })
	s.order.Kill()

	now := s.gateway.awaits("nobody waits for order", func(now admin.LiveMap) bool {
		l := lineIn(now, "g/gateway", "order/order")
		return rowIn(now, "order").State == admin.StateUnresponsive && l.Waiting > 0 && l.PerSecond == l.FailedPerSecond
	})
	require.Contains(t, now.Problems[0].Text, "node order does not answer")
	now = s.gateway.awaits("order is not lost", func(now admin.LiveMap) bool { return rowIn(now, "order").State == admin.StateLost })
	require.Equal(t, []admin.MapModule{{Name: "order", State: admin.StateLost, Home: true}}, rowIn(now, "order").Modules)
	require.Equal(t, "order runs nowhere", now.Problems[0].Text)
	require.Contains(t, now.Problems[0].Command, "holon run -m order --name order --join "+s.gossip()+" --data-dir "+s.dir)
	for i := range 3 {
		(&person{t: t, url: s.gateway.URL}).register(fmt.Sprintf("eve%d@example.com", i))
		s.gateway.awaits("the backlog does not grow", func(now admin.LiveMap) bool { return lineIn(now, "user/user", "order/order").Open == i+1 })
	}

	start(t, s.dir, "--name", "another", "-m", "order", "--join", s.gossip())
	now = s.gateway.awaits("another node does not do its work", func(now admin.LiveMap) bool {
		l := lineIn(now, "g/gateway", "another/order")
		return l.PerSecond > 0 && l.Waiting == 0 && l.FailedPerSecond == 0 && len(now.Problems) == 0 &&
			lineIn(now, "user/user", "another/order").Open == 0
	})
	require.Equal(t, "ready", rowIn(now, "another").State)
	load.stop()
	load.requireNoFailures(0, 503, 504)
}

// TestPulseOfAHandler has an application that is no contract's beside the gateway, and on a node of its own.
func TestPulseOfAHandler(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	for place, groups := range map[string][]string{"local": {"gateway,user,market"}, "remote": {"gateway,user", "market"}} {
		t.Run(place, func(t *testing.T) {
			gateway := startGroups(t, withMarket(t), groups)[0]
			ada := &person{t: t, url: gateway.URL}
			ada.register("ada@example.com")
			to := fmt.Sprintf("n%d/market", len(groups))
			now := gateway.awaits("no requests to the market", func(now admin.LiveMap) bool {
				ada.ask(200, "GET", "/market/items", "")
				return lineIn(now, "n1/gateway", to).PerSecond > 0
			})
			require.Equal(t, place, lineIn(now, "n1/gateway", to).Place)
		})
	}
}

// feed opens a feed of the map, and returns its status and what it sends.
func (p *process) feed(t *testing.T) (code int, lines *bufio.Scanner) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.Admin+"/pulse/feed", http.NoBody)
	require.NoError(t, err)
	resp, err := http.DefaultTransport.RoundTrip(r)
	require.NoError(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() }) // its node may have gone
	lines = bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	return resp.StatusCode, lines
}

// TestPulseFeeds has as many follow the map as may: all see the same, the next one is told where to look, and they keep no node from stopping.
func TestPulseFeeds(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	node := start(t, t.TempDir())
	var all []*bufio.Scanner
	for range 8 {
		code, lines := node.feed(t)
		require.Equal(t, http.StatusOK, code)
		all = append(all, lines)
	}
	code, lines := node.feed(t)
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
	node.pulse() // an operator still gets an answer
	node.Stop()
	for _, lines := range all {
		for lines.Scan() {
		}
	}
}

// TestPulseOfTheFirstRelease has a node that knows nothing of the pulse and the meter beside one that asks for both.
func TestPulseOfTheFirstRelease(t *testing.T) {
	testenv.LongProof(t)
	testenv.SkipIfRace(t)
	first, dir := buildRelease(t, "0.1"), t.TempDir()
	t.Parallel()
	node := start(t, dir, "-m", "gateway,registry")
	startBinary(t, first, dir, "--name", "old", "-m", "user", "--join", node.GossipAddr())
	now := node.awaits("the old node is not there", func(now admin.LiveMap) bool {
		return rowIn(now, "old").State == "ready" && rowIn(now, "old").NoDataReason != ""
	})
	require.Equal(t, "older release", rowIn(now, "old").NoDataReason)
	require.Empty(t, now.Problems)

	(&person{t: t, url: node.URL}).register("ada@example.com")
	now = node.awaits("calls to it are not seen", func(now admin.LiveMap) bool { return lineIn(now, "n1/gateway", "old/user").PerSecond > 0 })
	require.Equal(t, "remote", lineIn(now, "n1/gateway", "old/user").Place)

	var m admin.RouteCallReport
	node.Get("/meter?route=POST+/users", &m)
	require.Len(t, m.Routes, 1)
	require.Equal(t, []any{1, []string{"user"}}, []any{m.Routes[0].Calls.Max, m.Routes[0].UnreportedModules}, "it answers a measured call, without a report")
}
