package enginetest_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

const (
	isolationLine = "modules.Isolation(sql.LevelReadCommitted)"

	// The counters 0 to 3 are for the callers, and counter 4 is their total.
	countersSchema = `CREATE TABLE counters (id bigint PRIMARY KEY, n bigint NOT NULL);
		INSERT INTO counters SELECT id, 0 FROM generate_series(0, 4) AS id;`
	raiseCounter = `UPDATE counters SET n = n + 1 WHERE id = $1`
	readCounter  = `SELECT n FROM counters WHERE id = $1`
	totalID      = 4
)

// counters is a module on PostgreSQL with countersSchema.
type counters struct {
	db  *sql.DB
	log *storagetest.LogBuffer
}

func openCounters(t *testing.T, level sql.IsolationLevel) counters {
	t.Helper()
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Database(t))
	p.Migrations = fstest.MapFS{"00001_counters.sql": storagetest.Migration(countersSchema)}
	var c counters
	p.Log, c.log = storagetest.BufferLogger()
	db, err := moduledb.New(p)
	require.NoError(t, err)
	require.NoError(t, db.SetIsolation(level))
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	c.db = moduledb.SQL(db)
	return c
}

func (c counters) value(t *testing.T, query string, args ...any) (n int64) {
	t.Helper()
	require.NoError(t, c.db.QueryRowContext(t.Context(), query, args...).Scan(&n))
	return n
}

// begin returns a transaction that has read the total, and so has its snapshot.
func (c counters) begin(t *testing.T, o *sql.TxOptions) *sql.Tx {
	t.Helper()
	tx, err := c.db.BeginTx(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	require.NoError(t, tx.QueryRowContext(t.Context(), readCounter, totalID).Scan(new(int)))
	return tx
}

func raise(ctx context.Context, on storagetest.Execer, id int) error {
	_, err := on.ExecContext(ctx, raiseCounter, id)
	return err
}

// addUnderRowLock locks a counter by writing it, reads it outside the transaction, and then raises it and the total.
func (c counters) addUnderRowLock(ctx context.Context, id int) error {
	tx, err := c.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, `UPDATE counters SET n = n WHERE id = $1`, id); err != nil {
		return err
	}
	var n int
	if err := c.db.QueryRowContext(ctx, readCounter, id).Scan(&n); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `UPDATE counters SET n = $1 WHERE id = $2`, n+1, id); err != nil {
		return err
	}
	if err := raise(ctx, tx, totalID); err != nil {
		return err
	}
	return tx.Commit()
}

func requireConflict(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, status.New(status.Unavailable, "storage_busy", ""))
	cause, ok := errors.AsType[*pgconn.PgError](err)
	require.True(t, ok, err)
	require.Equal(t, "40001", cause.Code)
}

func TestWrittenRowStaysLocked(t *testing.T) {
	t.Parallel()
	const callers, rounds = 8, 50
	for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelReadCommitted} {
		t.Run(level.String(), func(t *testing.T) {
			c := openCounters(t, level)
			errs := make([]error, callers*rounds)
			var all sync.WaitGroup
			for caller := range callers {
				all.Go(func() {
					for round := range rounds {
						errs[caller*rounds+round] = c.addUnderRowLock(t.Context(), caller%4)
					}
				})
			}
			all.Wait()
			var successes int64
			for _, err := range errs {
				if err == nil {
					successes++
				} else {
					requireConflict(t, err)
				}
			}
			require.Equal(t, successes, c.value(t, `SELECT sum(n) FROM counters WHERE id <> $1`, totalID))
			require.Equal(t, successes, c.value(t, readCounter, totalID))
			if level == sql.LevelReadCommitted {
				require.EqualValues(t, callers*rounds, successes)
			}
		})
	}
}

func TestFirstStatementIsRepeated(t *testing.T) {
	c := openCounters(t, sql.LevelDefault)
	ctx := t.Context()
	holder := c.begin(t, nil)
	require.NoError(t, raise(ctx, holder, 0))
	tx, err := c.db.BeginTx(ctx, nil)
	require.NoError(t, err)
	defer tx.Rollback()
	var seen int
	result := make(chan error, 1)
	go func() { result <- tx.QueryRowContext(ctx, raiseCounter+` RETURNING n`, 0).Scan(&seen) }()
	const countWaiting = `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'transactionid'`
	require.Eventually(t, func() bool { return c.value(t, countWaiting) == 1 }, time.Minute, time.Millisecond)
	require.NoError(t, holder.Commit())

	require.NoError(t, <-result)
	require.Equal(t, 2, seen)
	require.NoError(t, storage.InTx(ctx, tx, func(ctx context.Context) error { return raise(ctx, c.db, 0) }))
	require.NoError(t, tx.Commit())
	require.EqualValues(t, 3, c.value(t, readCounter, 0))
	require.NotContains(t, c.log.String(), isolationLine)
}

// laterConflicts make a transaction from counters.begin lose a conflict, each in another place. They return the error.
var laterConflicts = map[string]func(*testing.T, counters, *sql.Tx) error{
	"second statement": func(t *testing.T, c counters, tx *sql.Tx) error {
		require.NoError(t, raise(t.Context(), c.db, 0))
		return raise(t.Context(), tx, 0)
	},
	"commit after an ignored error": func(t *testing.T, c counters, tx *sql.Tx) error {
		require.NoError(t, raise(t.Context(), c.db, 0))
		require.Error(t, raise(t.Context(), tx, 0))
		return tx.Commit()
	},
	"commit": func(t *testing.T, c counters, tx *sql.Tx) error {
		other := c.begin(t, nil)
		require.NoError(t, other.QueryRowContext(t.Context(), readCounter, 0).Scan(new(int)))
		require.NoError(t, raise(t.Context(), tx, 0))
		require.NoError(t, raise(t.Context(), other, totalID))
		require.NoError(t, other.Commit())
		return tx.Commit()
	},
	"InTx": func(t *testing.T, c counters, tx *sql.Tx) error {
		require.NoError(t, raise(t.Context(), c.db, 0))
		return storage.InTx(t.Context(), tx, func(ctx context.Context) error { return raise(ctx, c.db, 0) })
	},
	"streamed result": func(t *testing.T, c counters, tx *sql.Tx) error {
		rows := queryUntilConflict(t, c, tx)
		defer rows.Close()
		for rows.Next() {
		}
		return rows.Err()
	},
	"streamed result that is closed early": func(t *testing.T, c counters, tx *sql.Tx) error {
		return queryUntilConflict(t, c, tx).Close()
	},
}

// queryUntilConflict returns a large result whose last row has a conflict.
func queryUntilConflict(t *testing.T, c counters, tx *sql.Tx) *sql.Rows {
	t.Helper()
	require.NoError(t, raise(t.Context(), c.db, 3))
	rows, err := tx.QueryContext(t.Context(), `SELECT repeat('x', 1000000) FROM counters WHERE id <= 3 ORDER BY id FOR UPDATE`)
	require.NoError(t, err)
	return rows
}

func TestLaterConflictsNameTheRemedy(t *testing.T) {
	t.Parallel()
	for name, loseConflict := range laterConflicts {
		t.Run(name, func(t *testing.T) {
			c := openCounters(t, sql.LevelDefault)
			for range 2 {
				tx := c.begin(t, nil)
				err := loseConflict(t, c, tx)
				requireConflict(t, err)
				require.Contains(t, status.From(err).Message, isolationLine)
				require.Error(t, tx.Commit())
			}
			require.Equal(t, 1, strings.Count(c.log.String(), isolationLine))
		})
	}
}

func TestRequestedLevelGetsNoRemedy(t *testing.T) {
	c := openCounters(t, sql.LevelDefault)
	tx := c.begin(t, &sql.TxOptions{Isolation: sql.LevelSerializable})
	err := laterConflicts["second statement"](t, c, tx)
	requireConflict(t, err)
	require.NotContains(t, err.Error()+c.log.String(), isolationLine)
}

func TestNothingIsRepeatedAfterInTx(t *testing.T) {
	c := openCounters(t, sql.LevelDefault)
	ctx := t.Context()
	tx, err := c.db.BeginTx(ctx, nil)
	require.NoError(t, err)
	defer tx.Rollback()
	require.NoError(t, storage.InTx(ctx, tx, func(ctx context.Context) error { return raise(ctx, c.db, 1) }))
	require.NoError(t, raise(ctx, c.db, 0))
	requireConflict(t, raise(ctx, tx, 0))
}
