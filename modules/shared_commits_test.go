package modules_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"log/slog"
	"strconv"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/testkit/testenv"
)

func TestSharedCommitsAppliesToItsModuleInAnyOrder(t *testing.T) {
	t.Parallel()
	stock := contract.Contract{Module: "stock", Major: 1}
	handler := modules.On(wasBought, func(context.Context, Purchase) error { return nil })
	for name, m := range map[string]modules.Module{
		"before the database": modules.New(stock, modules.SharedCommits(), modules.Database(nil)),
		"through With":        modules.New(stock, modules.Database(nil)).With(modules.SharedCommits()),
		"twice":               modules.New(stock, modules.SharedCommits()).With(modules.Database(nil), modules.SharedCommits()),
		"implied database":    modules.New(stock, modules.SharedCommits(), handler),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			publisher := storeModule()
			_, _, err := wireHost(t, slog.New(slog.DiscardHandler), publisher, m)
			require.NoError(t, err)
			declared := kernel.Declare(kernel.OpenAll(publisher, m))
			require.True(t, declared.SharesCommits(m.Name))
			require.False(t, declared.SharesCommits(publisher.Name))
		})
	}
}

func TestSharedCommitsIsNotStored(t *testing.T) {
	t.Parallel()
	stored := func(m modules.Module) string {
		encoded, err := json.Marshal(kernel.Declare(kernel.OpenAll(m)))
		require.NoError(t, err)
		return string(encoded)
	}
	require.Equal(t, stored(storeModule()), stored(storeModule().With(modules.SharedCommits())))
}

// The part must reach both the module's consumer and its database.
func TestSharedCommitsTakesEffect(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const purchases = 20
	for _, part := range []modules.Option{nil, modules.SharedCommits()} {
		allBought, transactions := make(chan struct{}), make(chan any, purchases)
		handle := func(ctx context.Context, _ Purchase, db *sql.DB) error {
			<-allBought
			if _, err := db.ExecContext(ctx, `CREATE TEMP TABLE staging (n int)`); (err != nil) != (part != nil) {
				t.Errorf("a temporary table with the part %v: %v", part, err)
			}
			return storage.AfterCommit(ctx, func() { transactions <- callctx.TransactionOf(ctx) })
		}
		node := start(storeModule(), modules.New(contract.Contract{Module: "stock", Major: 1}, modules.Database(nil), part, modules.On(wasBought, handle)))
		t.Cleanup(node.stop)
		for range purchases {
			node.do("POST", "/buy/book")
		}
		close(allBought)
		distinct := make(map[any]bool)
		for range purchases {
			distinct[<-transactions] = true
		}
		require.Equal(t, part == nil, len(distinct) == purchases, "%d transactions", len(distinct))
	}
}

// Each handler locks a row by writing it, and then reads it with another context, as sqlx's Get does.
func TestHandlersOfDifferentKeysLoseNoUpdate(t *testing.T) {
	t.Parallel()
	const purchases, keys = 64, 8
	allBought, counts := make(chan struct{}), make(chan int, purchases)
	addOne := func(ctx context.Context, _ Purchase, db *sql.DB) error {
		<-allBought
		if _, err := db.ExecContext(ctx, `UPDATE sold SET n = n`); err != nil {
			return err
		}
		var count int
		if err := db.QueryRowContext(t.Context(), `SELECT n FROM sold`).Scan(&count); err != nil {
			return err
		}
		if _, err := db.ExecContext(ctx, `UPDATE sold SET n = $1`, count+1); err != nil {
			return err
		}
		return storage.AfterCommit(ctx, func() { counts <- count + 1 })
	}
	schema := fstest.MapFS{"00001_sold.sql": {Data: []byte("-- +goose Up\nCREATE TABLE sold (n integer);\nINSERT INTO sold VALUES (0);\n")}}
	node := start(storeModule(), modules.New(contract.Contract{Module: "stock", Major: 1}, modules.Database(schema), modules.On(wasBought, addOne)))
	t.Cleanup(node.stop)
	for i := range purchases {
		node.do("POST", "/buy/"+strconv.Itoa(i%keys))
	}
	close(allBought)
	for i := range purchases {
		require.Equal(t, i+1, <-counts)
	}
}
