package registryfx

import (
	"sync"
	"sync/atomic"

	"github.com/google/uuid"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/registry"
)

// runID tells the runs of the registry apart. Each run numbers its changes anew, and a follower must notice that.
type runID string

// runs remembers the starts of nodes that have had a run.
type runs struct{ boots sync.Map }

// next returns the node's boot id for its first run, and a new id for each later one.
func (r *runs) next(n modules.Node) (runID, error) {
	if _, again := r.boots.LoadOrStore(n.Boot, true); !again {
		return runID(n.Boot), nil
	}
	id, err := uuid.NewV7()
	return runID(id.String()), err
}

// present is where a node looks for the Desk.
type present struct {
	fx.In

	Desk  *atomic.Pointer[Desk]           `optional:"true"`
	Admin *atomic.Pointer[registry.Admin] `optional:"true"`
}

func showDesk(l fx.Lifecycle, d *Desk, node present) {
	admin := registry.Admin(d)
	storeWhileRunning(l, node.Desk, d)
	storeWhileRunning(l, node.Admin, &admin)
}

func storeWhileRunning[T any](l fx.Lifecycle, p *atomic.Pointer[T], value *T) {
	if p != nil {
		l.Append(fx.StartStopHook(func() { p.Store(value) }, func() { p.Store(nil) }))
	}
}
