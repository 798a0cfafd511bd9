package modulestest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holon/transport/contract"
)

// Budget limits the calls between modules that one request makes. The gateway's call of the route's own module counts, as do the calls of
// an authenticator and a request to a module that is an http.Handler. Events do not count. The zero Budget allows no call.
type Budget struct {
	// Calls is the most calls at all levels.
	Calls int
	// InARow is the most calls that wait for each other. Calls from different goroutines of a handler count as parallel. 0 sets no limit.
	InARow int
	// Modules are the only modules that may be called. nil allows all.
	Modules []string
}

// DoWithin is [Node.Do] with a budget. If the request exceeds it, the test fails with the tree of calls, and continues.
// Check the response too: a refused request may make no call at all.
func (n *Node) DoWithin(t *testing.T, b Budget, r Request) Reply {
	t.Helper()
	ctx, journal := contract.WithJournal(t.Context(), time.Now())
	journal.Measure()
	reply := n.do(ctx, t, r)
	tree := journal.End()
	if exceeded := b.exceededLimits(tree); exceeded != nil {
		t.Errorf("%s %s exceeds its budget: %s\n%s", r.Method, r.Path, strings.Join(exceeded, "; "), strings.TrimSpace(formatCallTree(tree, "")))
	}
	return reply
}

// exceededLimits names each limit that the tree exceeds.
func (b Budget) exceededLimits(tree contract.Tree) (limits []string) {
	if calls := tree.Count(); calls > b.Calls {
		limits = append(limits, fmt.Sprintf("Calls is %d, but the request made %d", b.Calls, calls))
	}
	if depth := tree.Depth(); b.InARow != 0 && depth > b.InARow {
		limits = append(limits, fmt.Sprintf("InARow is %d, but the request made %d in a row", b.InARow, depth))
	}
	if others := b.forbiddenModules(tree); b.Modules != nil && len(others) > 0 {
		limits = append(limits, fmt.Sprintf("Modules is %v, but the request called %s", b.Modules, strings.Join(others, ", ")))
	}
	return limits
}

// forbiddenModules returns the modules that were called at any level and are not in Modules, sorted by name.
func (b Budget) forbiddenModules(tree contract.Tree) (others []string) {
	for _, c := range tree.Calls {
		if !slices.Contains(b.Modules, c.Module()) {
			others = append(others, c.Module())
		}
		others = append(others, b.forbiddenModules(c.Inside)...)
	}
	slices.Sort(others)
	return slices.Compact(others)
}

// formatCallTree has a line for each call, with the calls inside it indented below. Equal calls share a line, so that a loop takes one.
func formatCallTree(tree contract.Tree, indent string) string {
	type entry struct{ call, inside string }
	var entries []entry
	counts, omitted := make(map[entry]int), tree.More
	for _, c := range tree.Calls {
		e := entry{fmt.Sprintf("%s calls %s", c.Caller, c.Method), formatCallTree(c.Inside, indent+"  ")}
		if c.Site != "" {
			e.call += " at " + c.Site
		}
		if c.Goroutine != 0 {
			e.call += ", from a goroutine"
		}
		if c.Code != "ok" {
			e.call += ", fails with " + c.Code
		}
		if counts[e] == 0 {
			entries = append(entries, e)
		}
		counts[e] += 1 + c.Again
		omitted -= c.Again * (1 + c.Inside.Count())
	}
	var text strings.Builder
	for _, e := range entries {
		text.WriteString(indent + e.call)
		if counts[e] > 1 {
			fmt.Fprintf(&text, ", %d times", counts[e])
		}
		text.WriteString("\n" + e.inside)
	}
	if omitted > 0 {
		fmt.Fprintf(&text, "%sand %d more\n", indent, omitted)
	}
	return text.String()
}
