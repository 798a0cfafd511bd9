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

// Standing is a module's state on this node and since when.
type Standing struct {
	Module string
	State  State
	Since  time.Time
	// Fault is what keeps a module from all of its work just now, where the board was asked to look; nil for nothing known.
	Fault error
}

// StatusTable knows where the modules of this node stand.
type StatusTable struct {
	mu       sync.Mutex
	standing map[string]Standing
	// faults asks the modules' stores; it is nil where there are none to ask.
	faults func(context.Context) map[string]error
	// leaving asks the node; it is nil where there is none to ask.
	leaving func() bool
	// awaited asks the node too.
	awaited func() string
}

// NewStatusTable returns an empty board.
func NewStatusTable() *StatusTable { return &StatusTable{standing: make(map[string]Standing)} }

// Set records that a module reached a state now; one that it is in already goes on.
func (b *StatusTable) Set(module string, s State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.standing[module].State == s {
		return
	}
	b.standing[module] = Standing{Module: module, State: s, Since: time.Now().UTC().Truncate(time.Microsecond)}
}

// LeavingBy has the board ask whether the node sends its clients elsewhere, because it drains or stops, though its modules work.
func (b *StatusTable) LeavingBy(ask func() bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leaving = ask
}

// Leaving reports whether the node sends its clients elsewhere; one that nobody can ask does not.
func (b *StatusTable) Leaving() bool {
	b.mu.Lock()
	ask := b.leaving
	b.mu.Unlock()
	return ask != nil && ask()
}

// AwaitedBy has the board ask what the node still needs of other nodes before it can serve.
func (b *StatusTable) AwaitedBy(ask func() string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.awaited = ask
}

// Awaited says what the node still needs of other nodes, in words that any client may see. It is empty for nothing.
func (b *StatusTable) Awaited() string {
	b.mu.Lock()
	ask := b.awaited
	b.mu.Unlock()
	if ask == nil {
		return ""
	}
	return ask()
}

// Look returns the standings, sorted by module, with what their stores say when they are asked now, for no longer than
// ctx lasts.
func (b *StatusTable) Look(ctx context.Context) []Standing {
	out := b.All()
	b.mu.Lock()
	ask := b.faults
	b.mu.Unlock()
	if ask == nil {
		return out
	}
	faults := ask(ctx)
	for i := range out {
		out[i].Fault = faults[out[i].Module]
	}
	return out
}

// watch has the board ask for faults.
func (b *StatusTable) watch(faults func(context.Context) map[string]error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults = faults
}

// All returns the standings, sorted by module.
func (b *StatusTable) All() []Standing {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := slices.AppendSeq([]Standing{}, maps.Values(b.standing))
	slices.SortFunc(out, func(x, y Standing) int { return strings.Compare(x.Module, y.Module) })
	return out
}

// remove forgets a module that has left the node.
func (b *StatusTable) remove(module string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.standing, module)
}
