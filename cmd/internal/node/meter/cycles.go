package meter

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/http/routestats"
)

// callGraph has the calls between modules, indexed by the calling module and then the called module.
type callGraph map[string]map[string]callGraphEdge

// callGraphEdge lists the HTTP routes during which one module calls a certain other module. method is an example of a called method,
// from the first route.
type callGraphEdge struct {
	method string
	routes []string
}

func (g callGraph) addRoute(route string, samples []routestats.Sample) {
	for _, b := range allCalls(samples...) {
		from, to := b.Caller, b.Module()
		if g[from] == nil {
			g[from] = make(map[string]callGraphEdge)
		}
		if l := g[from][to]; from != to && !slices.Contains(l.routes, route) {
			g[from][to] = callGraphEdge{cmp.Or(l.method, b.Method), append(l.routes, route)}
		}
	}
}

// findCycles finds modules that call each other in a cycle. For each call, it reports only the shortest cycle, because longer cycles
// would add no information.
func (g callGraph) findCycles() []admin.ModuleCallCycle {
	var cycles [][]string
	for from, owners := range g {
		for to := range owners {
			if cycle := g.shortestPath(to, from); cycle != nil {
				first := slices.Index(cycle, slices.Min(cycle))
				cycles = append(cycles, slices.Concat(cycle[first:], cycle[:first]))
			}
		}
	}
	slices.SortFunc(cycles, slices.Compare)
	out := []admin.ModuleCallCycle{}
	for _, cycle := range slices.CompactFunc(cycles, slices.Equal) {
		c := admin.ModuleCallCycle{Modules: cycle, Advice: "These modules depend on each other to be up. Replace one of the calls with an event, or keep the modules on one node."}
		var steps []string
		for i, from := range cycle {
			call := g[from][cycle[(i+1)%len(cycle)]]
			c.Calls, c.Routes = append(c.Calls, admin.MeterEdge{Caller: from, Method: call.method}), append(c.Routes, call.routes...)
			steps = append(steps, fmt.Sprintf("%s calls %s in %s", from, call.method, call.routes[0]))
		}
		c.Routes = slices.Compact(slices.Sorted(slices.Values(c.Routes)))
		c.Text = fmt.Sprintf("%s → %s: %s", strings.Join(cycle, " → "), cycle[0], strings.Join(steps, ", and "))
		out = append(out, c)
	}
	return out
}

// shortestPath returns the modules on a shortest chain of calls between two modules, including both ends. It returns nil if there is
// no such chain.
func (g callGraph) shortestPath(from, to string) []string {
	seen := map[string]bool{from: true}
	for queue := [][]string{{from}}; len(queue) > 0; queue = queue[1:] {
		path := queue[0]
		last := path[len(path)-1]
		if last == to {
			return path
		}
		for _, next := range slices.Sorted(maps.Keys(g[last])) {
			if !seen[next] {
				seen[next], queue = true, append(queue, append(slices.Clip(path), next))
			}
		}
	}
	return nil
}
