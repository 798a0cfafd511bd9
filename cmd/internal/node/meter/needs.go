package meter

import (
	"maps"
	"net/http"
	"slices"

	"holon/cmd/internal/admin"
	"holon/transport/contract"
	"holon/transport/web"
)

// needs lists the modules that these requests of a route called. A call is not optional if one of the failed requests could not do without it.
func needs(samples, failed []web.Sample) []admin.MeterNeed {
	optional := tolerated(samples)
	for _, s := range failed {
		for _, edge := range cause(s) {
			delete(optional, edge)
		}
	}
	by := make(map[string][]admin.MeterEdge)
	for _, b := range allCalls(samples...) {
		by[b.Module()] = append(by[b.Module()], edgeOf(b))
	}
	neededIn := make(map[string]int) // how many requests needed a module
	for _, s := range samples {
		for _, module := range calledModules(appendCalls(nil, s.Tree, optional)) {
			neededIn[module]++
		}
	}
	out := []admin.MeterNeed{}
	for _, module := range slices.Sorted(maps.Keys(by)) {
		n := admin.MeterNeed{Module: module, When: admin.NeedSometimes, Calls: slices.Compact(slices.SortedFunc(slices.Values(by[module]), byName))}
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

// cause returns the unavailable call for which a request failed, with those that passed the failure on. If several methods were unavailable,
// it cannot tell which one mattered, and returns none.
func cause(s web.Sample) (chain []admin.MeterEdge) {
	down := func(b contract.Branch) bool { return b.Unavailable }
	innermost := make(map[admin.MeterEdge]bool)
	for _, b := range allCalls(s) {
		if down(b) {
			chain = append(chain, edgeOf(b))
			if !slices.ContainsFunc(b.Inside.Calls, down) {
				innermost[edgeOf(b)] = true
			}
		}
	}
	if len(innermost) > 1 || s.Status < http.StatusInternalServerError {
		return nil
	}
	return chain
}

// tolerated returns the calls without which a request was answered well. A call that succeeded on a retry is not among them.
func tolerated(samples []web.Sample) map[admin.MeterEdge]bool {
	out := make(map[admin.MeterEdge]bool)
	for _, s := range samples {
		failed := make(map[admin.MeterEdge]bool) // by the latest attempt
		for _, b := range allCalls(s) {
			failed[edgeOf(b)] = b.Unavailable
		}
		for edge := range failed {
			out[edge] = out[edge] || failed[edge] && good(s)
		}
	}
	return out
}
