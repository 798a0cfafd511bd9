package storage_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/storage"
	"holon/transport/status"
)

// sqlFixture is a store with its handle.
type sqlFixture struct {
	store
	sql *sql.DB
}

func openSQLFixture(t testing.TB, p storage.Params) sqlFixture {
	t.Helper()
	s := newStore(t, p)
	h := sqlFixture{s, storage.SQL(s.DB)}
	require.NoError(t, s.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, s.Close(context.WithoutCancel(t.Context()))) })
	return h
}

// execer is a sql.DB or a sql.Tx.
type execer interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}

func add(ctx context.Context, on execer, id string) error {
	_, err := on.ExecContext(ctx, `INSERT INTO notes (id, body) VALUES ($1, '')`, id)
	return err
}

func run(t *testing.T, ctx context.Context, on execer, text string) {
	t.Helper()
	_, err := on.ExecContext(ctx, text)
	require.NoError(t, err)
}

// take returns the ids of the committed notes, and deletes the notes.
func (h sqlFixture) take(t *testing.T) (ids []string) {
	t.Helper()
	rows, err := h.sql.QueryContext(t.Context(), `DELETE FROM notes RETURNING id`)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		ids = append(ids, "")
		require.NoError(t, rows.Scan(&ids[len(ids)-1]))
	}
	require.NoError(t, rows.Err())
	slices.Sort(ids)
	return ids
}

func (h sqlFixture) begin(t *testing.T, ctx context.Context) *sql.Tx {
	t.Helper()
	tx, err := h.sql.BeginTx(ctx, nil)
	require.NoError(t, err)
	return tx
}

var errRefused = errors.New("refused")

// TestSQL runs its cases one after the other on one store, and each leaves it empty. Write functions run twice in the file.
func TestSQL(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p storage.Params) {
		if p.Twice = true; p.Server != nil {
			p.Server.Database = p.Server.Database.WithConnections(4) // the least that a node takes by itself
		}
		h := openSQLFixture(t, p)
		for name, test := range map[string]func(*testing.T, sqlFixture){
			"statements by themselves": sqlAlone, "joins a write": sqlJoins, "savepoints": sqlSavepoints, "begin": sqlBegin,
			"read-only": sqlReadOnly, "misuse": sqlMisuse, "cancelled": sqlCancelled, "large results": sqlLarge, "concurrent": sqlConcurrent,
			"conflicts": sqlConflicts, "replayed arguments": sqlReplayedArguments,
		} {
			t.Run(name, func(t *testing.T) {
				test(t, h)
				require.Empty(t, h.take(t))
			})
		}
	})
}

func sqlAlone(t *testing.T, h sqlFixture) {
	ctx := t.Context()
	var id string
	require.NoError(t, h.sql.QueryRowContext(ctx, `INSERT INTO notes (id, body) VALUES (?, ?) RETURNING id`, "a", "why?").Scan(&id))
	require.Equal(t, "a", id)
	res, err := h.sql.ExecContext(ctx, `INSERT INTO notes (body, id) VALUES ($2, $1), ($2, 'c')`, "b", "text")
	require.NoError(t, err)
	last, err := res.LastInsertId()
	if h.Shared() {
		require.ErrorContains(t, err, "RETURNING")
	} else {
		require.EqualValues(t, 3, last)
	}
	update, err := h.sql.PrepareContext(ctx, `UPDATE notes SET body = body WHERE body = $1`)
	require.NoError(t, err)
	defer update.Close()
	for body, want := range map[string]int64{"none": 0, "why?": 1, "text": 2} {
		res, err := update.ExecContext(ctx, body)
		require.NoError(t, err)
		changed, err := res.RowsAffected()
		require.NoError(t, err)
		require.Equal(t, want, changed)
	}
	require.Equal(t, "notes(id)", storage.UniqueKey(add(ctx, h.sql, "a")))
	require.ErrorIs(t, h.sql.QueryRowContext(ctx, `SELECT id FROM notes WHERE id = 'none'`).Scan(&id), sql.ErrNoRows)

	rows, err := h.sql.QueryContext(ctx, `SELECT id, body AS words FROM notes`)
	require.NoError(t, err)
	defer rows.Close()
	types, err := rows.ColumnTypes()
	require.NoError(t, err)
	require.Equal(t, []string{"words", "TEXT", "string"}, []string{types[1].Name(), types[1].DatabaseTypeName(), types[1].ScanType().String()})
	require.NoError(t, rows.Err())

	if h.Shared() {
		run(t, ctx, h.sql, `CREATE SEQUENCE tickets`)
		require.NoError(t, h.sql.QueryRowContext(ctx, `SELECT nextval('tickets')`).Scan(&last), "a SELECT that writes")
		require.EqualValues(t, 1, last)
		var has bool
		require.NoError(t, h.sql.QueryRowContext(ctx, `SELECT '{"a": 1}'::jsonb ? $1`, "a").Scan(&has))
		require.True(t, has)
	}
	require.Equal(t, []string{"a", "b", "c"}, h.take(t))
}

func sqlJoins(t *testing.T, h sqlFixture) {
	for _, verdict := range []error{errRefused, nil} {
		err := h.Write(t.Context(), func(ctx context.Context, q *notes) error {
			if err := errors.Join(q.Insert(ctx, "a", ""), add(ctx, h.sql, "b")); err != nil {
				return err
			}
			rows, err := h.sql.QueryContext(ctx, `SELECT id FROM notes`) // rows that stay open hold nothing
			for err == nil && rows.Next() {
				var id string
				if err = rows.Scan(&id); err == nil {
					err = add(ctx, h.sql, id+id)
				}
			}
			return errors.Join(err, rows.Err(), verdict)
		})
		require.ErrorIs(t, err, verdict)
	}
	require.Equal(t, []string{"a", "aa", "b", "bb"}, h.take(t))

	err := storage.Transact(t.Context(), h.sql, func(ctx context.Context) error {
		_ = add(ctx, h.sql, "a")
		panic("a bug")
	})
	require.ErrorContains(t, err, "a bug")
}

func sqlSavepoints(t *testing.T, h sqlFixture) {
	var told, tallied []string
	tally := storage.NewTally(func() *[]string { return new([]string) }, func(ctx context.Context, ids *[]string) error {
		return storage.AfterCommit(ctx, func() { tallied = append(tallied, *ids...) })
	})
	note := func(ctx context.Context, on execer, id string) error {
		ids, err := tally.Within(ctx)
		if err != nil {
			return err
		}
		*ids = append(*ids, id)
		return errors.Join(add(ctx, on, id), storage.AfterCommit(ctx, func() { told = append(told, id) }))
	}
	require.NoError(t, storage.Transact(t.Context(), h.sql, func(ctx context.Context) error {
		require.NoError(t, note(ctx, h.sql, "a"))
		tx := h.begin(t, ctx)
		require.NoError(t, errors.Join(note(ctx, tx, "rolled back"), tx.Rollback()))

		tx = h.begin(t, ctx)
		require.NoError(t, note(ctx, tx, "b"))
		run(t, ctx, tx, `SAVEPOINT member`) // the writer has one of this name
		require.NoError(t, note(ctx, tx, "rolled back to a name"))
		run(t, ctx, tx, `rollback to savepoint "MEMBER";`)
		require.NoError(t, tx.Commit())

		err := storage.Transact(ctx, h.sql, func(ctx context.Context) error {
			require.NoError(t, note(ctx, h.sql, "before an error"))
			return add(ctx, h.sql, "a")
		})
		require.True(t, storage.IsUnique(err), "%v", err)
		return storage.Transact(ctx, h.sql, func(ctx context.Context) error { return note(ctx, h.sql, "c") })
	}))
	for _, got := range [][]string{h.take(t), told, tallied} {
		require.Equal(t, []string{"a", "b", "c"}, got)
	}
}

func sqlBegin(t *testing.T, h sqlFixture) {
	ctx := t.Context()
	var told []string
	for id, end := range map[string]func(*sql.Tx) error{"kept": (*sql.Tx).Commit, "dropped": (*sql.Tx).Rollback} {
		tx := h.begin(t, ctx)
		require.NoError(t, add(ctx, tx, id))
		require.NoError(t, storage.InTx(ctx, tx, func(ctx context.Context) error {
			return errors.Join(add(ctx, h.sql, id+" too"), storage.AfterCommit(ctx, func() { told = append(told, id) }))
		}))
		var inside, outside int
		const count = `SELECT count(*) FROM notes WHERE id LIKE $1`
		require.NoError(t, tx.QueryRowContext(ctx, count, id+"%").Scan(&inside))
		require.NoError(t, h.sql.QueryRowContext(ctx, count, id+"%").Scan(&outside))
		require.Equal(t, []int{2, 0}, []int{inside, outside})
		require.NoError(t, end(tx))
	}
	require.Equal(t, []string{"kept"}, told)
	require.Equal(t, []string{"kept", "kept too"}, h.take(t))
}

func sqlReadOnly(t *testing.T, h sqlFixture) {
	ctx := t.Context()
	tx, err := h.sql.BeginTx(ctx, &sql.TxOptions{ReadOnly: true, Isolation: sql.LevelRepeatableRead})
	require.NoError(t, err)
	for _, id := range []string{"a", "b"} {
		var n int
		require.NoError(t, tx.QueryRowContext(ctx, `SELECT count(*) FROM notes`).Scan(&n))
		require.Zero(t, n, "it sees one moment")
		require.NoError(t, add(ctx, h.sql, id), "and keeps no writer waiting")
	}
	require.ErrorContains(t, add(ctx, tx, "c"), "read-only")
	require.ErrorContains(t, storage.InTx(ctx, tx, nil), "read-only")
	require.Equal(t, h.Shared(), tx.Commit() != nil, "on PostgreSQL a failed statement ends its transaction")
	require.Equal(t, []string{"a", "b"}, h.take(t))
}

func sqlMisuse(t *testing.T, h sqlFixture) {
	ctx := t.Context()
	var kept context.Context
	for want, fn := range map[string]func(ctx context.Context) error{
		"neither committed nor rolled back": func(ctx context.Context) error {
			tx := h.begin(t, context.WithoutCancel(ctx))
			t.Cleanup(func() { require.ErrorContains(t, tx.Rollback(), "has ended") })
			return add(ctx, tx, "a")
		},
		"reverse order": func(ctx context.Context) error {
			first, second := h.begin(t, ctx), h.begin(t, ctx)
			_, _, _ = add(ctx, second, "a"), first.Commit(), second.Rollback()
			return nil
		},
		"bypass": func(ctx context.Context) error {
			kept = ctx
			require.NoError(t, add(ctx, h.sql, "a"))
			_, err := h.sql.ExecContext(ctx, "COMMIT")
			return err
		},
		`no savepoint "member"`: func(ctx context.Context) error {
			_, err := h.sql.ExecContext(ctx, "RELEASE member")
			return err
		},
		"in a transaction of order": func(ctx context.Context) error {
			p := params(t.TempDir())
			p.Module = "other"
			other := newStore(t, p)
			defer other.Close(ctx)
			return add(ctx, storage.SQL(other.DB), "a")
		},
	} {
		require.ErrorContains(t, storage.Transact(ctx, h.sql, fn), want)
	}
	require.ErrorContains(t, add(kept, h.sql, "a"), "has ended")
	_, err := h.sql.ExecContext(ctx, "BEGIN")
	require.ErrorContains(t, err, "BeginTx")
	require.ErrorContains(t, storage.InTx(ctx, h.sql, nil), "not a transaction")

	tx := h.begin(t, ctx)
	require.NoError(t, add(ctx, tx, "a"))
	require.ErrorContains(t, storage.InTx(ctx, tx, func(context.Context) error { return tx.Commit() }), "after storage.InTx has returned")
}

func sqlCancelled(t *testing.T, h sqlFixture) {
	ctx, cancel := context.WithCancel(t.Context())
	tx := h.begin(t, ctx)
	require.NoError(t, add(ctx, tx, "a"))
	cancel()
	require.Error(t, tx.Commit())
	require.ErrorIs(t, add(ctx, h.sql, "b"), context.Canceled)
	require.NoError(t, add(t.Context(), h.sql, "a"), "the row was rolled back")

	err := storage.Transact(t.Context(), h.sql, func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return add(ctx, h.begin(t, ctx), "c")
	})
	require.ErrorContains(t, err, "its context ended")
	require.Equal(t, []string{"a"}, h.take(t))
}

// large is a query with 30 rows of 100 kB.
const large = `WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 30) SELECT i, CAST($1 AS text) FROM n`

var filler = strings.Repeat("x", 100_000)

// sqlLarge keeps more large results open than there are connections.
func sqlLarge(t *testing.T, h sqlFixture) {
	var open []*sql.Rows
	for range 9 {
		rows, err := h.sql.QueryContext(t.Context(), large, filler) //nolint:rowserrcheck // below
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
			require.True(t, i == n && text == filler)
		}
		require.NoError(t, rows.Err())
		require.Equal(t, 30, n)
	}
}

// sqlConcurrent adds to one row in all three ways at once. On a server Begin may lose a conflict, and must then say so.
func sqlConcurrent(t *testing.T, h sqlFixture) {
	ctx := t.Context()
	require.NoError(t, add(ctx, h.sql, "a"))
	grow := func(ctx context.Context, on storage.DBTX) error {
		var body string
		if err := on.QueryRowContext(ctx, `SELECT body FROM notes WHERE id = 'a'`).Scan(&body); err != nil {
			return err
		}
		_, err := on.ExecContext(ctx, `UPDATE notes SET body = $1 WHERE id = 'a'`, body+"x")
		return err
	}
	begun := func(commit bool) error {
		tx, err := h.sql.BeginTx(ctx, nil)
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
		wg.Go(func() { _, errs[4*i] = h.sql.ExecContext(ctx, `UPDATE notes SET body = body || 'x' WHERE id = 'a'`) })
		wg.Go(func() {
			errs[4*i+1] = storage.Transact(ctx, h.sql, func(ctx context.Context) error { return grow(ctx, h.sql) })
		})
		wg.Go(func() { errs[4*i+2] = retried(true) })
		wg.Go(func() { errs[4*i+3] = retried(false) })
	}
	wg.Wait()
	require.NoError(t, errors.Join(errs...))
	require.Len(t, h.all(t, ctx)["a"], 3*rounds)
	h.take(t)
}

// sqlConflicts has another transaction change a row that a transaction of Begin changes later.
func sqlConflicts(t *testing.T, h sqlFixture) {
	if !h.Shared() {
		t.Skip("a file has one writer")
	}
	ctx := t.Context()
	const readA, readB = `SELECT body FROM notes WHERE id = 'a'`, `SELECT body FROM notes WHERE id = 'b'`
	for _, c := range []struct {
		what, reads string
		joins, kept bool
	}{
		{what: "what it has seen is still true", reads: readB, kept: true},
		{what: "it has seen the old row", reads: readA},
		{what: "it may have announced an event", reads: readB, joins: true},
	} {
		run(t, ctx, h.sql, `INSERT INTO notes VALUES ('a', ''), ('b', '')`)
		tx, id := h.begin(t, ctx), "c"
		_, err := tx.ExecContext(ctx, `INSERT INTO notes VALUES ($1, $2)`, &id, sql.NullString{String: "new", Valid: true})
		require.NoError(t, err)
		require.NoError(t, tx.QueryRowContext(ctx, c.reads).Scan(&id)) // which changes the argument above
		if c.joins {
			require.NoError(t, storage.InTx(ctx, tx, func(context.Context) error { return nil }))
		}
		run(t, ctx, h.sql, `UPDATE notes SET body = 'theirs' WHERE id = 'a'`)
		_, err = tx.ExecContext(ctx, `UPDATE notes SET body = body || ', mine' WHERE id = 'a'`)
		want := map[string]string{"a": "theirs, mine", "b": "", "c": "new"}
		if c.kept {
			require.NoError(t, errors.Join(err, tx.Commit()), c.what)
		} else {
			require.Equal(t, "storage_busy", status.From(err).Name(), c.what)
			require.Equal(t, "storage_busy", status.From(tx.Commit()).Name(), c.what)
			want = map[string]string{"a": "theirs", "b": ""}
		}
		require.Equal(t, want, h.all(t, ctx), c.what)
		h.take(t)
	}
}

// TestSQLLimits has one write function at a time on the server too, so that a second one has to wait.
func TestSQLLimits(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p storage.Params) {
		if p.Server != nil {
			p.Server.Writers = 1
		}
		h, ctx := openSQLFixture(t, p), t.Context()
		storage.SetSQLLimits(h.DB, time.Millisecond, time.Hour)
		err := h.Write(ctx, func(context.Context, *notes) error { return add(ctx, h.sql, "forgotten context") })
		require.Equal(t, status.Unavailable, status.CodeOf(err))
		require.ErrorContains(t, err, "give each statement the transaction's context")

		storage.SetSQLLimits(h.DB, time.Minute, 200*time.Millisecond)
		tx := h.begin(t, ctx)
		_ = add(ctx, tx, "forgotten rollback") // on a slow machine the time is over already
		require.NoError(t, add(ctx, h.sql, "next"))
		require.ErrorContains(t, add(ctx, tx, "late"), "without a statement")
		require.ErrorContains(t, tx.Commit(), "without a statement")
		require.Equal(t, []string{"next"}, h.take(t))
	})
}

func TestSQLFromConstructorToRestart(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p storage.Params) {
		s, ctx := newStore(t, p), t.Context()
		h := sqlFixture{s, storage.SQL(s.DB)}
		require.Same(t, h.sql, storage.SQL(s.DB))
		require.NoError(t, h.sql.PingContext(ctx))
		insert, err := h.sql.PrepareContext(ctx, `INSERT INTO notes (id, body) VALUES ($1, '')`)
		require.NoError(t, err)
		defer insert.Close()
		_, err = insert.ExecContext(ctx, "early")
		require.Equal(t, "storage_closed", status.From(err).Name())

		require.NoError(t, s.Open(ctx))
		storage.SetSQLLimits(h.DB, time.Hour, time.Hour)
		require.NoError(t, h.sql.PingContext(ctx))
		_, err = insert.ExecContext(ctx, "kept")
		require.NoError(t, err)
		rows, err := h.sql.QueryContext(ctx, large, filler)
		require.NoError(t, err)
		defer rows.Close()
		tx := h.begin(t, ctx)
		require.NoError(t, add(ctx, tx, "open at the stop"))

		require.NoError(t, s.Close(ctx))
		require.Equal(t, "storage_closed", status.From(tx.Commit()).Name())
		for rows.Next() { // what was read ahead
		}
		require.Equal(t, "storage_closed", status.From(rows.Err()).Name(), "a result that was cut short says so")
		require.Error(t, h.sql.PingContext(ctx))

		require.Equal(t, []string{"kept"}, sqlFixture{sql: storage.SQL(openStore(t, p).DB)}.take(t), "a handle that is made after Open")
	})
}

func TestUniqueKey(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p storage.Params) {
		p.Migrations = fstest.MapFS{"00001_people.sql": migration(`
			CREATE TABLE People (id integer PRIMARY KEY, Email text UNIQUE, a text, "order" text, name text, CONSTRAINT pair UNIQUE (a, "order"));
			CREATE UNIQUE INDEX people_by_name ON people (lower(name));
			INSERT INTO people VALUES (1, 'x)=(y', 'a', 'b', 'Ada');`)}
		db, err := storage.New(p)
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
			_, err := storage.SQL(db).ExecContext(t.Context(), `INSERT INTO people (id, email, a, "order", name) VALUES (`+values+`)`)
			require.Error(t, err)
			require.Equal(t, want, storage.UniqueKey(fmt.Errorf("wrapped: %w", err)), "%v", err)
		}
	})
}

// shout is written as JSON in upper case, but only through a pointer.
type shout int

func (*shout) MarshalJSON() ([]byte, error) { return []byte(`"HEY"`), nil }

func sqlReplayedArguments(t *testing.T, h sqlFixture) {
	if !h.Shared() {
		t.Skip("a file has one writer")
	}
	ctx := t.Context()
	require.NoError(t, add(ctx, h.sql, "a"))
	tx := h.begin(t, ctx)
	_, err := tx.ExecContext(ctx, `INSERT INTO notes VALUES ('b', $1::jsonb::text)`, new(shout))
	require.NoError(t, err)
	run(t, ctx, h.sql, `UPDATE notes SET body = 'theirs' WHERE id = 'a'`)
	run(t, ctx, tx, `DELETE FROM notes WHERE id = 'a'`)
	require.NoError(t, tx.Commit())
	require.Equal(t, map[string]string{"b": `"HEY"`}, h.all(t, ctx))
	h.take(t)
}

// database/sql locks a statement's connection for RowsAffected and Stmt.Close. A write that waits for the transaction must not have that
// connection.
func TestSQLRowsAffectedBesideAWaitingWrite(t *testing.T) {
	t.Parallel()
	h := openSQLFixture(t, params(t.TempDir()))
	waiting := make(chan error, 1)
	require.NoError(t, storage.Transact(t.Context(), h.sql, func(ctx context.Context) error {
		result, err := h.sql.ExecContext(ctx, insertNew, "inside")
		require.NoError(t, err)
		prepared, err := h.sql.PrepareContext(ctx, deleteNote)
		require.NoError(t, err)
		defer prepared.Close()
		go func() { waiting <- add(t.Context(), h.sql, "outside") }()
		h.awaitQueued(t, 1)
		_, err = result.RowsAffected()
		return err
	}))
	require.NoError(t, <-waiting)
}
