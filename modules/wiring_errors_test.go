package modules_test

import (
	"context"
	"database/sql"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/web"
)

// cyclicConstructors has two constructors that take each other's result.
func cyclicConstructors() fx.Option {
	return fx.Provide(func(*http.Client) *cache { return nil }, func(*cache) *http.Client { return nil })
}

func TestErrorsOfConstructorsNameModuleAndRemedy(t *testing.T) {
	t.Parallel()
	gateway := modules.New(contract.Contract{Module: "gateway"}, wiring.Invoke(func(kernel.Surfaces) {}))
	greedy := toy("b", nil, modules.Serve(func(rpc.Link, *cache) *pinger { return nil }, nil))
	reads := wiring.Invoke(func(db *moduledb.DB) error {
		q := moduledb.Bind(db, func(_ context.Context, on sqlconn.DBTX) (sqlconn.DBTX, error) { return on, nil })
		return q.Read(t.Context(), func(context.Context, sqlconn.DBTX) error { return nil })
	})
	for want, all := range map[string][]modules.Module{
		"module a has a cycle of constructors: remove one of these arguments":       {toy("a", nil, cyclicConstructors())},
		"module gateway has a cycle of constructors":                                {toy("a", nil), modules.New(contract.Contract{Module: "gateway"}, cyclicConstructors())},
		"module a has a value of type *modules_test.cache where a constructor must": {toy("a", nil, new(cache))},
		"module a gives modules.Run a value of type func(context.Context) error: give it a constructor that returns modules.Runner": {
			toy("a", nil, modules.Run(func(context.Context) error { return nil })),
		},
		"takes *sql.DB, but routes run on the gateway's node, which does not have the module's database: move that work into a method": {
			modules.New(contract.Contract{Module: "a"}, modules.Database(nil), modules.Routes(func(*web.API, *sql.DB) {})), gateway,
		},
		"module a takes context.Context, which constructors do not get": {toy("a", nil, wiring.Invoke(func(context.Context) {}))},
		`module "a" has modules.SharedCommits but no database`:          {toy("a", nil, modules.SharedCommits())},
		"module a uses its database in a constructor":                   {toy("a", nil, withNotebook(), reads)},
		"the client of module b takes *modules_test.cache": {
			greedy, toy("a", nil, modules.Needs("b"), wiring.Invoke(func(*pinger) {})),
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			_, _, err := wireHost(t, slog.New(slog.DiscardHandler), all...)
			require.ErrorContains(t, err, want)
		})
	}
}

func TestCycleWritesNothingToStderr(t *testing.T) {
	path := filepath.Join(t.TempDir(), "stderr")
	file, err := os.Create(path)
	require.NoError(t, err)
	stderr := os.Stderr
	os.Stderr = file
	defer func() { os.Stderr = stderr }()

	_, _, err = wireHost(t, slog.New(slog.DiscardHandler), toy("a", nil, cyclicConstructors()))
	require.Error(t, err)
	require.NoError(t, file.Close())
	written, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Empty(t, string(written))
}
