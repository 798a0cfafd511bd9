package modules_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

var (
	wasAsked   = contract.Topic[string]{Name: "desk.asked", Schema: 1, Key: func(key string) string { return key }}
	answerFlow = steps.Flow[string]{Name: "desk.answer", Key: func(key string) string { return key }}
)

type vaultClient func(context.Context, ping) (ping, error)

// newVault returns a module whose only method is for admins, like those of the user module.
func newVault(callers ...contract.Caller) (modules.Module, contract.Described) {
	open := contract.Method[ping, ping]{Name: "vault.open", Callers: append(callers, contract.Gateway)}
	handle := func(ctx context.Context, p ping) (ping, error) {
		if !contract.PrincipalOf(ctx).Admin() {
			return p, status.New(status.PermissionDenied, "", "only an admin may do this")
		}
		return p, nil
	}
	return modules.New(contract.Contract{Module: "vault", Major: 1, Methods: []contract.Described{open}},
		modules.Serve(func(l rpc.Link) vaultClient { return rpc.Bind(l, open) }, func() []rpc.Handler { return []rpc.Handler{rpc.Handle(open, handle)} })), open
}

// callInBackground calls the vault from each kind of background work of the module desk. It returns the calls' errors by kind.
func callInBackground(t *testing.T, mode modulestest.Mode, vault modules.Module) map[string]error {
	type result struct {
		kind string
		err  error
	}
	results := make(chan result, 100)
	call := func(ctx context.Context, kind string, open vaultClient) error {
		_, err := open(ctx, ping{})
		results <- result{kind, err}
		return nil
	}
	var outbox *events.Outbox
	var runs *steps.Store
	var db *moduledb.DB
	desk := modules.New(contract.Contract{Module: "desk", Major: 1, Topics: []contract.AnyTopic{wasAsked}},
		modules.Database(nil), fx.Populate(&outbox, &runs, &db),
		modules.Job(wasAsked, func(ctx context.Context, _ string, open vaultClient) error { return call(ctx, "job", open) }),
		modules.On(wasAsked, func(ctx context.Context, _ string, open vaultClient) error { return call(ctx, "handler", open) }),
		modules.Watch(wasAsked, func(ctx context.Context, _ string, open vaultClient) { _ = call(ctx, "watcher", open) }),
		modules.Flow(answerFlow, func(r *steps.Run, _ string, open vaultClient) error {
			return execStep(r, "open", func(ctx context.Context, _ contract.Once) error { return call(ctx, "step", open) }, steps.Final())
		}),
		modules.Schedules(func(open vaultClient) []schedule.Schedule {
			return []schedule.Schedule{{Name: "desk.check", Cron: "@hourly", Run: func(ctx context.Context) error { return call(ctx, "schedule", open) }}}
		}))
	n := modulestest.Start(t, mode, []modules.Module{vault, desk})
	require.NoError(t, storage.Transact(t.Context(), moduledb.SQL(db), func(ctx context.Context) error {
		_, err := answerFlow.Start(ctx, runs, "a")
		return errors.Join(err, outbox.Publish(ctx, wasAsked.Fact("a")))
	}))
	n.Advance(t, time.Hour)
	n.Stop()
	close(results)
	byKind := make(map[string]error)
	for r := range results {
		byKind[r.kind] = r.err
	}
	require.Len(t, byKind, 5)
	if status.From(byKind["handler"]).Reason != "caller_not_allowed" { // even with a permission, a handler cannot call
		require.ErrorContains(t, byKind["handler"], "use modules.Job instead")
		delete(byKind, "handler")
	}
	return byKind
}

func TestRefusedBackgroundWorkNamesTheGrantThatMendsIt(t *testing.T) {
	t.Parallel()
	const remedy = `add .Grant(METHOD, "desk") for vault.open to module vault`
	vault, open := newVault()
	listing, _ := newVault("desk")
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire} {
		t.Run(mode.Name, func(t *testing.T) {
			testenv.Slow(t)
			t.Parallel()
			for ending, refusing := range map[string]modules.Module{
				remedy:                             vault,
				remedy + ", in place of its Allow": vault.Allow(open, "desk"),
				remedy + "; also remove desk from the method's //holon:callers=, and run go generate ./...": listing.Grant(open, "desk"),
			} {
				for kind, err := range callInBackground(t, mode, refusing) {
					require.Equal(t, status.PermissionDenied, status.From(err).Code, kind)
					require.True(t, strings.HasSuffix(err.Error(), ending), "%s: %v", kind, err)
				}
			}
			for kind, err := range callInBackground(t, mode, vault.Grant(open, "desk")) {
				require.NoError(t, err, kind)
			}
		})
	}
}

func TestStartSuggestsGrantButAnonymousRequestDoesNot(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	var open vaultClient
	vault, method := newVault()
	desk := modules.New(contract.Contract{Module: "desk"}, modules.Needs("vault"), fx.Populate(&open))
	_, _, err := wireHost(t, slog.New(slog.NewTextHandler(&log, nil)), vault, desk)
	require.NoError(t, err)
	require.Contains(t, log.String(), `add .Grant(METHOD, \"desk\") to module vault for a call from a job`)

	modulestest.Start(t, modulestest.InProcess, []modules.Module{vault.Allow(method, "desk"), desk})
	_, err = open(t.Context(), ping{})
	require.EqualError(t, err, "permission_denied: only an admin may do this")
}
