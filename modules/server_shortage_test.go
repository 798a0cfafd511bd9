package modules_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
)

// shortageMigration has a function that fails as a server without memory does, from the 30th row on.
const shortageMigration = `-- +goose Up
-- +goose StatementBegin
CREATE FUNCTION lack(i int) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
	IF i >= 30 THEN RAISE 'out of memory' USING errcode = '53200'; END IF;
	RETURN repeat('x', 100000);
END $$;
-- +goose StatementEnd`

func readUntilShortage(ctx context.Context, on sqlconn.DBTX) error {
	rows, err := on.QueryContext(ctx, `SELECT lack(i) FROM generate_series(1, 30) AS i`)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err has the error
	for rows.Next() {
		continue
	}
	return rows.Err()
}

// waysIntoShortage return the errors of database/sql as they get them.
var waysIntoShortage = map[string]func(context.Context, *sql.DB) error{
	"statement": func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, `SELECT lack(30)`)
		return err
	},
	"large result": func(ctx context.Context, db *sql.DB) error { return readUntilShortage(ctx, db) },
	"Transact": func(ctx context.Context, db *sql.DB) error {
		return storage.Transact(ctx, db, func(ctx context.Context) error { return fmt.Errorf("export: %w", readUntilShortage(ctx, db)) })
	},
	"large result in BeginTx": func(ctx context.Context, db *sql.DB) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		return errors.Join(readUntilShortage(ctx, tx), tx.Rollback())
	},
}

// TestServerShortageUsesNoAttempt lets each handler, job and step fail once, and checks that its next run is still the first attempt.
func TestServerShortageUsesNoAttempt(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	var db *sql.DB
	var outbox *events.Outbox
	var runs *steps.Store
	var hasFailed, attempts sync.Map
	failOnceAs := func(kind string) func(context.Context, string) error {
		return func(ctx context.Context, way string) error {
			if _, again := hasFailed.LoadOrStore(kind+way, true); !again {
				return waysIntoShortage[way](ctx, db)
			}
			attempts.Store(kind+way, events.AttemptOf(ctx).Number)
			return nil
		}
	}
	key := func(way string) string { return way }
	began := contract.Topic[string]{Name: "export.began", Schema: 1, Key: key}
	flow := steps.Flow[string]{Name: "export.run", Key: key, Retry: []time.Duration{time.Second}}
	run := func(r *steps.Run, way string) error {
		return execStep(r, "read", func(ctx context.Context, _ contract.Once) error { return failOnceAs("step")(ctx, way) }, steps.Final())
	}
	n := modulestest.Start(t, modulestest.InProcess.OnPostgres(), []modules.Module{
		modules.New(contract.Contract{Module: "export", Major: 1, Topics: []contract.AnyTopic{began}},
			modules.Database(fstest.MapFS{"00001_lack.sql": {Data: []byte(shortageMigration)}}), fx.Populate(&db, &outbox, &runs),
			modules.Subscribe(contract.Subscriber{Name: "export.handlers"}, modules.On(began, failOnceAs("handler"))),
			modules.Subscribe(contract.Subscriber{Name: "export.jobs"}, modules.Job(began, failOnceAs("job"))),
			modules.Flow(flow, run)),
	})
	for way := range waysIntoShortage {
		require.NoError(t, storage.Transact(t.Context(), db, func(ctx context.Context) error {
			_, err := flow.Start(ctx, runs, way)
			return errors.Join(err, outbox.Publish(ctx, began.Fact(way)))
		}))
	}
	n.Advance(t, time.Minute)
	n.AwaitEvents(t)
	got, want := map[string]any{}, map[string]any{}
	for way := range waysIntoShortage {
		for _, kind := range []string{"handler", "job", "step"} {
			got[kind+", "+way], _ = attempts.Load(kind + way)
			want[kind+", "+way] = 1
		}
	}
	require.Equal(t, want, got)
}
