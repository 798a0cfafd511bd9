package keyscope

import (
	"encoding/binary"
	"slices"
	"sync"

	"holon/transport/runtime/calls/callhash"
)

// Version identifies a request in one release.
type Version = callhash.Version

// maxCountedCalls limits the memory of a long job. Its further calls have no origin.
const maxCountedCalls = 10_000

// callCounter numbers the calls of one run, so that the calls of a loop with one key have different origins.
type callCounter struct {
	mu    sync.Mutex
	total int
	// keyed has the different calls with each key. unkeyed counts the calls without a key, by method.
	keyed   map[string][]keyedCall
	unkeyed map[string]int
}

type keyedCall struct {
	method      string
	requestHash uint64
}

// count sets Origin and ReusesKey in the scope of a call that a run with the given origin makes.
func (c *callCounter) count(run uint64, method string, callee *Scope) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if run == 0 || c.total == maxCountedCalls {
		return
	}
	if c.total == 0 {
		c.keyed = make(map[string][]keyedCall)
		c.unkeyed = make(map[string]int)
	}
	c.total++
	key := callee.Key
	if key == "" {
		c.unkeyed[method]++
		callee.Origin = originOfCall(run, method, c.unkeyed[method])
		return
	}
	call := keyedCall{method, callee.Call}
	if !slices.Contains(c.keyed[key], call) {
		c.keyed[key] = append(c.keyed[key], call)
	}
	position := slices.Index(c.keyed[key], call)
	callee.Origin = originOfCall(run, key, position)
	callee.ReusesKey = slices.ContainsFunc(c.keyed[key][:position], func(earlier keyedCall) bool { return earlier.method == method })
}

// originOfCall must not change, because its results are stored.
func originOfCall(run uint64, keyOrMethod string, position int) uint64 {
	data := binary.BigEndian.AppendUint64(make([]byte, 0, 128), run)
	data = binary.AppendVarint(data, int64(position))
	return Hash(append(data, keyOrMethod...))
}

// IsFirstOfStep reports whether the call is the first that a flow's step makes with its own key. No other work has that key.
func (s *Scope) IsFirstOfStep() bool { return s.Origin == originOfCall(Hash(s.Key), s.Key, 0) }
