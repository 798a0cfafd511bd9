package adminapi

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/meter"
	"holon/cmd/internal/program"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/routestats"
)

// branch returns a local call whose start and end are given in milliseconds.
func branch(caller contract.Caller, method string, from, to time.Duration, inside ...callctx.Branch) callctx.Branch {
	took := (to - from) * time.Millisecond
	return callctx.Branch{
		Call:   callctx.Call{Caller: string(caller), Method: method, Place: "local", Start: from * time.Millisecond, Took: took, Code: "ok"},
		Served: took, Inside: callctx.Tree{Calls: inside},
	}
}

func onGoroutine(id uint64, b callctx.Branch) callctx.Branch {
	b.Goroutine = id
	return b
}

func unavailable(b callctx.Branch) callctx.Branch {
	b.Code, b.Unavailable = "unavailable", true
	return b
}

// sample returns a request of 100 ms that calls a.run, which makes the given calls.
func sample(inside ...callctx.Branch) routestats.Sample {
	return routestats.Sample{Status: 200, Took: 100 * time.Millisecond, Tree: callctx.Tree{Calls: []callctx.Branch{branch("gateway", "a.run", 0, 99, inside...)}}}
}

func routeSamples(path string, good ...routestats.Sample) routestats.RouteSamples {
	return routestats.RouteSamples{Method: "GET", Route: path, Good: good, Largest: good[0]}
}

func TestMeterForecast(t *testing.T) {
	t.Parallel()
	remote, unseen, counted := branch("a", "c.get", 0, 30), branch("a", "b.get", 0, 30), branch("a", "b.get", 0, 1)
	remote.Served, unseen.Unseen, counted.Again = 2*time.Millisecond, true, 6
	first, last := branch("a", "c.get", 0, 3), branch("a", "c.get", 3, 6)
	first.Served, last.Served, last.Again = time.Millisecond, time.Millisecond, 8
	for name, c := range map[string]struct {
		request     routestats.Sample
		remoteCalls time.Duration
		baseTime    time.Duration
	}{
		"on one node":             {sample(branch("a", "c.get", 0, 1)), 0, 100},
		"in a row":                {sample(branch("a", "b.get", 0, 1), branch("a", "b.get", 2, 3)), 2, 100},
		"there and back":          {sample(branch("a", "b.get", 0, 3, branch("b", "c.get", 1, 2))), 2, 100},
		"parallel but quick":      {sample(onGoroutine(7, branch("a", "b.get", 0, 1)), onGoroutine(8, branch("a", "b.get", 2, 3)), branch("a", "b.put", 4, 5)), 2, 100},
		"hidden by a slow call":   {sample(onGoroutine(7, branch("a", "c.get", 0, 50)), onGoroutine(8, branch("a", "b.get", 1, 2))), 0, 100},
		"overtaking a slow call":  {sample(onGoroutine(7, branch("a", "c.get", 0, 5)), onGoroutine(8, branch("a", "b.get", 1, 2))), 1, 97},
		"no longer remote":        {sample(remote), 0, 72},
		"not reported":            {sample(unseen), 1, 100},
		"beyond the tree's limit": {sample(counted), 7, 100},
		"long loop, now local":    {sample(first, last), 0, 80},
	} {
		m := meter.AnalyzeRouteCalls([]routestats.RouteSamples{routeSamples("/", c.request)}, meter.AssumedModuleLayout{Nodes: [][]string{{"a", "c", "gateway"}, {"b"}}, RTT: 10 * time.Millisecond}, false)
		require.Equal(t, c.baseTime*time.Millisecond+c.remoteCalls*(m.RTT+m.RemoteCallOverhead), m.Routes[0].Forecast, name)
		require.Equal(t, name == "not reported", len(m.Routes[0].UnreportedModules) > 0, name)
	}
}

func TestMeterNeeds(t *testing.T) {
	t.Parallel()
	retried := []callctx.Branch{unavailable(branch("a", "b.get", 0, 1)), branch("a", "b.get", 2, 3)}
	r := routeSamples("/",
		sample(append(retried, unavailable(branch("a", "tips.get", 4, 5)))...),
		sample(branch("a", "b.get", 0, 1), branch("a", "rare.get", 2, 3), branch("a", "tips.get", 4, 7, branch("tips", "stock.get", 1, 2))))
	r.Failed = []routestats.Sample{sample(unavailable(branch("a", "b.get", 0, 1)), branch("a", "alarm.ring", 2, 3))}
	r.Failed[0].Status = 503
	got := make(map[string]string)
	for _, n := range meter.AnalyzeRouteCalls([]routestats.RouteSamples{r}, meter.AssumedModuleLayout{}, false).Routes[0].Needs {
		got[n.Module] = n.When + " by " + n.Calls[0].Caller
	}
	require.Equal(t, map[string]string{
		"a": "always by gateway", "b": "always by a", "rare": "sometimes by a", "tips": "optional by a", "stock": "optional by tips",
	}, got)

	cached := routeSamples("/", sample(branch("a", "b.get", 0, 1)), sample(unavailable(branch("a", "b.get", 0, 1))))
	need := func() string {
		return meter.AnalyzeRouteCalls([]routestats.RouteSamples{cached}, meter.AssumedModuleLayout{}, false).Routes[0].Needs[1].When
	}
	cached.Failed = []routestats.Sample{sample(unavailable(branch("a", "b.get", 0, 1)), unavailable(branch("a", "c.get", 2, 3)))}
	cached.Failed[0].Status = 503
	require.Equal(t, admin.NeedOptional, need(), "the request may have failed for want of c")
	cached.Failed = r.Failed
	require.Equal(t, admin.NeedAlways, need(), "one request did without b, but another could not")

	r.Good, r.Largest = nil, r.Failed[0]
	failing := meter.AnalyzeRouteCalls([]routestats.RouteSamples{r}, meter.AssumedModuleLayout{}, false).Routes[0]
	require.True(t, failing.Failing)
	require.Equal(t, admin.NeedAlways, failing.Needs[2].When)
}

func TestMeterLoopsAndCycles(t *testing.T) {
	t.Parallel()
	var row []callctx.Branch
	for i := range time.Duration(5) {
		row = append(row, branch("a", "b.get", i, i+1, branch("b", "c.get", 0, 1)))
	}
	loop := routeSamples("/loop", sample(row[:2]...))
	loop.Largest = sample(row...)
	routes := []routestats.RouteSamples{loop, routeSamples("/four", sample(row[:4]...)), routeSamples("/self", sample(branch("a", "a.get", 0, 1)))}
	m := meter.AnalyzeRouteCalls(routes, meter.AssumedModuleLayout{}, false)
	require.Len(t, m.Loops, 1, "b calls c.get once in each of its calls")
	require.Equal(t, "in GET /loop, a calls b.get up to 5 times in a row", m.Loops[0].Text)
	require.Equal(t, admin.CallsPerRequest{Median: 5, Max: 11}, m.Routes[1].Calls)
	require.Empty(t, m.Cycles)

	back := routestats.Sample{Status: 200, Tree: callctx.Tree{Calls: []callctx.Branch{branch("gateway", "c.run", 0, 3, branch("c", "a.get", 1, 2))}}}
	m = meter.AnalyzeRouteCalls(append(routes, routeSamples("/back", back)), meter.AssumedModuleLayout{}, false)
	require.Len(t, m.Cycles, 1)
	require.Equal(t, "a → b → c → a: a calls b.get in GET /four, and b calls c.get in GET /four, and c calls a.get in GET /back", m.Cycles[0].Text)
	m, err := filterByRoute(m, "/loop")
	require.NoError(t, err)
	require.Len(t, m.Cycles, 1, "each route with a call of the ring shows it")
}

func TestMeterDoesNotCountOtherRepeatsAsLoops(t *testing.T) {
	t.Parallel()
	var retries, own, through []callctx.Branch
	for i := range time.Duration(5) {
		retries = append(retries, unavailable(branch("a", "b.get", i, i+1)))
		own = append(own, branch("a", "a.item", i, i+1))
		through = append(through, branch("a", "a.item", i, i+1, branch("a", "b.get", 0, 1)))
	}
	m := meter.AnalyzeRouteCalls([]routestats.RouteSamples{
		routeSamples("/retries", sample(retries...)), routeSamples("/own", sample(own...)), routeSamples("/through", sample(through...)),
	}, meter.AssumedModuleLayout{}, false)
	require.Len(t, m.Loops, 1)
	require.Equal(t, "in GET /through, a calls b.get up to 5 times in a row", m.Loops[0].Text)
}

func TestMeterDropsOlderSamples(t *testing.T) {
	t.Parallel()
	large := sample(slices.Repeat([]callctx.Branch{branch("a", "b.get", 0, 1)}, 100)...)
	latest := large
	latest.Status = 201
	routes := []routestats.RouteSamples{
		routeSamples("/large", append(slices.Repeat([]routestats.Sample{large}, 15), latest)...), routeSamples("/small", slices.Repeat([]routestats.Sample{sample()}, 16)...),
	}
	body := encodeSamples(routes, 80_000)
	require.Less(t, len(body), 80_000)
	require.NoError(t, json.Unmarshal(body, &routes))
	require.Len(t, routes[0].Good, 16, "a small route loses nothing to a large one")
	require.Len(t, routes[1].Good, 4)
	require.Equal(t, 201, routes[1].Good[3].Status)
}

func TestMeterPlacesModulesOfOtherReleases(t *testing.T) {
	t.Parallel()
	p := program.Program{Modules: []kernel.Module{{Name: "gateway"}, {Name: "a"}}}
	nodes, err := addCalledModulesToProgram(p, []routestats.RouteSamples{routeSamples("/", sample(branch("a", "newer.get", 0, 1)))}).AssignModulesToNodes(nil)
	require.NoError(t, err)
	require.Equal(t, [][]string{{"gateway"}, {"a"}, {"newer"}}, nodes)
}
