package meter

import (
	"maps"
	"net/http"
	"slices"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/routestats"
)

// findDependencies lists the modules that a route calls, and whether the route needs each always, sometimes or only optionally. A call
// is optional if a sampled request succeeded although the called module was unavailable. But a call is never optional if it caused one
// of the failed requests.
func findDependencies(samples, failed []routestats.Sample) []admin.RouteDependency {
	optional := toleratedFailedCalls(samples)
	for _, s := range failed {
		for _, edge := range callsCausingFailure(s) {
			delete(optional, edge)
		}
	}
	edgesByModule := make(map[string][]admin.MeterEdge)
	for _, b := range allCalls(samples...) {
		edgesByModule[b.Module()] = append(edgesByModule[b.Module()], callerAndMethod(b))
	}
	neededIn := make(map[string]int) // how many requests needed a module
	for _, s := range samples {
		for _, module := range calleeModules(appendCalls(nil, s.Tree, optional)) {
			neededIn[module]++
		}
	}
	out := []admin.RouteDependency{}
	for _, module := range slices.Sorted(maps.Keys(edgesByModule)) {
		n := admin.RouteDependency{Module: module, When: admin.NeedSometimes, Calls: slices.Compact(slices.SortedFunc(slices.Values(edgesByModule[module]), compareEdges))}
		switch neededIn[module] {
		case 0:
			n.When = admin.NeedOptional
		case len(samples):
			n.When = admin.NeedAlways
		}
		out = append(out, n)
	}
	return out
}

// callsCausingFailure returns the calls that caused a request's server error: the call to an unavailable method, and the calls that passed
// its error up. It returns nil if the request had no server error. It also returns nil if several methods were unavailable, because
// the cause is then ambiguous.
func callsCausingFailure(s routestats.Sample) (chain []admin.MeterEdge) {
	isUnavailable := func(b callctx.Branch) bool { return b.Unavailable }
	innermost := make(map[admin.MeterEdge]bool)
	for _, b := range allCalls(s) {
		if isUnavailable(b) {
			chain = append(chain, callerAndMethod(b))
			if !slices.ContainsFunc(b.Inside.Calls, isUnavailable) {
				innermost[callerAndMethod(b)] = true
			}
		}
	}
	if len(innermost) > 1 || s.Status < http.StatusInternalServerError {
		return nil
	}
	return chain
}

// toleratedFailedCalls returns the set of calls that a request survived, although the called module was unavailable. A call that
// succeeded on a retry does not count.
func toleratedFailedCalls(samples []routestats.Sample) map[admin.MeterEdge]bool {
	out := make(map[admin.MeterEdge]bool)
	for _, s := range samples {
		failed := make(map[admin.MeterEdge]bool) // whether the last attempt failed
		for _, b := range allCalls(s) {
			failed[callerAndMethod(b)] = b.Unavailable
		}
		for edge := range failed {
			out[edge] = out[edge] || failed[edge] && succeeded(s)
		}
	}
	return out
}
