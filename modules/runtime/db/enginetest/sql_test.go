package enginetest_test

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

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/status"
)

// TestSQL runs its cases one after the other on one store, and each leaves it empty. Write functions run twice in the file.
func TestSQL(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		if p.Twice = true; p.Server != nil {
			p.Server.Database = p.Server.Database.WithConnections(4) // the least that a node takes by itself
		}
		h := storagetest.OpenSQLFixture(t, p)
		for name, test := range map[string]func(*testing.T, storagetest.SQLFixture){
			"statements by themselves": sqlAlone, "joins a write": sqlJoins, "savepoints": sqlSavepoints, "begin": sqlBegin,
			"read-only": sqlReadOnly, "misuse": sqlMisuse, "cancelled": sqlCancelled, "large results": sqlLarge, "concurrent": sqlConcurrent,
		} {
			t.Run(name, func(t *testing.T) {
				test(t, h)
				require.Empty(t, h.Take(t))
			})
		}
	})
}

func sqlAlone(t *testing.T, h storagetest.SQLFixture) {
	ctx := t.Context()
	var id string
	require.NoError(t, h.SQL.QueryRowContext(ctx, `INSERT INTO notes (id, body) VALUES (?, ?) RETURNING id`, "a", "why?").Scan(&id))
	require.Equal(t, "a", id)
	res, err := h.SQL.ExecContext(ctx, `INSERT INTO notes (body, id) VALUES ($2, $1), ($2, 'c')`, "b", "text")
	require.NoError(t, err)
	last, err := res.LastInsertId()
	if h.Shared() {
		require.ErrorContains(t, err, "RETURNING")
	} else {
		require.EqualValues(t, 3, last)
	}
	update, err := h.SQL.PrepareContext(ctx, `UPDATE notes SET body = body WHERE body = $1`)
	require.NoError(t, err)
	defer update.Close()
	for body, want := range map[string]int64{"none": 0, "why?": 1, "text": 2} {
		res, err := update.ExecContext(ctx, body)
		require.NoError(t, err)
		changed, err := res.RowsAffected()
		require.NoError(t, err)
		require.Equal(t, want, changed)
	}
	require.Equal(t, "notes(id)", storage.UniqueKey(storagetest.AddNote(ctx, h.SQL, "a")))
	require.ErrorIs(t, h.SQL.QueryRowContext(ctx, `SELECT id FROM notes WHERE id = 'none'`).Scan(&id), sql.ErrNoRows)

	rows, err := h.SQL.QueryContext(ctx, `SELECT id, body AS words FROM notes`)
	require.NoError(t, err)
	defer rows.Close()
	types, err := rows.ColumnTypes()
	require.NoError(t, err)
	require.Equal(t, []string{"words", "TEXT", "string"}, []string{types[1].Name(), types[1].DatabaseTypeName(), types[1].ScanType().String()})
	require.NoError(t, rows.Err())

	if h.Shared() {
		storagetest.MustExec(t, ctx, h.SQL, `CREATE SEQUENCE tickets`)
		require.NoError(t, h.SQL.QueryRowContext(ctx, `SELECT nextval('tickets')`).Scan(&last), "a SELECT that writes")
		require.EqualValues(t, 1, last)
		var has bool
		require.NoError(t, h.SQL.QueryRowContext(ctx, `SELECT '{"a": 1}'::jsonb ? $1`, "a").Scan(&has))
		require.True(t, has)
	}
	require.Equal(t, []string{"a", "b", "c"}, h.Take(t))
}

func sqlJoins(t *testing.T, h storagetest.SQLFixture) {
	for _, verdict := range []error{storagetest.ErrRefused, nil} {
		err := h.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			if err := errors.Join(q.Insert(ctx, "a", ""), storagetest.AddNote(ctx, h.SQL, "b")); err != nil {
				return err
			}
			rows, err := h.SQL.QueryContext(ctx, `SELECT id FROM notes`) // rows that stay open hold nothing
			for err == nil && rows.Next() {
				var id string
				if err = rows.Scan(&id); err == nil {
					err = storagetest.AddNote(ctx, h.SQL, id+id)
				}
			}
			return errors.Join(err, rows.Err(), verdict)
		})
		require.ErrorIs(t, err, verdict)
	}
	require.Equal(t, []string{"a", "aa", "b", "bb"}, h.Take(t))

	err := storage.Transact(t.Context(), h.SQL, func(ctx context.Context) error {
		_ = storagetest.AddNote(ctx, h.SQL, "a")
		panic("a bug")
	})
	require.ErrorContains(t, err, "a bug")
}

func sqlSavepoints(t *testing.T, h storagetest.SQLFixture) {
	var told, tallied []string
	tally := storage.NewTally(func() *[]string { return new([]string) }, func(ctx context.Context, ids *[]string) error {
		return storage.AfterCommit(ctx, func() { tallied = append(tallied, *ids...) })
	})
	note := func(ctx context.Context, on storagetest.Execer, id string) error {
		ids, err := tally.Within(ctx)
		if err != nil {
			return err
		}
		*ids = append(*ids, id)
		return errors.Join(storagetest.AddNote(ctx, on, id), storage.AfterCommit(ctx, func() { told = append(told, id) }))
	}
	require.NoError(t, storage.Transact(t.Context(), h.SQL, func(ctx context.Context) error {
		require.NoError(t, note(ctx, h.SQL, "a"))
		tx := h.Begin(t, ctx)
		require.NoError(t, errors.Join(note(ctx, tx, "rolled back"), tx.Rollback()))

		tx = h.Begin(t, ctx)
		require.NoError(t, note(ctx, tx, "b"))
		storagetest.MustExec(t, ctx, tx, `SAVEPOINT member`) // the writer has one of this name
		require.NoError(t, note(ctx, tx, "rolled back to a name"))
		storagetest.MustExec(t, ctx, tx, `rollback to savepoint "MEMBER";`)
		require.NoError(t, tx.Commit())

		err := storage.Transact(ctx, h.SQL, func(ctx context.Context) error {
			require.NoError(t, note(ctx, h.SQL, "before an error"))
			return storagetest.AddNote(ctx, h.SQL, "a")
		})
		require.True(t, storage.IsUnique(err), "%v", err)
		return storage.Transact(ctx, h.SQL, func(ctx context.Context) error { return note(ctx, h.SQL, "c") })
	}))
	for _, got := range [][]string{h.Take(t), told, tallied} {
		require.Equal(t, []string{"a", "b", "c"}, got)
	}
}

func sqlBegin(t *testing.T, h storagetest.SQLFixture) {
	ctx := t.Context()
	var told []string
	for id, end := range map[string]func(*sql.Tx) error{"kept": (*sql.Tx).Commit, "dropped": (*sql.Tx).Rollback} {
		tx := h.Begin(t, ctx)
		require.NoError(t, storagetest.AddNote(ctx, tx, id))
		require.NoError(t, storage.InTx(ctx, tx, func(ctx context.Context) error {
			return errors.Join(storagetest.AddNote(ctx, h.SQL, id+" too"), storage.AfterCommit(ctx, func() { told = append(told, id) }))
		}))
		var inside, outside int
		const count = `SELECT count(*) FROM notes WHERE id LIKE $1`
		require.NoError(t, tx.QueryRowContext(ctx, count, id+"%").Scan(&inside))
		require.NoError(t, h.SQL.QueryRowContext(ctx, count, id+"%").Scan(&outside))
		require.Equal(t, []int{2, 0}, []int{inside, outside})
		require.NoError(t, end(tx))
	}
	require.Equal(t, []string{"kept"}, told)
	require.Equal(t, []string{"kept", "kept too"}, h.Take(t))
}

func sqlReadOnly(t *testing.T, h storagetest.SQLFixture) {
	ctx := t.Context()
	tx, err := h.SQL.BeginTx(ctx, &sql.TxOptions{ReadOnly: true, Isolation: sql.LevelRepeatableRead})
	require.NoError(t, err)
	for _, id := range []string{"a", "b"} {
		var n int
		require.NoError(t, tx.QueryRowContext(ctx, `SELECT count(*) FROM notes`).Scan(&n))
		require.Zero(t, n, "it sees one moment")
		require.NoError(t, storagetest.AddNote(ctx, h.SQL, id), "and keeps no writer waiting")
	}
	require.ErrorContains(t, storagetest.AddNote(ctx, tx, "c"), "read-only")
	require.ErrorContains(t, storage.InTx(ctx, tx, nil), "read-only")
	require.Equal(t, h.Shared(), tx.Commit() != nil, "on PostgreSQL a failed statement ends its transaction")
	require.Equal(t, []string{"a", "b"}, h.Take(t))
}

func sqlMisuse(t *testing.T, h storagetest.SQLFixture) {
	ctx := t.Context()
	var kept context.Context
	for want, fn := range map[string]func(ctx context.Context) error{
		"neither committed nor rolled back": func(ctx context.Context) error {
			tx := h.Begin(t, context.WithoutCancel(ctx))
			t.Cleanup(func() { require.ErrorContains(t, tx.Rollback(), "has ended") })
			return storagetest.AddNote(ctx, tx, "a")
		},
		"reverse order": func(ctx context.Context) error {
			first, second := h.Begin(t, ctx), h.Begin(t, ctx)
			_, _, _ = storagetest.AddNote(ctx, second, "a"), first.Commit(), second.Rollback()
			return nil
		},
		"bypass": func(ctx context.Context) error {
			kept = ctx
			require.NoError(t, storagetest.AddNote(ctx, h.SQL, "a"))
			_, err := h.SQL.ExecContext(ctx, "COMMIT")
			return err
		},
		`no savepoint "member"`: func(ctx context.Context) error {
			_, err := h.SQL.ExecContext(ctx, "RELEASE member")
			return err
		},
		"in a transaction of order": func(ctx context.Context) error {
			p := storagetest.Params(t.TempDir())
			p.Module = "other"
			other := storagetest.NewStore(t, p)
			defer other.Close(ctx)
			return storagetest.AddNote(ctx, moduledb.SQL(other.DB), "a")
		},
	} {
		require.ErrorContains(t, storage.Transact(ctx, h.SQL, fn), want)
	}
	require.ErrorContains(t, storagetest.AddNote(kept, h.SQL, "a"), "has ended")
	_, err := h.SQL.ExecContext(ctx, "BEGIN")
	require.ErrorContains(t, err, "BeginTx")
	require.ErrorContains(t, storage.InTx(ctx, h.SQL, nil), "not a transaction")

	tx := h.Begin(t, ctx)
	require.NoError(t, storagetest.AddNote(ctx, tx, "a"))
	require.ErrorContains(t, storage.InTx(ctx, tx, func(context.Context) error { return tx.Commit() }), "after storage.InTx has returned")
}

func sqlCancelled(t *testing.T, h storagetest.SQLFixture) {
	ctx, cancel := context.WithCancel(t.Context())
	tx := h.Begin(t, ctx)
	require.NoError(t, storagetest.AddNote(ctx, tx, "a"))
	cancel()
	require.Error(t, tx.Commit())
	require.ErrorIs(t, storagetest.AddNote(ctx, h.SQL, "b"), context.Canceled)
	require.NoError(t, storagetest.AddNote(t.Context(), h.SQL, "a"), "the row was rolled back")

	err := storage.Transact(t.Context(), h.SQL, func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return storagetest.AddNote(ctx, h.Begin(t, ctx), "c")
	})
	require.ErrorContains(t, err, "its context ended")
	require.Equal(t, []string{"a"}, h.Take(t))
}

// sqlLarge keeps more large results open than there are connections.
func sqlLarge(t *testing.T, h storagetest.SQLFixture) {
	var open []*sql.Rows
	for range 9 {
		rows, err := h.SQL.QueryContext(t.Context(), storagetest.Large, storagetest.Filler) //nolint:rowserrcheck // below
		require.NoError(t, err)
		defer rows.Close()
		open = append(open, rows)
	}
	for _, rows := range open {
		n := 0
		for rows.Next() {
			var i int
			var text string
			require.NoError(t, rows.Scan(&i, &text))
			n++
			require.True(t, i == n && text == storagetest.Filler)
		}
		require.NoError(t, rows.Err())
		require.Equal(t, 30, n)
	}
}

// sqlConcurrent adds to one row in all three ways at once. On a server Begin may lose a conflict, and must then say so.
func sqlConcurrent(t *testing.T, h storagetest.SQLFixture) {
	ctx := t.Context()
	require.NoError(t, storagetest.AddNote(ctx, h.SQL, "a"))
	grow := func(ctx context.Context, on sqlconn.DBTX) error {
		var body string
		if err := on.QueryRowContext(ctx, `SELECT body FROM notes WHERE id = 'a'`).Scan(&body); err != nil {
			return err
		}
		_, err := on.ExecContext(ctx, `UPDATE notes SET body = $1 WHERE id = 'a'`, body+"x")
		return err
	}
	begun := func(commit bool) error {
		tx, err := h.SQL.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if err := grow(ctx, tx); err != nil || !commit {
			return err
		}
		return tx.Commit()
	}
	retried := func(commit bool) error {
		for {
			if err := begun(commit); !h.Shared() || err == nil || status.From(err).Name() != "storage_busy" {
				return err
			}
		}
	}
	const rounds = 8
	errs := make([]error, 4*rounds)
	var wg sync.WaitGroup
	for i := range rounds {
		wg.Go(func() { _, errs[4*i] = h.SQL.ExecContext(ctx, `UPDATE notes SET body = body || 'x' WHERE id = 'a'`) })
		wg.Go(func() {
			errs[4*i+1] = storage.Transact(ctx, h.SQL, func(ctx context.Context) error { return grow(ctx, h.SQL) })
		})
		wg.Go(func() { errs[4*i+2] = retried(true) })
		wg.Go(func() { errs[4*i+3] = retried(false) })
	}
	wg.Wait()
	require.NoError(t, errors.Join(errs...))
	require.Len(t, h.All(t, ctx)["a"], 3*rounds)
	h.Take(t)
}

// TestSQLLimits has one write function at a time on the server too, so that a second one has to wait.
func TestSQLLimits(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		if p.Server != nil {
			p.Server.Writers = 1
		}
		h, ctx := storagetest.OpenSQLFixture(t, p), t.Context()
		setSQLLimits(h.DB, time.Millisecond, time.Hour)
		err := h.Write(ctx, func(context.Context, *storagetest.Notes) error {
			return storagetest.AddNote(ctx, h.SQL, "forgotten context")
		})
		require.Equal(t, status.Unavailable, status.CodeOf(err))
		require.ErrorContains(t, err, "give each statement the transaction's context")

		setSQLLimits(h.DB, time.Minute, 200*time.Millisecond)
		tx := h.Begin(t, ctx)
		_ = storagetest.AddNote(ctx, tx, "forgotten rollback") // on a slow machine the time is over already
		require.NoError(t, storagetest.AddNote(ctx, h.SQL, "next"))
		require.ErrorContains(t, storagetest.AddNote(ctx, tx, "late"), "without a statement")
		require.ErrorContains(t, tx.Commit(), "without a statement")
		require.Equal(t, []string{"next"}, h.Take(t))
	})
}

func TestSQLFromConstructorToRestart(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s, ctx := storagetest.NewStore(t, p), t.Context()
		h := storagetest.SQLFixture{Store: s, SQL: moduledb.SQL(s.DB)}
		require.Same(t, h.SQL, moduledb.SQL(s.DB))
		require.NoError(t, h.SQL.PingContext(ctx))
		insert, err := h.SQL.PrepareContext(ctx, `INSERT INTO notes (id, body) VALUES ($1, '')`)
		require.NoError(t, err)
		defer insert.Close()
		_, err = insert.ExecContext(ctx, "early")
		require.Equal(t, "storage_closed", status.From(err).Name())

		require.NoError(t, s.Open(ctx))
		setSQLLimits(h.DB, time.Hour, time.Hour)
		require.NoError(t, h.SQL.PingContext(ctx))
		_, err = insert.ExecContext(ctx, "kept")
		require.NoError(t, err)
		rows, err := h.SQL.QueryContext(ctx, storagetest.Large, storagetest.Filler)
		require.NoError(t, err)
		defer rows.Close()
		tx := h.Begin(t, ctx)
		require.NoError(t, storagetest.AddNote(ctx, tx, "open at the stop"))

		require.NoError(t, s.Close(ctx))
		require.Equal(t, "storage_closed", status.From(tx.Commit()).Name())
		for rows.Next() { // what was read ahead
		}
		require.Equal(t, "storage_closed", status.From(rows.Err()).Name(), "a result that was cut short says so")
		require.Error(t, h.SQL.PingContext(ctx))

		require.Equal(t, []string{"kept"}, storagetest.SQLFixture{SQL: moduledb.SQL(storagetest.OpenStore(t, p).DB)}.Take(t), "a handle that is made after Open")
	})
}

func TestUniqueKey(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		p.Migrations = fstest.MapFS{"00001_people.sql": storagetest.Migration(`
			CREATE TABLE People (id integer PRIMARY KEY, Email text UNIQUE, a text, "order" text, name text, CONSTRAINT pair UNIQUE (a, "order"));
			CREATE UNIQUE INDEX people_by_name ON people (lower(name));
			INSERT INTO people VALUES (1, 'x)=(y', 'a', 'b', 'Ada');`)}
		db, err := moduledb.New(p)
		require.NoError(t, err)
		require.NoError(t, db.Open(t.Context()))
		defer db.Close(t.Context())
		for values, want := range map[string]string{
			`1, NULL, NULL, NULL, NULL`:    "people(id)",
			`2, 'x)=(y', NULL, NULL, NULL`: "people(email)",
			`2, NULL, 'a', 'b', NULL`:      "people(a, order)",
			`2, NULL, NULL, NULL, 'ADA'`:   "people_by_name",
			`2, 3`:                         "",
		} {
			_, err := moduledb.SQL(db).ExecContext(t.Context(), `INSERT INTO people (id, email, a, "order", name) VALUES (`+values+`)`)
			require.Error(t, err)
			require.Equal(t, want, storage.UniqueKey(fmt.Errorf("wrapped: %w", err)), "%v", err)
		}
	})
}

// database/sql locks a statement's connection for RowsAffected and Stmt.Close. A write that waits for the transaction must not have that
// connection.
func TestSQLRowsAffectedBesideAWaitingWrite(t *testing.T) {
	t.Parallel()
	h := storagetest.OpenSQLFixture(t, storagetest.Params(t.TempDir()))
	waiting := make(chan error, 1)
	require.NoError(t, storage.Transact(t.Context(), h.SQL, func(ctx context.Context) error {
		result, err := h.SQL.ExecContext(ctx, storagetest.InsertNew, "inside")
		require.NoError(t, err)
		prepared, err := h.SQL.PrepareContext(ctx, storagetest.DeleteNote)
		require.NoError(t, err)
		defer prepared.Close()
		go func() { waiting <- storagetest.AddNote(t.Context(), h.SQL, "outside") }()
		h.AwaitQueued(t, 1)
		_, err = result.RowsAffected()
		return err
	}))
	require.NoError(t, <-waiting)
}

// setSQLLimits sets how long a write of the handle of db waits for its turn, and how long a transaction may be idle.
func setSQLLimits(db *moduledb.DB, turn, idle time.Duration) {
	h := moduledb.SQL(db).Driver().(*sqldriver.Handle)
	h.Timeouts.Wait = turn
	h.Timeouts.Idle = idle
}
