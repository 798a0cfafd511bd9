package flowprogram

import (
	"context"

	"holon/modules/storage/steps"
	"holon/transport/contract"
)

// takeStep is what an author makes of step.go.0.6 in an upgrade.
func takeStep(r *steps.Run, key, name string, isFinal bool) error {
	call := func(name string) func(context.Context, contract.Once, string) error {
		return func(ctx context.Context, once contract.Once, key string) error {
			return providerCall(key, name)(ctx, once)
		}
	}
	if isFinal {
		return steps.Exec(r, name, call(name), key, steps.Final())
	}
	return steps.Exec(r, name, call(name), key, steps.Undo(call("undo-"+name)))
}
