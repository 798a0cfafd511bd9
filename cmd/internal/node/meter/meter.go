// Package meter analyses the call trees that gateways sample for each route, for `holon meter` and the console.
//
// [AnalyzeRouteCalls] merges the samples of all gateways and summarizes each route. dependencies.go finds the modules that a route depends on. loops.go
// finds methods that are called in a loop, and cycles.go finds modules that call each other. forecast.go predicts a route's latency if
// the modules ran on other nodes.
package meter

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/routestats"
)

// AnalyzeRouteCalls summarizes the sampled requests of all gateways by route. It also forecasts each route's latency for an assumed assignment
// of modules to nodes. If withTrees is true, each route includes the call tree of the request with the most calls.
func AnalyzeRouteCalls(samples []routestats.RouteSamples, p AssumedModuleLayout, withTrees bool) admin.RouteCallReport {
	m := admin.RouteCallReport{Placement: p.Nodes, RTT: p.RTT, RemoteCallOverhead: remoteCallOverhead, Routes: []admin.RouteCallSummary{}, Loops: []admin.RepeatedCall{}}
	calls := make(callGraph)
	for _, r := range mergeByRoute(samples) {
		route := summarizeRoute(r, p)
		if withTrees {
			route.Tree = appendTreeRows(nil, r.Largest.Tree, 0, 0, p)
		}
		all := allSamples(r)
		calls.addRoute(route.Route, all)
		m.Routes, m.Loops = append(m.Routes, route), append(m.Loops, findRepeatedCalls(route.Route, all)...)
	}
	m.Cycles = calls.findCycles()
	return m
}

// CalledModules returns the modules that are called in the samples, sorted by name.
func CalledModules(samples []routestats.RouteSamples) []string {
	var calls []callctx.Branch
	for _, r := range samples {
		calls = append(calls, allCalls(allSamples(r)...)...)
	}
	return calleeModules(calls)
}

func allSamples(r routestats.RouteSamples) []routestats.Sample {
	return slices.Concat(r.Good, r.Failed, []routestats.Sample{r.Largest})
}

// mergeByRoute merges the samples that several gateways have of the same route. The result is sorted by path and method.
func mergeByRoute(samples []routestats.RouteSamples) (out []routestats.RouteSamples) {
	compareRoutes := func(a, b routestats.RouteSamples) int {
		return cmp.Or(strings.Compare(a.Route, b.Route), strings.Compare(a.Method, b.Method))
	}
	for _, r := range slices.SortedFunc(slices.Values(samples), compareRoutes) {
		if len(out) == 0 || compareRoutes(out[len(out)-1], r) != 0 {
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

// summarizeRoute computes the call counts, latency and dependencies of one HTTP route. It uses the successful sampled requests, or the
// failed requests if none succeeded.
func summarizeRoute(r routestats.RouteSamples, p AssumedModuleLayout) admin.RouteCallSummary {
	out := admin.RouteCallSummary{Route: r.Method + " " + r.Route, Module: r.Module, Requests: r.Requests, Failing: len(r.Good) == 0}
	latest := r.Good
	if out.Failing {
		latest = r.Failed
	}
	all := append(slices.Clip(latest), r.Largest)
	count := func(measure func(callctx.Tree) int) (n admin.CallsPerRequest) {
		for _, s := range all {
			n.Max = max(n.Max, measure(s.Tree))
		}
		n.Median = median(latest, func(s routestats.Sample) int { return measure(s.Tree) })
		return n
	}
	out.Calls, out.SequentialCalls = count(callctx.Tree.Count), count(callctx.Tree.Depth)
	out.Took = median(latest, func(s routestats.Sample) time.Duration { return s.Took })
	out.Forecast = median(latest, func(s routestats.Sample) time.Duration { return max(s.Took+p.forecastExtraLatency(s.Tree), 0) })

	// Find the modules that did not report their nested calls. Ignore failed calls, because the called node may not have responded at
	// all.
	out.UnreportedModules = calleeModules(slices.DeleteFunc(allCalls(latest...), func(b callctx.Branch) bool { return !b.Unseen || b.Code != "ok" }))
	if succeeded(r.Largest) {
		latest = all
	}
	out.Needs = findDependencies(latest, r.Failed)
	return out
}

func succeeded(s routestats.Sample) bool { return s.Status < http.StatusBadRequest }

func median[T cmp.Ordered](samples []routestats.Sample, measure func(routestats.Sample) T) (middle T) {
	if len(samples) == 0 {
		return middle
	}
	values := make([]T, len(samples))
	for i, s := range samples {
		values[i] = measure(s)
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// allCalls returns the calls in the trees of the samples, at every depth. Each call is followed by those made inside it.
func allCalls(samples ...routestats.Sample) (calls []callctx.Branch) {
	for _, s := range samples {
		calls = appendCalls(calls, s.Tree, nil)
	}
	return calls
}

// appendCalls appends the calls of a tree, depth first. It leaves out the calls in skip, and all calls inside them.
func appendCalls(calls []callctx.Branch, t callctx.Tree, skip map[admin.MeterEdge]bool) []callctx.Branch {
	for _, b := range t.Calls {
		if !skip[callerAndMethod(b)] {
			calls = appendCalls(append(calls, b), b.Inside, skip)
		}
	}
	return calls
}

// calleeModules returns the modules that the calls go to, sorted and without duplicates.
func calleeModules(calls []callctx.Branch) (modules []string) {
	for _, b := range calls {
		modules = append(modules, b.Module())
	}
	slices.Sort(modules)
	return slices.Compact(modules)
}

func callerAndMethod(b callctx.Branch) admin.MeterEdge {
	return admin.MeterEdge{Caller: b.Caller, Method: b.Method}
}

func compareEdges(a, b admin.MeterEdge) int {
	return cmp.Or(strings.Compare(a.Caller, b.Caller), strings.Compare(a.Method, b.Method))
}

// appendTreeRows appends a table row for each call in a call tree. offset is the time from the start of the request to the start of
// the tree. Consecutive calls with the same method, call site and result share a row. Only the first of these calls has its nested
// calls listed.
func appendTreeRows(out []admin.CallTreeRow, t callctx.Tree, level int, offset time.Duration, p AssumedModuleLayout) []admin.CallTreeRow {
	row := 0
	for i, b := range t.Calls {
		previous := t.Calls[max(i-1, 0)]
		parallel := i > 0 && !b.WaitsFor(previous)
		if i > 0 && b.Method == previous.Method && b.Site == previous.Site && b.Code == previous.Code {
			merged := &out[row]
			merged.Times += 1 + b.Again
			merged.Took, merged.Parallel = max(merged.Took, offset+b.Start+b.Took-merged.Start), merged.Parallel || parallel
			continue
		}
		row = len(out)
		out = append(out, admin.CallTreeRow{
			Level: level, MeterEdge: callerAndMethod(b), Times: 1 + b.Again, Start: offset + b.Start, Took: b.Took, Code: b.Code,
			Parallel: parallel, Remote: b.Place == "remote", RemoteInForecast: p.isRemote(b), Site: b.Site,
		})
		out = appendTreeRows(out, b.Inside, level+1, offset+b.Start+(b.Took-b.Served)/2, p)
	}
	return out
}
