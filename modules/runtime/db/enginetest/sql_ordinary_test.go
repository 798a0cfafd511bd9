package enginetest_test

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
	"sync/atomic"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
)

// TestOrdinarySQL checks patterns that are right on a plain driver, on each engine. The cases share a store.
func TestOrdinarySQL(t *testing.T) {
	t.Parallel()
	runCases := func(t *testing.T, p moduledb.Params, _ *sql.DB) {
		h := storagetest.OpenSQLFixture(t, p)
		for name, test := range map[string]func(*testing.T, storagetest.SQLFixture){
			"true counts": sqlTrueCounts, "import": sqlImport, "exactly one row": sqlExecOne, "own errors": sqlOwnErrors,
			"cancelling": sqlCancelling, "temporary tables": sqlTemporaryTables, "nested levels": sqlNestedLevels,
			"one-row adapter": sqlOneRow,
		} {
			t.Run(name, func(t *testing.T) {
				defer h.Take(t)
				test(t, h)
			})
		}
	}
	t.Run("file", func(t *testing.T) { runCases(t, storagetest.Params(t.TempDir()), nil) })
	storagetest.DirectAndBehindPooler(t, runCases)
}

func sqlTrueCounts(t *testing.T, h storagetest.SQLFixture) {
	storagetest.MustExec(t, t.Context(), h.SQL, `CREATE TABLE accounts (id integer PRIMARY KEY, bal integer, version integer);
		WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 250) INSERT INTO accounts SELECT i, 50, 2 FROM n`)
	// counts returns the counts that all runs of a function have seen.
	counts := func(text string, args ...int) (seen []int64) {
		require.NoError(t, h.Transact(t, func(ctx context.Context) error {
			for _, arg := range args {
				n, err := (&storagetest.Notes{DB: h.SQL}).Changed(ctx, text, arg)
				if err != nil {
					return err
				}
				seen = append(seen, n)
			}
			return nil
		}))
		return seen
	}
	storagetest.WithCallers(1, func(i int) {
		require.Equal(t, []int64{0}, counts(`UPDATE accounts SET bal = bal - 5000 WHERE id = $1 AND bal >= 5000`, i))
	})
	require.Equal(t, []int64{0}, counts(`UPDATE accounts SET version = version + 1 WHERE id = 1 AND version = $1`, 1))
	require.Equal(t, []int64{100, 100, 50}, counts(`DELETE FROM accounts WHERE id IN (SELECT id FROM accounts LIMIT $1)`, 100, 100, 100))
	require.Equal(t, []int64{1, 0, 1, 0, 0}, counts(`INSERT INTO accounts (id) VALUES ($1) ON CONFLICT DO NOTHING`, 1, 1, 2, 2, 1))
}

// sqlImport reads from a reader, so a second run would store nothing and succeed. Every other import has a duplicate.
func sqlImport(t *testing.T, h storagetest.SQLFixture) {
	storagetest.WithCallers(2, func(i int) {
		lines := bufio.NewScanner(strings.NewReader(fmt.Sprintf("%[1]d-0\n%[1]d-%d", i, i%2)))
		err := h.Transact(t, func(ctx context.Context) (err error) {
			for err == nil && lines.Scan() {
				if i < 16 {
					err = storagetest.AddNote(ctx, h.SQL, lines.Text())
				} else {
					err = h.ExecOne(ctx, `INSERT INTO notes VALUES ($1, '')`, lines.Text())
				}
			}
			return err
		})
		require.Equal(t, i%2 == 0, storage.IsUnique(err), "%v", err)
	})
	require.Len(t, h.Take(t), 32)
}

func sqlOneRow(t *testing.T, h storagetest.SQLFixture) {
	oneRow := storage.OneRow(h.SQL, storagetest.ErrRefused)
	result, err := oneRow.ExecContext(t.Context(), storagetest.InsertNew, "a")
	require.NoError(t, err)
	_, err = result.RowsAffected()
	require.ErrorIs(t, err, errors.ErrUnsupported)
	_, err = result.LastInsertId()
	require.ErrorIs(t, err, errors.ErrUnsupported)

	require.Equal(t, storagetest.ErrRefused, h.Transact(t, func(ctx context.Context) error {
		_, _ = oneRow.ExecContext(ctx, storagetest.InsertNew, "b")
		_, _ = oneRow.ExecContext(ctx, storagetest.InsertNew, "a")
		return nil
	}))
	var count int
	require.NoError(t, oneRow.QueryRowContext(t.Context(), `SELECT count(*) FROM notes`).Scan(&count))
	require.Equal(t, 1, count, "the refused statement has rolled back its transaction")
}

func sqlExecOne(t *testing.T, h storagetest.SQLFixture) {
	ctx := t.Context()
	require.NoError(t, errors.Join(h.ExecOne(ctx, storagetest.InsertNew, "a"), h.ExecOne(ctx, `INSERT INTO notes VALUES (?, '')`, "b")))
	require.Equal(t, storagetest.ErrRefused, h.ExecOne(ctx, `DELETE FROM notes`), "two rows")
	require.Equal(t, sql.ErrNoRows, storage.ExecOne(ctx, h.SQL, nil, storagetest.DeleteNote, "none"))
	for _, result := range []error{nil, storagetest.ErrOwn} {
		ignoring := func(ctx context.Context) error {
			_, _, _ = storagetest.AddNote(ctx, h.SQL, "before"), h.ExecOne(ctx, storagetest.InsertNew, "a"), h.ExecOne(ctx, storagetest.InsertNew, "after")
			return result
		}
		require.Equal(t, storagetest.ErrRefused, h.Transact(t, ignoring))
		require.NoError(t, h.Transact(t, func(ctx context.Context) error {
			require.Equal(t, storagetest.ErrRefused, storage.Transact(ctx, h.SQL, ignoring), "only the nested transaction fails")
			return h.ExecOne(ctx, `UPDATE notes SET body = '' WHERE id = 'a'`)
		}))
	}
	tx := h.Begin(t, ctx)
	require.Equal(t, storagetest.ErrRefused, storage.InTx(ctx, tx, func(ctx context.Context) error { return h.ExecOne(ctx, `DELETE FROM notes`) }))
	require.Equal(t, storagetest.ErrRefused, tx.Commit())
	require.Equal(t, []string{"a", "b"}, h.Take(t))
}

func sqlOwnErrors(t *testing.T, h storagetest.SQLFixture) {
	_, badURL := url.Parse(strings.Repeat(":", 2))
	truncated := json.NewDecoder(strings.NewReader("{")).Decode(new(any))
	ofAnotherPool := []error{&pgconn.PgError{Code: "40001"}, &pgconn.PgError{Code: "57P01"}, sql.ErrConnDone, driver.ErrBadConn}
	for _, own := range append(ofAnotherPool, badURL, truncated, &fs.PathError{Op: "write", Err: syscall.ENOSPC}) {
		runs := 0
		require.Equal(t, own, h.Transact(t, func(ctx context.Context) error { runs++; return cmp.Or(storagetest.AddNote(ctx, h.SQL, "a"), own) }))
		require.Equal(t, own, h.Read(t.Context(), func(context.Context, *storagetest.Notes) error { runs++; return own }))
		require.Equal(t, own, storage.ExecOne(t.Context(), h.SQL, own, storagetest.DeleteNote, "none"))
		require.Equal(t, 2, runs)
	}
	tx := h.Begin(t, t.Context())
	defer tx.Rollback()
	require.Equal(t, badURL, storage.InTx(t.Context(), tx, func(context.Context) error { return badURL }))
}

func sqlCancelling(t *testing.T, h storagetest.SQLFixture) {
	const endless = `WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i FROM n) INSERT INTO notes SELECT 'late', '' FROM n WHERE i = 0`
	soon, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, storagetest.TryAll(soon, h.SQL, endless), context.DeadlineExceeded)

	storagetest.WithCallers(4, func(i int) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := storage.Transact(ctx, h.SQL, func(ctx context.Context) error {
			if i%2 == 0 {
				defer cancel()
			}
			return storagetest.AddNote(ctx, h.SQL, fmt.Sprint(i))
		})
		require.ErrorIs(t, err, ctx.Err())
	})
	require.Len(t, h.Take(t), 32)

	// Deadlines end at all moments of a transaction. Each write is stored if and only if it has succeeded, and the others never fail.
	var stored atomic.Int32
	storagetest.WithCallers(8, func(i int) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*50*time.Microsecond+time.Duration(i%2)*time.Hour)
		defer cancel()
		err := storage.Transact(ctx, h.SQL, func(ctx context.Context) error {
			const slow = `WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 500) INSERT INTO notes SELECT $1, max(i) FROM n RETURNING id`
			return h.SQL.QueryRowContext(ctx, slow, fmt.Sprint(i)).Scan(new(string))
		})
		if err == nil {
			stored.Add(1)
		} else {
			require.ErrorIs(t, err, ctx.Err())
		}
	})
	require.Len(t, h.Take(t), int(stored.Load()))
}

func sqlTemporaryTables(t *testing.T, h storagetest.SQLFixture) {
	const create = `CREATE TEMPORARY TABLE IF NOT EXISTS notes (id text, body text)`
	storagetest.WithCallers(1, func(int) {
		require.NoError(t, h.Transact(t, func(ctx context.Context) error {
			storagetest.MustExec(t, ctx, h.SQL, create)
			require.NoError(t, storagetest.AddNote(ctx, h.SQL, "temporary"))
			require.Equal(t, "1", storagetest.ValueOf(t, ctx, h.SQL, `SELECT count(*) FROM notes`))
			return nil
		}))
	})
	require.Empty(t, h.Take(t), "the temporary table hides the real one, and only in its transaction")
	require.ErrorContains(t, storagetest.TryAll(t.Context(), h.SQL, create), "in one transaction")
	if !h.Shared() {
		conn, err := h.SQL.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		require.ErrorContains(t, storagetest.TryAll(t.Context(), conn, create+`; DELETE FROM notes`), "in one transaction")
	}
}

func sqlNestedLevels(t *testing.T, h storagetest.SQLFixture) {
	nested := func(outer, inner sql.IsolationLevel, text string) error {
		return storage.TransactAt(t.Context(), h.SQL, outer, func(ctx context.Context) error {
			return storage.TransactAt(ctx, h.SQL, inner, func(ctx context.Context) error { return storagetest.TryAll(ctx, h.SQL, text) })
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
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		p.Testing = true
		p.Migrations.(fstest.MapFS)["00002_ids.sql"] = storagetest.Migration(`CREATE TABLE ids (id integer PRIMARY KEY AUTOINCREMENT);`)
		p.Migrations.(fstest.MapFS)["postgres/00002_ids.sql"] = storagetest.Migration(`CREATE TABLE ids (id bigserial PRIMARY KEY);`)
		h := storagetest.OpenSQLFixture(t, p)
		const insert = `INSERT INTO ids DEFAULT VALUES RETURNING id`
		var ids []string
		for range 2 {
			require.NoError(t, h.Transact(t, func(ctx context.Context) error {
				ids = append(ids, storagetest.ValueOf(t, ctx, h.SQL, insert))
				return storagetest.TryAll(ctx, h.SQL, `DELETE FROM ids`)
			}))
		}
		require.Equal(t, []string{"1", "1", "2", "2"}, ids)
		storagetest.WithCallers(4, func(int) {
			require.NoError(t, h.Transact(t, func(ctx context.Context) error { return storagetest.TryAll(ctx, h.SQL, insert) }))
		})
		require.Equal(t, "64", storagetest.ValueOf(t, t.Context(), h.SQL, `SELECT count(*) FROM ids`))
	})
}

// On SQLite with shared commits, a write that fails its whole transaction does not fail the writes that were queued with it.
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
			p := storagetest.SharingParams(t.TempDir())
			storagetest.AddMigration(p, "00002_more.sql", c.schema)
			h := storagetest.OpenSQLFixture(t, p)
			bad := func(ctx context.Context, _ *storagetest.Notes) error { return storagetest.TryAll(ctx, h.SQL, c.write) }
			errs := h.WriteTogether(t, storagetest.Inserting("a", ""), bad, storagetest.Inserting("b", ""))
			require.Error(t, errs[1])
			require.NoError(t, errors.Join(errs[0], errs[2]))
			require.Equal(t, []string{"a", "b"}, h.Take(t))
		})
	}
}
