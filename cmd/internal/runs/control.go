// Package runs has what restarts and moves share: each has a module to itself, and starts it in the same way.
package runs

import (
	"context"
	"sync"
	"time"

	"holon/transport/status"
)

// Control knows which modules of a running node are being restarted or moved.
type Control struct {
	node  string
	host  Host
	state State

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
	return &Control{node: node, host: host, state: state, reserved: make(map[string]string)}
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

// quickStart is how long a start may take before other nodes are told that the module is away. That news and its correction would take
// longer than a quick start, and calls wait meanwhile.
const quickStart = time.Second

// Start starts a module that the caller has reserved, and tells other nodes how that went.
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
