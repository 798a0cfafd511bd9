package storage_test

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
	"holon/modules/storage/postgres/postgrestest"
)

// directAndBehindPooler runs a test on PostgreSQL, and again behind PgBouncer in transaction mode. plain is a pool of pgx's own driver,
// which connects directly.
func directAndBehindPooler(t *testing.T, test func(t *testing.T, p storage.Params, plain *sql.DB)) {
	t.Helper()
	for _, name := range []string{"direct", "pooler"} {
		t.Run(name, func(t *testing.T) {
			testenv.Slow(t)
			t.Parallel()
			address := postgrestest.Database(t)
			plain, err := sql.Open("pgx", address+"?default_query_exec_mode=exec")
			require.NoError(t, err)
			defer plain.Close()
			if name == "pooler" {
				address = postgrestest.Pooler(t, address, "transaction", "server_round_robin = 1")
			}
			test(t, postgresParams(t, address), plain)
		})
	}
}

// value returns the only value of a query as text.
func value(t *testing.T, ctx context.Context, on storage.DBTX, query string, args ...any) string {
	t.Helper()
	var v sql.NullString
	require.NoError(t, on.QueryRowContext(ctx, query, args...).Scan(&v), query)
	return v.String
}

// tryAll runs statements until one fails.
func tryAll(ctx context.Context, on execer, texts ...string) (err error) {
	for i := 0; err == nil && i < len(texts); i++ {
		_, err = on.ExecContext(ctx, texts[i])
	}
	return err
}

func (h sqlFixture) transact(t *testing.T, fn func(ctx context.Context) error) error {
	return storage.Transact(t.Context(), h.sql, fn)
}

// withCallers runs call on 16 goroutines, rounds times on each, with a different number each time.
func withCallers(rounds int, call func(i int)) {
	var all sync.WaitGroup
	for caller := range 16 {
		all.Go(func() {
			for round := range rounds {
				call(caller*rounds + round)
			}
		})
	}
	all.Wait()
}

// TestOrdinarySQL checks patterns that are right on a plain driver, on each engine. The cases share a store.
func TestOrdinarySQL(t *testing.T) {
	t.Parallel()
	runCases := func(t *testing.T, p storage.Params, _ *sql.DB) {
		h := openSQLFixture(t, p)
		for name, test := range map[string]func(*testing.T, sqlFixture){
			"true counts": sqlTrueCounts, "import": sqlImport, "exactly one row": sqlExecOne, "own errors": sqlOwnErrors,
			"cancelling": sqlCancelling, "temporary tables": sqlTemporaryTables, "nested levels": sqlNestedLevels,
			"one-row adapter": sqlOneRow,
		} {
			t.Run(name, func(t *testing.T) {
				defer h.take(t)
				test(t, h)
			})
		}
	}
	t.Run("file", func(t *testing.T) { runCases(t, params(t.TempDir()), nil) })
	directAndBehindPooler(t, runCases)
}

func sqlTrueCounts(t *testing.T, h sqlFixture) {
	run(t, t.Context(), h.sql, `CREATE TABLE accounts (id integer PRIMARY KEY, bal integer, version integer);
		WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 250) INSERT INTO accounts SELECT i, 50, 2 FROM n`)
	// counts returns the counts that all runs of a function have seen.
	counts := func(text string, args ...int) (seen []int64) {
		require.NoError(t, h.transact(t, func(ctx context.Context) error {
			for _, arg := range args {
				n, err := (&notes{db: h.sql}).changed(ctx, text, arg)
				if err != nil {
					return err
				}
				seen = append(seen, n)
			}
			return nil
		}))
		return seen
	}
	withCallers(1, func(i int) {
		require.Equal(t, []int64{0}, counts(`UPDATE accounts SET bal = bal - 5000 WHERE id = $1 AND bal >= 5000`, i))
	})
	require.Equal(t, []int64{0}, counts(`UPDATE accounts SET version = version + 1 WHERE id = 1 AND version = $1`, 1))
	require.Equal(t, []int64{100, 100, 50}, counts(`DELETE FROM accounts WHERE id IN (SELECT id FROM accounts LIMIT $1)`, 100, 100, 100))
	require.Equal(t, []int64{1, 0, 1, 0, 0}, counts(`INSERT INTO accounts (id) VALUES ($1) ON CONFLICT DO NOTHING`, 1, 1, 2, 2, 1))
}

// sqlImport reads from a reader, so a second run would store nothing and succeed. Every other import has a duplicate.
func sqlImport(t *testing.T, h sqlFixture) {
	withCallers(2, func(i int) {
		lines := bufio.NewScanner(strings.NewReader(fmt.Sprintf("%[1]d-0\n%[1]d-%d", i, i%2)))
		err := h.transact(t, func(ctx context.Context) (err error) {
			for err == nil && lines.Scan() {
				if i < 16 {
					err = add(ctx, h.sql, lines.Text())
				} else {
					err = h.execOne(ctx, `INSERT INTO notes VALUES ($1, '')`, lines.Text())
				}
			}
			return err
		})
		require.Equal(t, i%2 == 0, storage.IsUnique(err), "%v", err)
	})
	require.Len(t, h.take(t), 32)
}

func sqlOneRow(t *testing.T, h sqlFixture) {
	oneRow := storage.OneRow(h.sql, errRefused)
	result, err := oneRow.ExecContext(t.Context(), insertNew, "a")
	require.NoError(t, err)
	_, err = result.RowsAffected()
	require.ErrorIs(t, err, errors.ErrUnsupported)
	_, err = result.LastInsertId()
	require.ErrorIs(t, err, errors.ErrUnsupported)

	require.Equal(t, errRefused, h.transact(t, func(ctx context.Context) error {
		_, _ = oneRow.ExecContext(ctx, insertNew, "b")
		_, _ = oneRow.ExecContext(ctx, insertNew, "a")
		return nil
	}))
	var count int
	require.NoError(t, oneRow.QueryRowContext(t.Context(), `SELECT count(*) FROM notes`).Scan(&count))
	require.Equal(t, 1, count, "the refused statement has rolled back its transaction")
}

func sqlExecOne(t *testing.T, h sqlFixture) {
	ctx := t.Context()
	require.NoError(t, errors.Join(h.execOne(ctx, insertNew, "a"), h.execOne(ctx, `INSERT INTO notes VALUES (?, '')`, "b")))
	require.Equal(t, errRefused, h.execOne(ctx, `DELETE FROM notes`), "two rows")
	require.Equal(t, sql.ErrNoRows, storage.ExecOne(ctx, h.sql, nil, deleteNote, "none"))
	for _, result := range []error{nil, errOwn} {
		ignoring := func(ctx context.Context) error {
			_, _, _ = add(ctx, h.sql, "before"), h.execOne(ctx, insertNew, "a"), h.execOne(ctx, insertNew, "after")
			return result
		}
		require.Equal(t, errRefused, h.transact(t, ignoring))
		require.NoError(t, h.transact(t, func(ctx context.Context) error {
			require.Equal(t, errRefused, storage.Transact(ctx, h.sql, ignoring), "only the nested transaction fails")
			return h.execOne(ctx, `UPDATE notes SET body = '' WHERE id = 'a'`)
		}))
	}
	tx := h.begin(t, ctx)
	require.Equal(t, errRefused, storage.InTx(ctx, tx, func(ctx context.Context) error { return h.execOne(ctx, `DELETE FROM notes`) }))
	require.Equal(t, errRefused, tx.Commit())
	require.Equal(t, []string{"a", "b"}, h.take(t))
}

func sqlOwnErrors(t *testing.T, h sqlFixture) {
	_, badURL := url.Parse(strings.Repeat(":", 2))
	truncated := json.NewDecoder(strings.NewReader("{")).Decode(new(any))
	ofAnotherPool := []error{&pgconn.PgError{Code: "40001"}, &pgconn.PgError{Code: "57P01"}, sql.ErrConnDone, driver.ErrBadConn}
	for _, own := range append(ofAnotherPool, badURL, truncated, &fs.PathError{Op: "write", Err: syscall.ENOSPC}) {
		runs := 0
		require.Equal(t, own, h.transact(t, func(ctx context.Context) error { runs++; return cmp.Or(add(ctx, h.sql, "a"), own) }))
		require.Equal(t, own, h.Read(t.Context(), func(context.Context, *notes) error { runs++; return own }))
		require.Equal(t, own, storage.ExecOne(t.Context(), h.sql, own, deleteNote, "none"))
		require.Equal(t, 2, runs)
	}
	tx := h.begin(t, t.Context())
	defer tx.Rollback()
	require.Equal(t, badURL, storage.InTx(t.Context(), tx, func(context.Context) error { return badURL }))
}

func sqlCancelling(t *testing.T, h sqlFixture) {
	const endless = `WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i FROM n) INSERT INTO notes SELECT 'late', '' FROM n WHERE i = 0`
	soon, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, tryAll(soon, h.sql, endless), context.DeadlineExceeded)

	withCallers(4, func(i int) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := storage.Transact(ctx, h.sql, func(ctx context.Context) error {
			if i%2 == 0 {
				defer cancel()
			}
			return add(ctx, h.sql, fmt.Sprint(i))
		})
		require.ErrorIs(t, err, ctx.Err())
	})
	require.Len(t, h.take(t), 32)

	// Deadlines end at all moments of a transaction. Each write is stored if and only if it has succeeded, and the others never fail.
	var stored atomic.Int32
	withCallers(8, func(i int) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*50*time.Microsecond+time.Duration(i%2)*time.Hour)
		defer cancel()
		err := storage.Transact(ctx, h.sql, func(ctx context.Context) error {
			const slow = `WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 500) INSERT INTO notes SELECT $1, max(i) FROM n RETURNING id`
			return h.sql.QueryRowContext(ctx, slow, fmt.Sprint(i)).Scan(new(string))
		})
		if err == nil {
			stored.Add(1)
		} else {
			require.ErrorIs(t, err, ctx.Err())
		}
	})
	require.Len(t, h.take(t), int(stored.Load()))
}

func sqlTemporaryTables(t *testing.T, h sqlFixture) {
	const create = `CREATE TEMPORARY TABLE IF NOT EXISTS notes (id text, body text)`
	withCallers(1, func(int) {
		require.NoError(t, h.transact(t, func(ctx context.Context) error {
			run(t, ctx, h.sql, create)
			require.NoError(t, add(ctx, h.sql, "temporary"))
			require.Equal(t, "1", value(t, ctx, h.sql, `SELECT count(*) FROM notes`))
			return nil
		}))
	})
	require.Empty(t, h.take(t), "the temporary table hides the real one, and only in its transaction")
	require.ErrorContains(t, tryAll(t.Context(), h.sql, create), "in one transaction")
	if !h.Shared() {
		conn, err := h.sql.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		require.ErrorContains(t, tryAll(t.Context(), conn, create+`; DELETE FROM notes`), "in one transaction")
	}
}

func sqlNestedLevels(t *testing.T, h sqlFixture) {
	nested := func(outer, inner sql.IsolationLevel, text string) error {
		return storage.TransactAt(t.Context(), h.sql, outer, func(ctx context.Context) error {
			return storage.TransactAt(ctx, h.sql, inner, func(ctx context.Context) error { return tryAll(ctx, h.sql, text) })
		})
	}
	require.NoError(t, nested(sql.LevelReadCommitted, sql.LevelDefault, `DELETE FROM notes`))
	require.NoError(t, nested(sql.LevelDefault, sql.LevelReadCommitted, `DELETE FROM notes`))
	require.ErrorContains(t, nested(sql.LevelDefault, sql.LevelReadCommitted, `SELECT id FROM notes FOR UPDATE`), "level of the outer one")
	require.ErrorContains(t, nested(sql.LevelReadCommitted, sql.LevelSerializable, `DELETE FROM notes`), "level of the outer one")
	require.ErrorContains(t, nested(sql.LevelWriteCommitted, sql.LevelDefault, `DELETE FROM notes`), "unsupported")
}

// In a test, a function runs twice, and its rows get the IDs of a single run.
func TestTransactRunsTwice(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p storage.Params) {
		p.Testing = true
		p.Migrations.(fstest.MapFS)["00002_ids.sql"] = migration(`CREATE TABLE ids (id integer PRIMARY KEY AUTOINCREMENT);`)
		p.Migrations.(fstest.MapFS)["postgres/00002_ids.sql"] = migration(`CREATE TABLE ids (id bigserial PRIMARY KEY);`)
		h := openSQLFixture(t, p)
		const insert = `INSERT INTO ids DEFAULT VALUES RETURNING id`
		var ids []string
		for range 2 {
			require.NoError(t, h.transact(t, func(ctx context.Context) error {
				ids = append(ids, value(t, ctx, h.sql, insert))
				return tryAll(ctx, h.sql, `DELETE FROM ids`)
			}))
		}
		require.Equal(t, []string{"1", "1", "2", "2"}, ids)
		withCallers(4, func(int) {
			require.NoError(t, h.transact(t, func(ctx context.Context) error { return tryAll(ctx, h.sql, insert) }))
		})
		require.Equal(t, "64", value(t, t.Context(), h.sql, `SELECT count(*) FROM ids`))
	})
}

// On SQLite, a write that fails its whole transaction does not fail the writes that were queued with it.
func TestBadWriteSparesItsNeighbours(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ schema, write string }{
		"deferred key": {`CREATE TABLE links (note text REFERENCES notes DEFERRABLE INITIALLY DEFERRED);`, `INSERT INTO links VALUES ('b')`},
		"trigger":      {`CREATE TRIGGER no BEFORE INSERT ON tags BEGIN SELECT RAISE(ROLLBACK, 'no'); END;`, `INSERT INTO tags VALUES ('a', '')`},
		"statement":    {`SELECT 1;`, `INSERT OR ROLLBACK INTO notes VALUES ('a', '')`},
		"deferring":    {`SELECT 1;`, `PRAGMA defer_foreign_keys = ON; INSERT INTO tags VALUES ('b', '')`},
		"setting":      {`SELECT 1;`, `PRAGMA query_only = ON; DELETE FROM notes`},
	} {
		t.Run(name, func(t *testing.T) {
			p := params(t.TempDir())
			p.Migrations.(fstest.MapFS)["00002_more.sql"] = migration(c.schema)
			h := openSQLFixture(t, p)
			bad := func(ctx context.Context, _ *notes) error { return tryAll(ctx, h.sql, c.write) }
			errs := h.writeTogether(t, inserting("a", ""), bad, inserting("b", ""))
			require.Error(t, errs[1])
			require.NoError(t, errors.Join(errs[0], errs[2]))
			require.Equal(t, []string{"a", "b"}, h.take(t))
		})
	}
}
