package callctx

import (
	"strings"
	"time"
)

// Tree holds the calls that a request or a method's handler has made, each with its nested calls. Copies of a Tree share memory, so do
// not modify a Tree.
type Tree struct {
	// Calls lists the calls in the order in which they began.
	Calls []Branch `json:"calls,omitempty"`
	// More counts the calls that did not fit into Calls, including their nested calls.
	More int `json:"more,omitempty"`
}

// Branch is one call in a [Tree] of nested calls. Its Start is relative to the start of the request, or of the handler that made the
// call.
//
// A request to a module's http.Handler appears as a call of the method "<module>.http", which ends when the response begins.
type Branch struct {
	Call

	// Site is the source file and line from which the call was made. For a handler's first call, Site may be empty. It is filled in
	// for first calls too once any handler of the same HTTP route has made two calls.
	Site string `json:"site,omitempty"`
	// Goroutine identifies the goroutine that made the call. It is 0 for the goroutine of the request or the handler. Every other
	// goroutine has its own number.
	Goroutine uint64 `json:"goroutine,omitempty"`
	// Served is how much of the call's duration was spent on the called module's node. The remainder was spent on the network, on
	// encoding, and waiting for a connection.
	Served time.Duration `json:"served_ns"`
	// Unavailable is true if the call failed with status.Unavailable or status.DeadlineExceeded.
	Unavailable bool `json:"unavailable,omitempty"`
	// Unseen is true if the called node did not report its handler's duration and nested calls. That happens if the node runs an older
	// release or did not respond.
	Unseen bool `json:"unseen,omitempty"`
	// Again counts further calls of the same method that were not stored, because the limit on stored calls was reached. Tree.More
	// includes these calls too.
	Again int `json:"again,omitempty"`
	// Inside holds the calls that the method's handler made.
	Inside Tree `json:"inside,omitzero"`
}

// Module returns the name of the module that owns the called method.
func (b Branch) Module() string {
	module, _, _ := strings.Cut(b.Method, ".")
	return module
}

// WaitsFor reports whether the call b could begin only after the call earlier had ended. Both calls must be in the same Tree. Calls
// from two goroutines that a handler has started count as parallel, even if they were too quick to overlap.
func (b Branch) WaitsFor(earlier Branch) bool {
	return earlier.Start+earlier.Took <= b.Start && (b.Goroutine == earlier.Goroutine || b.Goroutine == 0 || earlier.Goroutine == 0)
}

// Count returns the number of calls at all levels, including those that did not fit into the tree.
func (t Tree) Count() int {
	n := len(t.Calls) + t.More
	for i := range t.Calls {
		n += t.Calls[i].Inside.Count()
	}
	return n
}

// Depth returns the length of the longest chain of calls that wait for each other. If each module runs on its own node, the request
// needs that many round trips.
func (t Tree) Depth() (depth int) {
	chains := make([]int, len(t.Calls)) // the length of the longest chain that ends with each call
	for i, b := range t.Calls {
		for j := range i {
			if b.WaitsFor(t.Calls[j]) {
				chains[i] = max(chains[i], chains[j])
			}
		}
		times := 1
		if b.Goroutine == 0 {
			times += b.Again
		}
		chains[i] += times * (1 + b.Inside.Depth())
		depth = max(depth, chains[i])
	}
	return min(depth, t.Count()) // the calls in Again may have had fewer nested calls
}

// countStoredCalls returns the number of calls that the tree stores at all levels.
func (t Tree) countStoredCalls() int {
	n := len(t.Calls)
	for i := range t.Calls {
		n += t.Calls[i].Inside.countStoredCalls()
	}
	return n
}

// appendAllCalls appends all calls of the tree to calls, with nested calls before their parent. offset is the time from the start of
// the request to the start of the tree. To place nested calls in time, it assumes that the network delay is equal in both directions.
func (t Tree) appendAllCalls(calls []Call, offset time.Duration) []Call {
	for _, b := range t.Calls {
		b.Start += offset
		calls = append(b.Inside.appendAllCalls(calls, b.Start+(b.Took-b.Served)/2), b.Call)
	}
	return calls
}
