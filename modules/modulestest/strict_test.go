package modulestest

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

// TestStrictProgramCannotCallForAStoredUser relies on the line //holon:strict in holon's own go.mod.
func TestStrictProgramCannotCallForAStoredUser(t *testing.T) {
	t.Parallel()
	type (
		innerClient func(context.Context, bool) (string, error)
		outerClient innerClient
	)
	inner := contract.Method[bool, string]{Name: "inner.who", Callers: []contract.Caller{"outer"}}
	outer := contract.Method[bool, string]{Name: "outer.who", Callers: []contract.Caller{contract.Gateway}}
	all := []modules.Module{
		modules.New(contract.Contract{Module: "inner", Major: 1, Methods: []contract.Described{inner}},
			modules.Serve(func(l rpc.Link) innerClient { return rpc.Bind(l, inner) }, func() []rpc.Handler {
				return []rpc.Handler{rpc.Handle(inner, func(ctx context.Context, _ bool) (string, error) { return contract.PrincipalOf(ctx).Subject, nil })}
			})),
		modules.New(contract.Contract{Module: "outer", Major: 1, Methods: []contract.Described{outer}},
			modules.Serve(func(l rpc.Link) outerClient { return rpc.Bind(l, outer) }, func(who innerClient) []rpc.Handler {
				return []rpc.Handler{rpc.Handle(outer, func(ctx context.Context, asStoredUser bool) (string, error) {
					if asStoredUser {
						ctx = contract.WithPrincipal(ctx, contract.Principal{Subject: "ada"})
					}
					return who(ctx, false)
				})}
			})),
	}
	for _, mode := range []Mode{Strict, Wire} {
		who := Client[outerClient](Start(t, mode, all), "outer", contract.Gateway)
		subject, err := who(As(t, "ada"), false)
		require.NoError(t, err)
		require.Equal(t, "ada", subject)
		_, err = who(As(t, "ada"), true)
		require.Contains(t, Refused(t, err, status.PermissionDenied, "principal_unproved").Details[status.DetailHint], "Grant")
	}
}
