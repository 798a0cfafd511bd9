package modules

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// State is where a module stands on this node.
type State string

// The states, in the order a module passes through them.
const (
	Starting State = "starting"
	Ready    State = "ready"
	Stopping State = "stopping"
)

// ModuleStatus is a module's state on this node and since when.
type ModuleStatus struct {
	Module string
	State  State
	Since  time.Time
	// Fault is what keeps a module from all of its work just now, where the board was asked to look; nil for nothing known.
	Fault error
}

// StatusTable knows where the modules of this node stand.
type StatusTable struct {
	mu       sync.Mutex
	statuses map[string]ModuleStatus
	// findFaults asks the modules' stores; it is nil where there are none to ask.
	findFaults func(context.Context) map[string]error
	// isLeaving asks the node; it is nil where there is none to ask.
	isLeaving func() bool
	// waitingFor asks the node too.
	waitingFor func() string
}

// NewStatusTable returns an empty board.
func NewStatusTable() *StatusTable { return &StatusTable{statuses: make(map[string]ModuleStatus)} }

// Set records that a module reached a state now; one that it is in already goes on.
func (t *StatusTable) Set(module string, s State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.statuses[module].State == s {
		return
	}
	t.statuses[module] = ModuleStatus{Module: module, State: s, Since: time.Now().UTC().Truncate(time.Microsecond)}
}

// SetLeavingFunc has the board ask whether the node sends its clients elsewhere, because it drains or stops, though its modules work.
func (t *StatusTable) SetLeavingFunc(isLeaving func() bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isLeaving = isLeaving
}

// Leaving reports whether the node sends its clients elsewhere; one that nobody can ask does not.
func (t *StatusTable) Leaving() bool {
	t.mu.Lock()
	isLeaving := t.isLeaving
	t.mu.Unlock()
	return isLeaving != nil && isLeaving()
}

// SetAwaitedFunc has the board ask what the node still needs of other nodes before it can serve.
func (t *StatusTable) SetAwaitedFunc(waitingFor func() string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waitingFor = waitingFor
}

// Awaited says what the node still needs of other nodes, in words that any client may see. It is empty for nothing.
func (t *StatusTable) Awaited() string {
	t.mu.Lock()
	waitingFor := t.waitingFor
	t.mu.Unlock()
	if waitingFor == nil {
		return ""
	}
	return waitingFor()
}

// AllWithFaults returns the standings, sorted by module, with what their stores say when they are asked now, for no longer than
// ctx lasts.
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

// setFaultsFunc has the board ask for faults.
func (t *StatusTable) setFaultsFunc(faults func(context.Context) map[string]error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.findFaults = faults
}

// All returns the standings, sorted by module.
func (t *StatusTable) All() []ModuleStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := slices.AppendSeq([]ModuleStatus{}, maps.Values(t.statuses))
	slices.SortFunc(out, func(x, y ModuleStatus) int { return strings.Compare(x.Module, y.Module) })
	return out
}

// remove forgets a module that has left the node.
func (t *StatusTable) remove(module string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.statuses, module)
}
