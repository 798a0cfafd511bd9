package modules

import (
	"context"
	"reflect"

	"holon/modules/runtime/erasure"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
)

// OnErase calls fn when a tenant is erased, to delete what the module keeps outside its tables, such as files. fn takes a context.Context
// and returns an error. Its other parameters are like those of a constructor. docs/erasure.md is the guide.
//
// The context has the tenant, whose rows in this module fn can still read. fn runs outside a transaction, and is repeated until it
// succeeds. It also runs again after a crash or a restore. In a module with [SharedByTenants], use it to delete the rows about the tenant.
func OnErase(fn any) Option {
	return func(m kernel.Module) kernel.Module {
		args := []reflect.Type{reflect.TypeFor[context.Context]()}
		constructor, ok := wiring.Inject(fn, args, []reflect.Type{reflect.TypeFor[error]()}, func(call wiring.Call) []erasure.Hook {
			return []erasure.Hook{func(ctx context.Context) error {
				err, _ := reflect.TypeAssert[error](call(reflect.ValueOf(&ctx).Elem())[0])
				return err
			}}
		})
		if !ok {
			return withError(m, "modules.OnErase takes a function such as func(context.Context) error, not a %T", fn)
		}
		return add(m, wiring.Contribute(kernel.ErasureHooks, constructor))
	}
}
