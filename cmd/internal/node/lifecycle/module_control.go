package lifecycle

import (
	"context"
	"sync"
	"time"

	"holon/transport/status"
)

// ModuleControl coordinates restarts and moves on a running node, so that only one of them works on a module at a time.
type ModuleControl struct {
	node  string
	host  ModuleStarter
	state ModuleAnnouncer

	mu sync.Mutex
	// reserved holds the modules that a restart or a move is working on. Each value names the activity, such as "moving".
	reserved map[string]string
}

// ModuleStarter starts stopped modules. *kernel.Host implements it.
type ModuleStarter interface {
	StartModules(ctx context.Context, names ...string) error
}

// ModuleAnnouncer announces to other nodes whether a module is serving. [State] implements it.
type ModuleAnnouncer interface {
	AnnounceModule(module string, serves bool)
}

// NewModuleControl returns a ModuleControl for the named node.
func NewModuleControl(node string, host ModuleStarter, state ModuleAnnouncer) *ModuleControl {
	return &ModuleControl{node: node, host: host, state: state, reserved: make(map[string]string)}
}

// Reserve makes other restarts and moves of a module fail until the caller calls release. Their error names the caller's activity,
// such as "moving".
func (c *ModuleControl) Reserve(module, activity string) (release func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other, taken := c.reserved[module]; taken {
		return nil, status.New(status.Conflict, "node_busy", "node %s is %s module %s: try again when that has ended", c.node, other, module)
	}
	c.reserved[module] = activity
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.reserved, module)
	}), nil
}

// announceStartingDelay is how long a module may be starting before the node announces it as unavailable. A faster start is not
// announced. Announcing "unavailable" and then "ready" would make callers wait longer than the start itself.
const announceStartingDelay = time.Second

// Start starts a module, and then announces to other nodes whether the module is serving. The caller must have called Reserve for the
// module.
func (c *ModuleControl) Start(ctx context.Context, module string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	announced := make(chan struct{})
	slow := time.AfterFunc(announceStartingDelay, func() {
		defer close(announced)
		c.state.AnnounceModule(module, false)
	})
	err := c.host.StartModules(ctx, module)
	if !slow.Stop() {
		<-announced
	}
	c.state.AnnounceModule(module, err == nil)
	return err
}
