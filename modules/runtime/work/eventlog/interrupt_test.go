package eventlog_test

import (
	"context"
	"log/slog"
	"runtime"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/storage"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// TestInterruptedHandlerSparesOtherWrites ends a handler's context in a statement, for which SQLite rolls back the whole transaction.
func TestInterruptedHandlerSparesOtherWrites(t *testing.T) {
	t.Parallel()
	db, err := moduledb.New(moduledb.Params{Module: "till", Dir: t.TempDir(), SharedCommits: true, Log: slog.New(slog.DiscardHandler), Migrations: fstest.MapFS{
		"00001_counts.sql": {Data: []byte("-- +goose Up\nCREATE TABLE counts (n INTEGER);")},
	}})
	require.NoError(t, err)
	log, queries := eventlog.New(db), moduledb.Bind(db, func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil })
	require.NoError(t, db.Open(t.Context()))
	defer func() { require.NoError(t, db.Close(t.Context())) }()

	receipt := model.Receipt{Subscriber: "till.ledger", Event: "1"}
	endless := func(ctx context.Context) error {
		tx, err := queries.Within(ctx)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, err = tx.ExecContext(ctx, "INSERT INTO counts WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n+1 FROM c) SELECT n FROM c WHERE n < 0")
		return err
	}
	for _, handle := range []func() error{
		func() error { _, err := log.Ports().Inbox.HandleOne(t.Context(), receipt, endless); return err },
		func() error {
			return log.Ports().Inbox.HandleBatch(t.Context(), []*model.Effect{{Receipt: receipt, Context: t.Context(), Run: endless}})
		},
	} {
		written, handled := make(chan error, 1), make(chan error, 1)
		queued := func(n int) {
			for db.Stats().Queued < n {
				runtime.Gosched()
			}
		}
		require.NoError(t, queries.Write(t.Context(), func(context.Context, sqlconn.DBTX) error { // so that both share the next transaction
			go func() {
				written <- queries.Write(t.Context(), func(ctx context.Context, tx sqlconn.DBTX) error {
					_, err := tx.ExecContext(ctx, "INSERT INTO counts VALUES (1)")
					return err
				})
			}()
			queued(1)
			go func() { handled <- handle() }()
			queued(2)
			return nil
		}))
		require.Error(t, <-handled)
		require.NoError(t, <-written)
	}
}

// A handler whose statement hangs must not cost the handler before it an attempt. Only with shared commits may that handler run again.
func TestHangingStatementSparesAnEarlierHandler(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("own transactions", func(t *testing.T) { require.Equal(t, 1, runBeforeHangingHandler(t, false)) })
	t.Run("shared commits", func(t *testing.T) { require.Equal(t, 2, runBeforeHangingHandler(t, true)) })
}

// runBeforeHangingHandler queues a quick handler and one that hangs, and returns how often the quick one has run.
func runBeforeHangingHandler(t *testing.T, sharedCommits bool) (quickRuns int) {
	t.Helper()
	const quickInsert = "INSERT INTO counts VALUES (1)"
	store, err := moduledb.New(moduledb.Params{Module: "till", Dir: t.TempDir(), SharedCommits: sharedCommits, Log: slog.New(slog.DiscardHandler), Migrations: fstest.MapFS{
		"00001_counts.sql": {Data: []byte("-- +goose Up\nCREATE TABLE counts (n INTEGER);")},
	}})
	require.NoError(t, err)
	inbox, db := eventlog.New(store).Ports().Inbox, moduledb.SQL(store)
	require.NoError(t, store.Open(t.Context()))
	defer func() { require.NoError(t, store.Close(t.Context())) }()

	enqueue := func(statement string, timeout time.Duration) <-chan error {
		result, queued := make(chan error, 1), store.Stats().Queued
		go func() {
			_, err := inbox.HandleOne(t.Context(), model.Receipt{Event: statement}, func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				if statement == quickInsert {
					quickRuns++
				}
				_, err := db.ExecContext(ctx, statement)
				return err
			})
			result <- err
		}()
		for store.Stats().Queued == queued {
			runtime.Gosched()
		}
		return result
	}
	var quick, endless <-chan error
	require.NoError(t, storage.Transact(t.Context(), db, func(context.Context) error { // so that both are in the next batch
		quick = enqueue(quickInsert, time.Minute)
		endless = enqueue("INSERT INTO counts WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n+1 FROM c) SELECT n FROM c WHERE n < 0", time.Second)
		return nil
	}))
	require.Error(t, <-endless)
	require.NoError(t, <-quick)
	var rows int
	require.NoError(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM counts").Scan(&rows))
	require.Equal(t, 1, rows)
	return quickRuns
}
