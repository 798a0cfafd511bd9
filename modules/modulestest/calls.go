package modulestest

import (
	"context"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/clients"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/tenantroles"
	"holon/transport/status"
)

// Client returns a client of a module that the node runs. The type S can be any interface of the module's contract. The module sees
// the calls as coming from caller, such as contract.Gateway. Use [As] to make a call on behalf of a user.
func Client[S any](n *Node, module string, caller contract.Caller) S {
	n.t.Helper()
	m := n.runningModule(module)
	link := n.holonNodes[len(n.holonNodes)-1].dispatcher.For(caller).ForAnyUser() // if there are several nodes, the last is the test's own
	client := clients.Constructor{Func: m.Client}.NewClient(reflect.TypeFor[S](), link)
	require.True(n.t, client.IsValid(), "module %s has no client of type %v: use an interface of its contract", module, reflect.TypeFor[S]())
	return client.Interface().(S)
}

// As returns a context for making calls on behalf of a user. subject is the user's ID, and roles are the user's roles. The called
// module treats the user as if the gateway had verified the user's token. The user has just signed in, without a second factor.
func As(t *testing.T, subject string, roles ...string) context.Context {
	t.Helper()
	return contract.WithPrincipal(t.Context(), justSignedIn(subject, roles))
}

// AsMember is like [As], for a member of a tenant who has the roles there. The context has that tenant, as after a route with a
// contract.TenantRule. v is the value of modules.TenantDirectory.
func AsMember[T any](t *testing.T, v contract.ContextValue[T], tenant T, subject string, roles ...string) context.Context {
	t.Helper()
	ctx, err := v.With(t.Context(), tenant)
	require.NoError(t, err)
	return contract.WithPrincipal(ctx, justSignedIn(subject, tenantroles.Add(ctx, v.Name, nil, roles)))
}

// justSignedIn returns the principal of a user whose sign-in stays recent for the whole test, and so lies in the future. An anonymous
// user has not signed in.
func justSignedIn(subject string, roles []string) contract.Principal {
	p := contract.Principal{Subject: subject, Roles: roles}
	if !p.Anonymous() {
		p.SignedInAt = time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	}
	return p
}

// Refused fails the test unless err has the given code and a message. If name is not empty, it must also equal [status.Error.Name].
// Refused returns err as a *status.Error, for further checks.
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

// Fake returns a stand-in for a module, for testing the modules that call it. The stand-in has the real module's client and routes,
// but the given handlers serve its methods. A call of a method without a handler fails as if no node ran the module. The stand-in has
// no storage, no topics and no subscribers.
func Fake(real modules.Module, handlers ...rpc.Handler) modules.Module {
	fake := kernel.Open(real)
	fake.Uses = slices.Concat(fake.Uses, fake.Needs) // its routes may still call these modules
	fake.Needs, fake.Subscribers, fake.Watches = nil, nil, nil
	fake.Public, fake.Inbound = nil, nil
	fake.SharedCommits = false
	fake.Tenants.OfEvents = nil
	fake.Tenants.Signals = nil
	fake.Contract.Topics = nil
	fake.Contract.Methods = slices.DeleteFunc(slices.Clone(fake.Contract.Methods), func(m contract.Described) bool {
		return !slices.ContainsFunc(handlers, func(h rpc.Handler) bool { return h.Info().Name == m.Info().Name })
	})
	fake.Implementation = wiring.Contribute(kernel.Methods, func() []rpc.Handler { return handlers })
	return modules.Module(kernel.Seal(fake))
}
