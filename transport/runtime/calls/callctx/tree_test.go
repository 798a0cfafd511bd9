package callctx_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/calls/callctx"
)

func branch(method string, goroutine uint64, start, took time.Duration, inside ...callctx.Branch) callctx.Branch {
	return callctx.Branch{
		Call: callctx.Call{Method: method, Start: start, Took: took}, Served: took, Goroutine: goroutine, Inside: callctx.Tree{Calls: inside},
	}
}

func TestDepth(t *testing.T) {
	t.Parallel()
	path := func(goroutine uint64, start, took time.Duration, inside ...callctx.Branch) callctx.Branch {
		return branch("user.get", goroutine, start, took, inside...)
	}
	for name, c := range map[string]struct {
		calls []callctx.Branch
		depth int
	}{
		"no call":                         {nil, 0},
		"one after another":               {[]callctx.Branch{path(0, 0, 1), path(0, 1, 1)}, 2},
		"goroutines that did not overlap": {[]callctx.Branch{path(7, 0, 1), path(8, 2, 1)}, 1},
		"the handler beside a goroutine":  {[]callctx.Branch{path(0, 0, 3), path(7, 1, 1)}, 1},
		"before and after goroutines":     {[]callctx.Branch{path(0, 0, 1), path(7, 1, 1), path(8, 2, 1), path(0, 3, 1)}, 3},
		"the longest chain, not the last": {[]callctx.Branch{path(7, 0, 1, path(0, 0, 1)), path(7, 1, 1), path(8, 2, 9)}, 3},
	} {
		require.Equal(t, c.depth, callctx.Tree{Calls: c.calls}.Depth(), name)
	}
}

func measuredJournal(t *testing.T, began time.Time) *callctx.Journal {
	_, j := callctx.WithJournal(t.Context(), began)
	j.Measure()
	return j
}

// TestMeasuredJournalIsBounded adds a long loop, then a call with many nested calls, then more methods than fit. Every call must be
// counted.
func TestMeasuredJournalIsBounded(t *testing.T) {
	t.Parallel()
	now := time.Now()
	j := measuredJournal(t, now)
	for range 1000 {
		j.Add(now, branch("user.get", 0, 0, 0))
	}
	loop := j.End()
	j.Measure()
	j.Add(now, branch("order.list", 0, 0, 0, loop.Calls...))
	j.Add(now, branch("user.get", 0, 0, 0))
	require.Equal(t, []int{128, 1000, 1000}, []int{len(loop.Calls), loop.Count(), loop.Depth()}, "later calls do not change a tree")
	for i := range 200 {
		j.Add(now, branch("mail.send"+strconv.Itoa(i), 0, 0, 0))
	}
	tree := j.End()
	require.Len(t, tree.Calls, 256)
	require.Equal(t, callctx.Tree{More: 128}, tree.Calls[128].Inside)
	require.Equal(t, 1000+129+1+200, tree.Count())
	j.AddCall(now, callctx.Call{Method: "mail.late"})
	require.Len(t, j.End().Calls, 256, "also after its end")
	calls, more := j.Calls()
	require.Equal(t, []int{32, tree.Count() + 1 - 32}, []int{len(calls), more})
}

// TestCallsOfATree checks that Calls lists nested calls in the order in which they ended, with times relative to the request. Half of
// a call's time on the network counts as passing before its handler starts.
func TestCallsOfATree(t *testing.T) {
	t.Parallel()
	now := time.Now()
	j := measuredJournal(t, now)
	j.Add(now.Add(20), branch("mail.send", 7, 0, 40))
	far := branch("order.place", 8, 0, 100, branch("user.get", 0, 5, 10))
	far.Served = 80
	j.Add(now.Add(10), far)
	calls, _ := j.Calls()
	require.Equal(t, []callctx.Call{
		{Method: "user.get", Start: 25, Took: 10}, {Method: "mail.send", Start: 20, Took: 40}, {Method: "order.place", Start: 10, Took: 100},
	}, calls)
	require.Equal(t, "order.place", j.End().Calls[0].Method, "a tree has them as they began")
}
