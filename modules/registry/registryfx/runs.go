package registryfx

import (
	"sync"
	"sync/atomic"

	"github.com/google/uuid"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/registry"
)

// moduleStartID identifies one start of the registry module. The module numbers its changes anew after each start, so polling clients must be
// able to detect a restart.
type moduleStartID string

// moduleStartIDGenerator assigns an id to each start of the registry module. It remembers the boot ids of the nodes on which the module has already
// started.
type moduleStartIDGenerator struct{ seenBoots sync.Map }

// next returns the id for a start of the registry module. The first start on a node uses the node's boot id, and each restart gets a
// new id.
func (r *moduleStartIDGenerator) next(n modules.Node) (moduleStartID, error) {
	if _, again := r.seenBoots.LoadOrStore(n.Boot, true); !again {
		return moduleStartID(n.Boot), nil
	}
	id, err := uuid.NewV7()
	return moduleStartID(id.String()), err
}

// adminPointers are optional pointers through which the node reaches the registry's Admin. The module sets them at each start, so they
// stay usable when the module restarts.
type adminPointers struct {
	fx.In

	Concrete  *atomic.Pointer[Admin]          `optional:"true"`
	Interface *atomic.Pointer[registry.Admin] `optional:"true"`
}

func exposeAdmin(l fx.Lifecycle, a *Admin, node adminPointers) {
	admin := registry.Admin(a)
	storeWhileRunning(l, node.Concrete, a)
	storeWhileRunning(l, node.Interface, &admin)
}

func storeWhileRunning[T any](l fx.Lifecycle, p *atomic.Pointer[T], value *T) {
	if p != nil {
		l.Append(fx.StartStopHook(func() { p.Store(value) }, func() { p.Store(nil) }))
	}
}
