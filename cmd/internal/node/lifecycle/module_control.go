package lifecycle

import (
	"context"
	"sync"
	"time"

	"holon/transport/status"
)

// ModuleControl knows which modules of a running node are being restarted or moved.
type ModuleControl struct {
	node  string
	host  ModuleStarter
	state ModuleAnnouncer

	mu sync.Mutex
	// reserved says what happens to each module.
	reserved map[string]string
}

// ModuleStarter starts modules.
type ModuleStarter interface {
	StartModules(ctx context.Context, names ...string) error
}

// ModuleAnnouncer tells other nodes whether a module serves.
type ModuleAnnouncer interface {
	AnnounceModule(module string, serves bool)
}

// NewModuleControl returns the control of the node with that name.
func NewModuleControl(node string, host ModuleStarter, state ModuleAnnouncer) *ModuleControl {
	return &ModuleControl{node: node, host: host, state: state, reserved: make(map[string]string)}
}

// Reserve keeps other restarts and moves from a module until release is called. doing is a verb for their error, such as "moving".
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

// announceStartingDelay is how long a start may take before other nodes are told that the module is away. That news and its correction would take
// longer than a quick start, and calls wait meanwhile.
const announceStartingDelay = time.Second

// Start starts a module that the caller has reserved, and tells other nodes how that went.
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
