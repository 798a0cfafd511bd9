package modules_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/registry"
	"holon/modules/registry/registryfx"
	"holon/modules/runtime/kernel"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

// TestInvalidGrantsAreRejected also checks that the error names the mistake.
func TestInvalidGrantsAreRejected(t *testing.T) {
	t.Parallel()
	for want, m := range map[string]modules.Module{
		`order.confirm is granted to "paymnet", which is not a module of this program: the modules are order, user`: orderfx.Module().Grant(order.Confirm, "paymnet"),
		`module "order" cannot grant user.get: the method is not in its contract`:                                   orderfx.Module().Grant(user.Get, "user"),
		`order.confirm is allowed to "paymnet", which is not a module of this program: the modules are order, user`: orderfx.Module().Allow(order.Confirm, "paymnet"),
		`module "order" cannot allow user.get: the method is not in its contract`:                                   orderfx.Module().Allow(user.Get, "user"),
		`order.confirm is both allowed and granted to "user": keep Allow to call for the user of the request, or Grant to call as an admin`: orderfx.Module().
			Allow(order.Confirm, "user").Grant(order.Confirm, "user"),
	} {
		err := build(t, kernel.Placement{All: kernel.OpenAll(m, userfx.Module())}, t.TempDir())
		require.EqualError(t, err, want)
	}
}

// A method that ignores the user would give an operator's rights to an anonymous request.
func TestAllowGivesNoRightsOfAnOperator(t *testing.T) {
	t.Parallel()
	shop := toy("shop", nil)
	export := contract.Method[ping, ping]{Name: "report.export", Callers: []contract.Caller{contract.Node, "shop"}}
	report := modules.New(contract.Contract{Module: "report", Major: 1, Methods: []contract.Described{export}})
	for _, c := range []struct {
		owner   modules.Module
		methods []contract.Described
	}{
		{userfx.Module(), []contract.Described{user.Find, user.AssignPassword, user.Promote, user.CreateAPIKey, user.ImportAccounts, user.Exists, user.ListRevocations}},
		{registryfx.Module(), []contract.Described{registry.List, registry.Nodes, registry.Changes, registry.Sync}},
		{report, []contract.Described{export}},
	} {
		for _, method := range c.methods {
			err := build(t, kernel.Placement{All: kernel.OpenAll(c.owner.Allow(method, "shop"), shop)}, t.TempDir())
			require.EqualError(t, err, method.Info().Name+` cannot be allowed to "shop", because it does not check the user's rights: `+
				"use Grant in place of Allow, and check the user in that module")
			err = build(t, kernel.Placement{All: kernel.OpenAll(c.owner.Grant(method, "shop"), shop)}, t.TempDir())
			require.NoError(t, err)
		}
	}
}

// principalClient is the client of a module whose method returns a principal.
type principalClient func(context.Context, ping) (contract.Principal, error)

// TestAllowKeepsTheUser calls middle, which calls last to get the principal of the call. The method of last is allowed to middle, and
// the method of middle is granted to first.
func TestAllowKeepsTheUser(t *testing.T) {
	t.Parallel()
	who := contract.Method[ping, contract.Principal]{Name: "last.who"}
	pass := contract.Method[ping, contract.Principal]{Name: "middle.pass", Callers: []contract.Caller{contract.Gateway}}
	module := func(m contract.Method[ping, contract.Principal], handlers any, needs ...string) modules.Module {
		name := m.Info().Module()
		return modules.New(contract.Contract{Module: name, Major: 1, Methods: []contract.Described{m}},
			modules.Needs(needs...),
			modules.Serve(func(l rpc.Link) principalClient { return rpc.Bind(l, m) }, handlers))
	}
	last := module(who, func() []rpc.Handler {
		return []rpc.Handler{rpc.Handle(who, func(ctx context.Context, _ ping) (contract.Principal, error) {
			return contract.PrincipalOf(ctx).WithSignature(contract.Signature{}), nil
		})}
	})
	middle := module(pass, func(client principalClient) []rpc.Handler {
		return []rpc.Handler{rpc.Handle(pass, client)}
	}, "last")
	modulestest.Each(t, []modules.Module{last.Allow(who, "middle"), middle.Grant(pass, "first")}, func(t *testing.T, n *modulestest.Node) {
		byGateway := modulestest.Client[principalClient](n, "middle", contract.Gateway)
		ada := modulestest.As(t, "ada", "editor")
		got, err := byGateway(ada, ping{})
		require.NoError(t, err)
		require.Equal(t, contract.Principal{Subject: "ada", Roles: []string{"editor"}, SignedInAt: contract.PrincipalOf(ada).SignedInAt}, got)

		got, err = byGateway(t.Context(), ping{})
		require.NoError(t, err)
		require.Zero(t, got)

		got, err = modulestest.Client[principalClient](n, "middle", "first")(modulestest.As(t, "ada"), ping{})
		require.NoError(t, err)
		require.Zero(t, got, "the rights of a grant hold for one call")

		_, err = modulestest.Client[principalClient](n, "last", "first")(t.Context(), ping{})
		modulestest.Refused(t, err, status.PermissionDenied, "caller_not_allowed")
	}, modulestest.Elsewhere(toy("first", nil)))
}
