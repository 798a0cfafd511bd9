package engine

import (
	"context"
	"sync/atomic"

	"holon/modules/runtime/db/store"
)

// OwnershipCheck runs the function that was passed to moduledb.DB.SetOwnershipCheck, which fails once another node has taken over the
// module.
type OwnershipCheck struct {
	module string
	// fn is nil until moduledb.DB.SetOwnershipCheck is called.
	fn atomic.Pointer[func(context.Context) error]
}

// Set makes check the function that run calls.
func (o *OwnershipCheck) Set(check func(context.Context) error) { o.fn.Store(&check) }

// Run returns Unavailable if another node has taken over the module.
func (o *OwnershipCheck) Run(ctx context.Context) error {
	check := o.fn.Load()
	if check == nil {
		return nil
	}
	if err := (*check)(ctx); err != nil {
		return store.UnavailableError("module_unavailable", 1, err, "module %s is served by another node now", o.module)
	}
	return nil
}
