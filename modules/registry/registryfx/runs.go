package registryfx

import (
	"sync"
	"sync/atomic"
	"uuid"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/registry/internal/core"
	"holon/modules/registry/runtime/registryadmin"
)

// moduleStartID identifies one start of the registry module. The module numbers its changes anew after each start, so polling clients must be
// able to detect a restart.
type moduleStartID string

// moduleStartIDGenerator assigns an id to each start of the registry module. It remembers the boot ids of the nodes on which the module has already
// started.
type moduleStartIDGenerator struct{ seenBoots sync.Map }

// next returns the id for a start of the registry module. The first start on a node uses the node's boot id, and each restart gets a
// new id.
func (r *moduleStartIDGenerator) next(n modules.Node) moduleStartID {
	if _, again := r.seenBoots.LoadOrStore(n.Boot, true); !again {
		return moduleStartID(n.Boot)
	}
	return moduleStartID(uuid.NewV7().String())
}

// adminPointer is where the node, if it has an admin API, finds the running registry.
type adminPointer struct {
	fx.In
	Admin *atomic.Pointer[registryadmin.Admin] `optional:"true"`
}

// exposeAdmin sets the pointer at each start of the module, and clears it at each stop.
func exposeAdmin(l fx.Lifecycle, c *core.Core, node adminPointer) {
	if node.Admin == nil {
		return
	}
	admin := registryadmin.Admin(c)
	l.Append(fx.StartStopHook(func() { node.Admin.Store(&admin) }, func() { node.Admin.Store(nil) }))
}
