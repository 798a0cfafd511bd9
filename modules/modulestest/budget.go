package modulestest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holon/transport/runtime/calls/callctx"
)

// Budget limits the calls between modules that one HTTP request may cause. Use it with [Node.DoWithin], for example to catch a call in
// a loop. The zero Budget allows no calls.
//
// These count as calls too:
//   - the gateway's call to the module that owns the route
//   - the calls that are made to authenticate the request
//   - a request that is forwarded to a module that is an http.Handler
//
// Events do not count, and neither does a call that is still running when the response ends. The count is the same in every [Mode].
//
// The gateway confirms an admin's role with user.get, and an API key with user.check_api_key, whenever its cached result has expired. For
// such requests, allow one more call, and list user in Modules.
type Budget struct {
	// Calls is the maximum number of calls, including the calls that the called handlers make.
	Calls int
	// InARow limits the number of sequential calls, where each call waits for the previous one. Calls from different goroutines of a
	// handler count as parallel. 0 means no limit.
	InARow int
	// Modules lists the modules that may be called. nil allows all modules.
	Modules []string
}

// DoWithin is like [Node.Do], but also checks the request against a budget. If the request exceeds the budget, DoWithin marks the test
// as failed and prints the tree of calls, and the test continues.
//
// Check the response too, because a rejected request may make no calls and so fits any budget.
func (n *Node) DoWithin(t *testing.T, b Budget, r Request) Reply {
	t.Helper()
	ctx, journal := callctx.WithJournal(t.Context(), time.Now())
	journal.Measure()
	reply := n.do(ctx, t, r)
	tree := journal.End()
	if exceeded := b.exceededLimits(tree); exceeded != nil {
		t.Errorf("%s %s exceeds its budget: %s\n%s", r.Method, r.Path, strings.Join(exceeded, "; "), strings.TrimSpace(formatCallTree(tree, "")))
	}
	return reply
}

// exceededLimits returns a description of each limit that the calls in tree exceed.
func (b Budget) exceededLimits(tree callctx.Tree) (limits []string) {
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

// forbiddenModules returns the sorted names of the modules that were called anywhere in tree and are not in b.Modules.
func (b Budget) forbiddenModules(tree callctx.Tree) (others []string) {
	for _, c := range tree.Calls {
		if !slices.Contains(b.Modules, c.Module()) {
			others = append(others, c.Module())
		}
		others = append(others, b.forbiddenModules(c.Inside)...)
	}
	slices.Sort(others)
	return slices.Compact(others)
}

// formatCallTree prints one line per call, with the nested calls indented below it. Equal calls share a line with a count, so that a
// loop takes only one line.
func formatCallTree(tree callctx.Tree, indent string) string {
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
