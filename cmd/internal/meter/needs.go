package meter

import (
	"maps"
	"slices"

	"holon/cmd/internal/admin"
	"holon/transport/contract"
	"holon/transport/web"
)

// needs lists the modules that these requests of a route called.
func needs(samples []web.Sample) []admin.MeterNeed {
	optional := tolerated(samples)
	by := make(map[string]map[admin.MeterEdge]bool)
	neededIn := make(map[string]int) // how many requests needed a module
	for _, s := range samples {
		walk(s.Tree, func(b contract.Branch) bool {
			if by[b.Module()] == nil {
				by[b.Module()] = make(map[admin.MeterEdge]bool)
			}
			by[b.Module()][edgeOf(b)] = true
			return true
		})
		needed := make(map[string]bool)
		walk(s.Tree, func(b contract.Branch) bool {
			if optional[edgeOf(b)] {
				return false // so is all that it calls
			}
			needed[b.Module()] = true
			return true
		})
		for module := range needed {
			neededIn[module]++
		}
	}
	out := []admin.MeterNeed{}
	for _, module := range slices.Sorted(maps.Keys(by)) {
		n := admin.MeterNeed{Module: module, When: admin.NeedSometimes, By: slices.SortedFunc(maps.Keys(by[module]), byName)}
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

// tolerated returns the calls without which a request was answered well. A call that succeeded on a retry is not among them.
func tolerated(samples []web.Sample) map[admin.MeterEdge]bool {
	out := make(map[admin.MeterEdge]bool)
	for _, s := range samples {
		failed := make(map[admin.MeterEdge]bool) // by the latest attempt
		walk(s.Tree, func(b contract.Branch) bool {
			failed[edgeOf(b)] = b.Unavailable
			return true
		})
		for edge := range failed {
			out[edge] = out[edge] || failed[edge] && good(s)
		}
	}
	return out
}
