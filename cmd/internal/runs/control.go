// Package runs lets restarts and moves take turns at starting and stopping the modules of a running node.
package runs

import (
	"context"
	"sync"
	"time"

	"holon/transport/status"
)

// Control has two locks. A module is reserved for all of a restart or a move, which may take hours. The host is locked only while a module
// starts or stops, because it does one such thing at a time.
type Control struct {
	node  string
	host  Host
	state State
	// turn is full while the host is locked.
	turn chan struct{}

	mu sync.Mutex
	// reserved says what happens to each module.
	reserved map[string]string
}

// Host starts modules.
type Host interface {
	StartModules(ctx context.Context, names ...string) error
}

// State tells other nodes whether a module serves.
type State interface {
	AnnounceModule(module string, serves bool)
}

// NewControl returns the control of the node with that name.
func NewControl(node string, host Host, state State) *Control {
	return &Control{node: node, host: host, state: state, turn: make(chan struct{}, 1), reserved: make(map[string]string)}
}

// Reserve keeps other restarts and moves from a module until release is called. doing is a verb for their error, such as "moving".
func (c *Control) Reserve(module, doing string) (release func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other, taken := c.reserved[module]; taken {
		return nil, status.New(status.Conflict, "node_busy", "node %s is %s module %s: try again when that has ended", c.node, other, module)
	}
	c.reserved[module] = doing
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.reserved, module)
	}), nil
}

// Lock waits until no other module starts or stops.
func (c *Control) Lock(ctx context.Context) error {
	select {
	case c.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TryLock is Lock for a caller that does not wait.
func (c *Control) TryLock() error {
	select {
	case c.turn <- struct{}{}:
		return nil
	default:
		return status.New(status.Conflict, "node_busy", "node %s is restarting a module: try again when that has ended", c.node)
	}
}

// Unlock ends the turn that Lock or TryLock has begun.
func (c *Control) Unlock() { <-c.turn }

// quickStart is how long a start may take before other nodes are told that the module is away. That news and its correction would take
// longer than a quick start, and calls wait meanwhile.
const quickStart = time.Second

// Start starts a module and tells other nodes how that went. The caller has locked the host.
func (c *Control) Start(ctx context.Context, module string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	told := make(chan struct{})
	slow := time.AfterFunc(quickStart, func() {
		defer close(told)
		c.state.AnnounceModule(module, false)
	})
	err := c.host.StartModules(ctx, module)
	if !slow.Stop() {
		<-told
	}
	c.state.AnnounceModule(module, err == nil)
	return err
}
