package modulestest

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

func TestModuleCannotCallForAStoredUser(t *testing.T) {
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

func TestReplyOffItsSchemaFailsTheTest(t *testing.T) {
	t.Parallel()
	requireFails(t, "the reply of GET /ticket does not fit its schema", func() {
		type ticket struct {
			State string `json:"state" enum:"open,closed"`
		}
		tickets := modules.New(contract.Contract{Module: "ticket", Major: 1}, modules.Routes(func(a *web.API) {
			web.Bind(a, web.Route{Method: http.MethodGet, Path: "/ticket", ID: "get-ticket", Access: web.Public},
				func(context.Context, struct{}) (ticket, error) { return ticket{State: "lost"}, nil })
		}))
		n := Start(t, Strict, []modules.Module{gatewayfx.Module(), tickets})
		n.Do(t, Request{Method: http.MethodGet, Path: "/ticket"}).OK(t, http.StatusOK, "state")
	})
}

// The test asserts nothing itself, and its map has only two entries.
func TestFlowThatRangesOverAMapFailsTheTest(t *testing.T) {
	t.Parallel()
	requireFails(t, "must not use a map's order", func() {
		pay := func(context.Context, contract.Once, string) error { return nil }
		runFlow(t, func(r *steps.Run, _ string) error {
			for i, item := range slices.Collect(maps.Keys(map[string]int{"a": 1, "b": 2})) {
				_ = steps.Exec(r, fmt.Sprint("pay ", i), pay, item)
			}
			return nil
		})
	})
}

func TestVariableThatAStepSetsFailsTheTest(t *testing.T) {
	t.Parallel()
	requireFails(t, "a variable that a step has set", func() {
		runFlow(t, func(r *steps.Run, _ string) error {
			name := "unset"
			_ = steps.Exec(r, "a", func(context.Context, contract.Once, struct{}) error { name = "set"; return nil }, struct{}{}, steps.Final())
			_ = steps.Exec(r, name, func(context.Context, contract.Once, struct{}) error { return nil }, struct{}{}, steps.Final())
			return nil
		})
	})
}

func runFlow(t *testing.T, body func(*steps.Run, string) error) {
	flow := steps.Flow[string]{Name: "ticket.pay", Key: strings.TrimSpace}
	var db *sql.DB
	var runs *steps.Store
	ticket := modules.New(contract.Contract{Module: "ticket"}, modules.Database(nil), modules.Flow(flow, body), fx.Populate(&db, &runs))
	n := Start(t, InProcess, []modules.Module{ticket})
	require.NoError(t, storage.Transact(t.Context(), db, func(ctx context.Context) error {
		_, err := flow.Start(ctx, runs, "1")
		return err
	}))
	n.AwaitEvents(t)
}

// requireFails runs the test again in another process, where it calls programTest, which must fail.
func requireFails(t *testing.T, failure string, programTest func()) {
	const isProgramTest = "HOLON_TEST_AS_PROGRAM"
	if os.Getenv(isProgramTest) != "" {
		programTest()
		return
	}
	self, err := os.Executable()
	require.NoError(t, err)
	run := exec.CommandContext(t.Context(), self, "-test.run=^"+t.Name()+"$")
	run.Env = append(os.Environ(), isProgramTest+"=1")
	out, err := run.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), failure)
}
