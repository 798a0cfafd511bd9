package modulestest

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/internal/clients"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

// Client returns a module's client, whose calls come from the given caller. S is any interface of the contract.
func Client[S any](n *Node, module string, caller contract.Caller) S {
	n.t.Helper()
	m := n.placedModule(module)
	link := n.units[len(n.units)-1].dispatcher.For(caller) // of several units, the last one runs no module
	client := clients.Constructors{Client: m.Client, Base: m.BaseClient}.NewClient(reflect.TypeFor[S](), link)
	require.True(n.t, client.IsValid(), "module %s has no client of type %v: use an interface of its contract", module, reflect.TypeFor[S]())
	return client.Interface().(S)
}

// As returns the test's context with a principal, as the gateway would make it from a token.
func As(t *testing.T, subject string, roles ...string) context.Context {
	t.Helper()
	return contract.WithPrincipal(t.Context(), contract.Principal{Subject: subject, Roles: roles})
}

// Refused fails the test unless err has this code and, if name is not empty, this name (see status.Error.Name). It returns the error as the
// caller saw it.
func Refused(t *testing.T, err error, code status.Code, name string) *status.Error {
	t.Helper()
	require.Error(t, err, "the call succeeded, but should have failed with the code %s", code)
	e := status.From(err)
	require.Equal(t, code.String(), e.Code.String(), "wrong code in the error: %v", e)
	if name != "" {
		require.Equal(t, name, e.Name(), "wrong name in the error: %v", e)
	}
	require.NotEmpty(t, e.Message, "the error has no message: give status.New a text that explains the failure")
	return e
}

// Fake returns a module with its real client, contract and routes, and with the test's handlers behind them. A method without a handler
// fails as if no node served it.
func Fake(real modules.Module, handlers ...rpc.Handler) modules.Module {
	fake := real
	fake.Needs, fake.Subscribers, fake.Watches = nil, nil, nil
	fake.Public, fake.Inbound = nil, nil
	fake.Uses = slices.Concat(real.Uses, real.Needs) // its routes may call them
	fake.Contract.Topics = nil
	fake.Contract.Methods = slices.DeleteFunc(slices.Clone(real.Contract.Methods), func(m contract.Described) bool {
		return !slices.ContainsFunc(handlers, func(h rpc.Handler) bool { return h.Info().Name == m.Info().Name })
	})
	fake.Offer = fx.Options(modules.Methods(func() []rpc.Handler { return handlers }))
	return fake
}
