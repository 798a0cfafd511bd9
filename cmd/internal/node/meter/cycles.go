package meter

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/transport/web"
)

// graph has the calls between modules, by caller and owner.
type graph map[string]map[string]link

// link has the routes in which one module calls another, and a method that the first of them calls.
type link struct {
	method string
	routes []string
}

func (g graph) add(route string, samples []web.Sample) {
	for _, b := range allCalls(samples...) {
		from, to := string(b.Caller), b.Module()
		if g[from] == nil {
			g[from] = make(map[string]link)
		}
		if l := g[from][to]; from != to && !slices.Contains(l.routes, route) {
			g[from][to] = link{cmp.Or(l.method, b.Method), append(l.routes, route)}
		}
	}
}

// cycles returns the shortest ring through each call that is on one. Longer rings over the same calls would say nothing new.
func (g graph) cycles() []admin.MeterCycle {
	var rings [][]string
	for from, owners := range g {
		for to := range owners {
			if ring := g.path(to, from); ring != nil {
				first := slices.Index(ring, slices.Min(ring))
				rings = append(rings, slices.Concat(ring[first:], ring[:first]))
			}
		}
	}
	slices.SortFunc(rings, slices.Compare)
	out := []admin.MeterCycle{}
	for _, ring := range slices.CompactFunc(rings, slices.Equal) {
		c := admin.MeterCycle{Modules: ring, Advice: "These modules depend on each other to be up. Replace one of the calls with an event, or keep the modules on one node."}
		var steps []string
		for i, from := range ring {
			call := g[from][ring[(i+1)%len(ring)]]
			c.Calls, c.Routes = append(c.Calls, admin.MeterEdge{Caller: from, Method: call.method}), append(c.Routes, call.routes...)
			steps = append(steps, fmt.Sprintf("%s calls %s in %s", from, call.method, call.routes[0]))
		}
		c.Routes = slices.Compact(slices.Sorted(slices.Values(c.Routes)))
		c.Text = fmt.Sprintf("%s → %s: %s", strings.Join(ring, " → "), ring[0], strings.Join(steps, ", and "))
		out = append(out, c)
	}
	return out
}

// path returns the modules on a shortest way from one to another, both included, or nil.
func (g graph) path(from, to string) []string {
	seen := map[string]bool{from: true}
	for queue := [][]string{{from}}; len(queue) > 0; queue = queue[1:] {
		way := queue[0]
		last := way[len(way)-1]
		if last == to {
			return way
		}
		for _, next := range slices.Sorted(maps.Keys(g[last])) {
			if !seen[next] {
				seen[next], queue = true, append(queue, append(slices.Clip(way), next))
			}
		}
	}
	return nil
}
