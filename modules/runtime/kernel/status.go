package kernel

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// State is the stage of a module's lifetime on this node.
type State string

// A module passes through these states in this order.
const (
	Starting State = "starting"
	Ready    State = "ready"
	Stopping State = "stopping"
)

// ModuleStatus is the state of a module on this node, with the time at which the module entered it.
type ModuleStatus struct {
	Module string
	State  State
	Since  time.Time
	// Fault is the problem that currently keeps the module from doing all of its work, or nil if none is known. Only
	// [StatusTable.AllWithFaults] sets it.
	Fault error
}

// StatusTable records the state of each module on this node, for health checks and status reports. It is safe for concurrent use.
type StatusTable struct {
	mu       sync.Mutex
	statuses map[string]ModuleStatus
	// findFaults checks the modules' databases, and returns the errors by module. It is nil until the Host, which runs the modules,
	// has set it.
	findFaults func(context.Context) map[string]error
	// isLeaving reports whether the node is draining or stopping. It is nil until SetLeavingFunc is called.
	isLeaving func() bool
	// waitingFor describes what the node still needs from other nodes before it can serve. It is nil until SetAwaitedFunc is called.
	waitingFor func() string
}

// NewStatusTable returns an empty table.
func NewStatusTable() *StatusTable { return &StatusTable{statuses: make(map[string]ModuleStatus)} }

// Set records that a module has entered the given state now. If the module is already in that state, Set changes nothing.
func (t *StatusTable) Set(module string, state State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.statuses[module].State == state {
		return
	}
	t.statuses[module] = ModuleStatus{Module: module, State: state, Since: time.Now().UTC().Truncate(time.Microsecond)}
}

// SetLeavingFunc sets the function that reports whether the node is draining or stopping. [StatusTable.Leaving] calls it.
func (t *StatusTable) SetLeavingFunc(isLeaving func() bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isLeaving = isLeaving
}

// Leaving reports whether the node is draining or stopping, so that clients should go to another node. Its modules may still work
// meanwhile. Leaving returns false if no function has been set with SetLeavingFunc.
func (t *StatusTable) Leaving() bool {
	t.mu.Lock()
	isLeaving := t.isLeaving
	t.mu.Unlock()
	return isLeaving != nil && isLeaving()
}

// SetAwaitedFunc sets the function that describes what the node still needs from other nodes before it can serve.
// [StatusTable.Awaited] calls it.
func (t *StatusTable) SetAwaitedFunc(waitingFor func() string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waitingFor = waitingFor
}

// Awaited describes what the node still needs from other nodes before it can serve. The text may be shown to any client. It is empty
// if the node is not waiting, or if no function has been set with SetAwaitedFunc.
func (t *StatusTable) Awaited() string {
	t.mu.Lock()
	waitingFor := t.waitingFor
	t.mu.Unlock()
	if waitingFor == nil {
		return ""
	}
	return waitingFor()
}

// AllWithFaults returns the statuses of all modules, with the result of a fresh health check in each Fault field. It returns at the
// latest when ctx ends.
func (t *StatusTable) AllWithFaults(ctx context.Context) []ModuleStatus {
	out := t.All()
	t.mu.Lock()
	findFaults := t.findFaults
	t.mu.Unlock()
	if findFaults == nil {
		return out
	}
	faults := findFaults(ctx)
	for i := range out {
		out[i].Fault = faults[out[i].Module]
	}
	return out
}

// setFaultsFunc sets the function that checks the modules' health for AllWithFaults.
func (t *StatusTable) setFaultsFunc(faults func(context.Context) map[string]error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.findFaults = faults
}

// All returns the statuses of all modules, sorted by module. The result is never nil.
func (t *StatusTable) All() []ModuleStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := slices.AppendSeq([]ModuleStatus{}, maps.Values(t.statuses))
	slices.SortFunc(out, func(x, y ModuleStatus) int { return strings.Compare(x.Module, y.Module) })
	return out
}

// remove deletes the status of a module that has left the node.
func (t *StatusTable) remove(module string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.statuses, module)
}
