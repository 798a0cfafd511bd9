package registryfx

import (
	"sync"
	"sync/atomic"

	"github.com/google/uuid"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/registry"
)

// runID identifies one run of the registry. Each run numbers its changes from the start, so followers must be able to detect a new
// run.
type runID string

// runIDs assigns run ids. It remembers the boot ids of the nodes on which the registry has already run.
type runIDs struct{ seenBoots sync.Map }

// next returns the node's boot id for its first run, and a new id for each later one.
func (r *runIDs) next(n modules.Node) (runID, error) {
	if _, again := r.seenBoots.LoadOrStore(n.Boot, true); !again {
		return runID(n.Boot), nil
	}
	id, err := uuid.NewV7()
	return runID(id.String()), err
}

// adminPointers are the optional pointers through which a node gets the Admin of the current run. See Module.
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
