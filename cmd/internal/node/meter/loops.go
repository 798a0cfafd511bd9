package meter

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/routestats"
)

// minLoopCalls is how often a handler must call one method for that to count as a loop.
const minLoopCalls = 5

// findRepeatedCalls finds methods that a module calls repeatedly in a route's sampled requests. It returns the longest such loop for each
// caller and method.
func findRepeatedCalls(route string, samples []routestats.Sample) (out []admin.RepeatedCall) {
	longest := make(map[admin.MeterEdge]admin.RepeatedCall)
	var search func(callctx.Tree)
	search = func(t callctx.Tree) {
		callsByEdge := make(map[admin.MeterEdge][]callctx.Branch)
		for _, b := range callsToOtherModules(t) {
			if !b.Unavailable { // retries are not a loop
				callsByEdge[callerAndMethod(b)] = append(callsByEdge[callerAndMethod(b)], b)
			}
			search(b.Inside)
		}
		for edge, calls := range callsByEdge {
			l := admin.RepeatedCall{Route: route, MeterEdge: edge, Site: calls[len(calls)/2].Site}
			for i, b := range calls {
				l.Times += 1 + b.Again
				l.Parallel = l.Parallel || i > 0 && !b.WaitsFor(calls[i-1])
			}
			if l.Times >= minLoopCalls && l.Times > longest[edge].Times {
				longest[edge] = l
			}
		}
	}
	for _, s := range samples {
		search(s.Tree)
	}
	for _, edge := range slices.SortedFunc(maps.Keys(longest), compareEdges) {
		l := longest[edge]
		how, cost := "in a row", "Between nodes, each call adds a round trip."
		if l.Parallel {
			how, cost = "in parallel", "Between nodes, each call is a message, and the slowest one sets the time."
		}
		l.Text = fmt.Sprintf("in %s, %s calls %s up to %d times %s", route, l.Caller, l.Method, l.Times, how)
		if l.Site != "" {
			l.Text += " (" + l.Site + ")"
		}
		l.Advice = cost + " Call a method that takes all the items at once, or keep a copy of the data that events update."
		out = append(out, l)
	}
	return out
}

// callsToOtherModules returns the calls that a handler makes to other modules, without their nested calls. A module's call to itself
// never leaves the node, so the calls nested in such a call count as the handler's own.
func callsToOtherModules(t callctx.Tree) (calls []callctx.Branch) {
	for _, b := range t.Calls {
		if b.Caller != b.Module() {
			calls = append(calls, b)
			continue
		}
		for _, c := range callsToOtherModules(b.Inside) {
			c.Start, c.Goroutine, c.Again = b.Start+c.Start, cmp.Or(c.Goroutine, b.Goroutine), b.Again+c.Again
			calls = append(calls, c)
		}
	}
	return calls
}
