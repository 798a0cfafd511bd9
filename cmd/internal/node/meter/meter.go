// Package meter reads the trees of calls that gateways keep for each route. It says what a route needs, finds calls in a loop and cycles
// between modules, and forecasts a route's time with the modules on other nodes.
package meter

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/contract"
	"holon/transport/web"
)

// Read analyses the samples of all gateways.
func Read(samples []web.RouteSamples, p Plan, trees bool) admin.Meter {
	m := admin.Meter{Placement: p.Nodes, RTT: p.RTT, RemoteCallOverhead: crossing, Routes: []admin.MeterRoute{}, Loops: []admin.MeterLoop{}}
	calls := make(graph)
	for _, r := range merge(samples) {
		route := summarize(r, p)
		if trees {
			route.Tree = lines(nil, r.Largest.Tree, 0, 0, p)
		}
		all := kept(r)
		calls.add(route.Route, all)
		m.Routes, m.Loops = append(m.Routes, route), append(m.Loops, loops(route.Route, all)...)
	}
	m.Cycles = calls.cycles()
	return m
}

// Modules returns the modules that the samples have called, sorted by name.
func Modules(samples []web.RouteSamples) []string {
	var calls []contract.Branch
	for _, r := range samples {
		calls = append(calls, allCalls(kept(r)...)...)
	}
	return calledModules(calls)
}

func kept(r web.RouteSamples) []web.Sample {
	return slices.Concat(r.Good, r.Failed, []web.Sample{r.Largest})
}

// merge joins what several gateways have of one route, and sorts the routes.
func merge(samples []web.RouteSamples) (out []web.RouteSamples) {
	order := func(a, b web.RouteSamples) int {
		return cmp.Or(strings.Compare(a.Route, b.Route), strings.Compare(a.Method, b.Method))
	}
	for _, r := range slices.SortedFunc(slices.Values(samples), order) {
		if len(out) == 0 || order(out[len(out)-1], r) != 0 {
			out = append(out, r)
			continue
		}
		same := &out[len(out)-1]
		same.Requests += r.Requests
		same.Good, same.Failed = slices.Concat(same.Good, r.Good), slices.Concat(same.Failed, r.Failed)
		if r.Largest.Tree.Count() > same.Largest.Tree.Count() {
			same.Largest = r.Largest
		}
	}
	return out
}

func summarize(r web.RouteSamples, p Plan) admin.MeterRoute {
	out := admin.MeterRoute{Route: r.Method + " " + r.Route, Module: r.Module, Requests: r.Requests, Failing: len(r.Good) == 0}
	latest := r.Good
	if out.Failing {
		latest = r.Failed
	}
	all := append(slices.Clip(latest), r.Largest)
	count := func(of func(contract.Tree) int) (n admin.MeterCount) {
		for _, s := range all {
			n.Max = max(n.Max, of(s.Tree))
		}
		n.Median = median(latest, func(s web.Sample) int { return of(s.Tree) })
		return n
	}
	out.Calls, out.SequentialCalls = count(contract.Tree.Count), count(contract.Tree.Depth)
	out.Took = median(latest, func(s web.Sample) time.Duration { return s.Took })
	out.Forecast = median(latest, func(s web.Sample) time.Duration { return max(s.Took+p.added(s.Tree), 0) })

	// Only successful calls count, because a node that fails may not respond at all.
	out.UnreportedModules = calledModules(slices.DeleteFunc(allCalls(latest...), func(b contract.Branch) bool { return !b.Unseen || b.Code != "ok" }))
	if good(r.Largest) {
		latest = all
	}
	out.Needs = needs(latest, r.Failed)
	return out
}

func good(s web.Sample) bool { return s.Status < http.StatusBadRequest }

func median[T cmp.Ordered](samples []web.Sample, of func(web.Sample) T) (middle T) {
	if len(samples) == 0 {
		return middle
	}
	values := make([]T, len(samples))
	for i, s := range samples {
		values[i] = of(s)
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// allCalls returns the calls in the trees of the samples, at every depth. Each call is followed by those made inside it.
func allCalls(samples ...web.Sample) (calls []contract.Branch) {
	for _, s := range samples {
		calls = appendCalls(calls, s.Tree, nil)
	}
	return calls
}

// appendCalls appends the calls of a tree, depth first. It leaves out the calls in skip, and all calls inside them.
func appendCalls(calls []contract.Branch, t contract.Tree, skip map[admin.MeterEdge]bool) []contract.Branch {
	for _, b := range t.Calls {
		if !skip[edgeOf(b)] {
			calls = appendCalls(append(calls, b), b.Inside, skip)
		}
	}
	return calls
}

// calledModules returns the modules that the calls go to, sorted and without duplicates.
func calledModules(calls []contract.Branch) (modules []string) {
	for _, b := range calls {
		modules = append(modules, b.Module())
	}
	slices.Sort(modules)
	return slices.Compact(modules)
}

func edgeOf(b contract.Branch) admin.MeterEdge {
	return admin.MeterEdge{Caller: string(b.Caller), Method: b.Method}
}

func byName(a, b admin.MeterEdge) int {
	return cmp.Or(strings.Compare(a.Caller, b.Caller), strings.Compare(a.Method, b.Method))
}

// lines appends a tree that starts at offset. A row of calls of one method from one place becomes one line, with the inside of the first.
func lines(out []admin.MeterCall, t contract.Tree, level int, offset time.Duration, p Plan) []admin.MeterCall {
	row := 0
	for i, b := range t.Calls {
		before := t.Calls[max(i-1, 0)]
		parallel := i > 0 && !b.WaitsFor(before)
		if i > 0 && b.Method == before.Method && b.Site == before.Site && b.Code == before.Code {
			line := &out[row]
			line.Times += 1 + b.Again
			line.Took, line.Parallel = max(line.Took, offset+b.Start+b.Took-line.Start), line.Parallel || parallel
			continue
		}
		row = len(out)
		out = append(out, admin.MeterCall{
			Level: level, MeterEdge: edgeOf(b), Times: 1 + b.Again, Start: offset + b.Start, Took: b.Took, Code: b.Code,
			Parallel: parallel, Remote: b.Place == "remote", RemoteInForecast: p.crosses(b), Site: b.Site,
		})
		out = lines(out, b.Inside, level+1, offset+b.Start+(b.Took-b.Served)/2, p)
	}
	return out
}
