package contract

import "time"

// Tree holds the calls that a measured request made, or those that the handler of one call made. Copies share memory: do not change it.
type Tree struct {
	// Calls are in the order in which they began.
	Calls []Branch `json:"calls,omitempty"`
	// More counts the calls that did not fit in Calls, with the calls inside them.
	More int `json:"more,omitempty"`
}

// Branch is one call in a [Tree]. Its Start counts from the start of the request, or of the handler that made the call. A request to a
// module that is an http.Handler is a call of the method "<module>.http", which ends when the response begins.
type Branch struct {
	Call

	// Site is the file and line of the call. It may be missing for a handler's first call, on a route where no handler has yet made two.
	Site string `json:"site,omitempty"`
	// Goroutine is 0 for a call from the goroutine of the request or the handler. Any other goroutine has a number of its own.
	Goroutine uint64 `json:"goroutine,omitempty"`
	// Served is the part of Took that passed on the owner's node. The rest is the network, the encoding and the wait for a connection.
	Served time.Duration `json:"served_ns"`
	// Unavailable says that the call failed with status.Unavailable or status.DeadlineExceeded.
	Unavailable bool `json:"unavailable,omitempty"`
	// Unseen says that the owner's node did not report Served and Inside: it runs an older release, or it did not respond.
	Unseen bool `json:"unseen,omitempty"`
	// Again counts further calls of the same method that did not fit in the tree. The tree's More includes them.
	Again int `json:"again,omitempty"`
	// Inside holds the calls that the method's handler made.
	Inside Tree `json:"inside,omitzero"`
}

// Module returns the module that owns the method.
func (b Branch) Module() string { return modulePrefix(b.Method) }

// WaitsFor reports whether b could begin only after an earlier call of the same Tree had ended. Calls from two goroutines that a handler
// has started count as parallel, even if they were too quick to overlap.
func (b Branch) WaitsFor(earlier Branch) bool {
	return earlier.Start+earlier.Took <= b.Start && (b.Goroutine == earlier.Goroutine || b.Goroutine == 0 || earlier.Goroutine == 0)
}

// Count returns the number of calls at all levels.
func (t Tree) Count() int {
	n := len(t.Calls) + t.More
	for i := range t.Calls {
		n += t.Calls[i].Inside.Count()
	}
	return n
}

// Depth returns the length of the longest chain of calls that wait for each other. If each module has its own node, the request takes that
// many round trips.
func (t Tree) Depth() (depth int) {
	chains := make([]int, len(t.Calls)) // the longest chain that ends with each call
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
	return min(depth, t.Count()) // the calls of Again may have had less inside them
}

// size returns how many branches the tree holds at all levels.
func (t Tree) size() int {
	n := len(t.Calls)
	for i := range t.Calls {
		n += t.Calls[i].Inside.size()
	}
	return n
}

// flatten appends the calls of all levels, each after those inside it. The tree starts at offset.
func (t Tree) flatten(calls []Call, offset time.Duration) []Call {
	for _, b := range t.Calls {
		b.Start += offset
		calls = append(b.Inside.flatten(calls, b.Start+(b.Took-b.Served)/2), b.Call)
	}
	return calls
}
