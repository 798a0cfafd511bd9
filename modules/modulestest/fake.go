package modulestest

import (
	"slices"

	"go.uber.org/fx"

	"holon/modules"
	"holon/transport/rpc"
)

// Fake returns a module with its real client, contract and routes, and with the test's handlers behind them. A method without a handler
// fails as if no node served it.
func Fake(real modules.Module, handlers ...rpc.Handler) modules.Module {
	fake := real
	fake.Needs, fake.Subscribers, fake.Watches = nil, nil, nil
	fake.Public, fake.Inbound = nil, nil
	fake.Uses = slices.Concat(real.Uses, real.Needs) // its routes may call them
	fake.Contract.Methods, fake.Contract.Topics = nil, nil
	for _, m := range real.Contract.Methods {
		handled := func(h rpc.Handler) bool { return h.Info().Name == m.Info().Name }
		if slices.ContainsFunc(handlers, handled) {
			fake.Contract.Methods = append(slices.Clip(fake.Contract.Methods), m)
		}
	}
	fake.Offer = fx.Options(modules.Methods(func() []rpc.Handler { return handlers }))
	return fake
}
