package enginetest_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
)

// countLayers returns how often the goroutine's calls have entered database/sql.
func countLayers() (layers int64) {
	callers := make([]uintptr, 256)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	wasInside := false
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		isInside := strings.HasPrefix(frame.Function, "database/sql.")
		if isInside && !wasInside {
			layers++
		}
		wasInside = isInside
	}
	return layers
}

// layerCounter is an argument that counts the layers above PostgreSQL's driver, which encodes it.
type layerCounter struct{ layers *int64 }

func (c layerCounter) Value() (driver.Value, error) {
	*c.layers = countLayers()
	return "a", nil
}

// layersSeenBySQLite is set by the SQL function count_layers.
var layersSeenBySQLite atomic.Int64

func init() {
	sqlite.MustRegisterScalarFunction("count_layers", 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		layersSeenBySQLite.Store(countLayers())
		return true, nil
	})
	sqlite.MustRegisterScalarFunction("panics", 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		panic("a fault of the module")
	})
}

func TestReadPassesDatabaseSQLOnce(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		h := storagetest.OpenSQLFixture(t, p)
		ctx := t.Context()
		require.NoError(t, storagetest.AddNote(ctx, h.SQL, "a"))
		query := `SELECT body FROM notes WHERE id = $1`
		if !h.Shared() {
			query += ` AND count_layers()`
		}
		var body string
		inTx := func(options *sql.TxOptions, id any) error {
			tx, err := h.SQL.BeginTx(ctx, options)
			require.NoError(t, err)
			defer tx.Rollback()
			return tx.QueryRowContext(ctx, query, id).Scan(&body)
		}
		for name, read := range map[string]func(id any) error{
			"QueryRow": func(id any) error { return h.SQL.QueryRowContext(ctx, query, id).Scan(&body) },
			"Exec": func(id any) error {
				_, err := h.SQL.ExecContext(ctx, query, id)
				return err
			},
			"Prepare": func(id any) error {
				stmt, err := h.SQL.PrepareContext(ctx, query)
				require.NoError(t, err)
				defer stmt.Close()
				return stmt.QueryRowContext(ctx, id).Scan(&body)
			},
			"Select": func(id any) error {
				_, err := storage.Select(ctx, h.SQL, func(body *string) []any { return []any{body} }, query, id)
				return err
			},
			"Conn": func(id any) error {
				conn, err := h.SQL.Conn(ctx)
				require.NoError(t, err)
				defer conn.Close()
				return conn.QueryRowContext(ctx, query, id).Scan(&body)
			},
			"a read-only transaction": func(id any) error { return inTx(&sql.TxOptions{ReadOnly: true}, id) },
			"Queries.Read": func(id any) error {
				return h.Read(ctx, func(ctx context.Context, q *storagetest.Notes) error {
					return q.DB.QueryRowContext(ctx, query, id).Scan(&body)
				})
			},
			"Queries.Read, prepared": func(id any) error {
				return h.Read(ctx, func(ctx context.Context, q *storagetest.Notes) error {
					stmt, err := q.DB.PrepareContext(ctx, query)
					require.NoError(t, err)
					defer stmt.Close()
					return stmt.QueryRowContext(ctx, id).Scan(&body)
				})
			},
			"Transact": func(id any) error {
				return storage.Transact(ctx, h.SQL, func(ctx context.Context) error { return h.SQL.QueryRowContext(ctx, query, id).Scan(&body) })
			},
		} {
			want := 1
			if name == "Transact" {
				want++ // sql.Conn.Raw, which is only the lock of the write connection
			}
			var layers int64
			require.NoError(t, read(layerCounter{&layers}), name)
			if !h.Shared() {
				layers = layersSeenBySQLite.Swap(0)
			}
			require.EqualValues(t, want, layers, name)
		}
	})
}

// sqliteReaders is how many read connections a module has on SQLite.
const sqliteReaders = 8

// TestReadersShareOneLimit occupies all of SQLite's read connections through Queries.Read. The *sql.DB must then wait.
func TestReadersShareOneLimit(t *testing.T) {
	t.Parallel()
	h := storagetest.OpenSQLFixture(t, storagetest.Params(t.TempDir()))
	require.NoError(t, h.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		var last *sql.Rows
		for range sqliteReaders {
			rows, err := q.DB.QueryContext(ctx, `SELECT 1`) //nolint:rowserrcheck // nothing is read
			require.NoError(t, err)
			defer rows.Close()
			last = rows
		}
		short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		var n int
		require.ErrorIs(t, h.SQL.QueryRowContext(short, `SELECT 1`).Scan(&n), context.DeadlineExceeded)
		require.NoError(t, last.Close())
		return h.SQL.QueryRowContext(ctx, `SELECT 1`).Scan(&n)
	}))
}

// TestDeadlineEndsEndlessRows needs the deadline after the first row, where SQLite's driver no longer watches it.
func TestDeadlineEndsEndlessRows(t *testing.T) {
	t.Parallel()
	h := storagetest.OpenSQLFixture(t, storagetest.Params(t.TempDir()))
	tx, err := h.SQL.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true}) // it reads a whole result at once
	require.NoError(t, err)
	defer tx.Rollback()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	var n int
	err = tx.QueryRowContext(ctx, `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n`).Scan(&n)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

type panickingArgument struct{}

func (panickingArgument) Value() (driver.Value, error) { panic("a fault of the module") }

// TestPanicsUseUpNoReadConnections is only for SQLite, because the driver for PostgreSQL turns such a panic into an error.
func TestPanicsUseUpNoReadConnections(t *testing.T) {
	t.Parallel()
	h := storagetest.OpenSQLFixture(t, storagetest.Params(t.TempDir()))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var n int
	for range sqliteReaders {
		require.Panics(t, func() { _ = h.SQL.QueryRowContext(ctx, `SELECT $1`, panickingArgument{}).Scan(&n) })
	}
	require.NoError(t, h.SQL.QueryRowContext(ctx, `SELECT $1`, 1).Scan(&n))
}

func TestWriterSurvivesPanicInSQLFunction(t *testing.T) {
	t.Parallel()
	h := storagetest.OpenSQLFixture(t, storagetest.Params(t.TempDir()))
	_, err := h.SQL.ExecContext(t.Context(), `INSERT INTO notes (id, body) VALUES ('a', panics())`)
	require.ErrorContains(t, err, "panic")
	require.NoError(t, storagetest.AddNote(t.Context(), h.SQL, "a"))
}

// TestColumnTypesMatchPlainSQLite compares the descriptions of columns, and the error for an unfit argument, with those of a plain sql.DB.
func TestColumnTypesMatchPlainSQLite(t *testing.T) {
	t.Parallel()
	h := storagetest.OpenSQLFixture(t, storagetest.Params(t.TempDir()))
	plain, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	defer plain.Close()
	plain.SetMaxOpenConns(1)
	describe := func(db *sql.DB) (descriptions []string) {
		storagetest.MustExec(t, t.Context(), db, `CREATE TABLE kinds (a integer, b text, c blob, d boolean, e datetime, f real);
			INSERT INTO kinds VALUES (1, 'x', x'00', 1, '2026-01-02 03:04:05', NULL), ('text', NULL, 1, NULL, NULL, 1.5)`)
		for _, query := range []string{`SELECT *, a + 1 FROM kinds`, `SELECT * FROM kinds WHERE false`} {
			rows, err := db.QueryContext(t.Context(), query)
			require.NoError(t, err)
			types, err := rows.ColumnTypes()
			require.NoError(t, err)
			for _, c := range types {
				descriptions = append(descriptions, fmt.Sprintln(c.Name(), c.DatabaseTypeName(), c.ScanType(),
					fmt.Sprint(c.Length()), fmt.Sprint(c.Nullable()), fmt.Sprint(c.DecimalSize())))
			}
			require.NoError(t, rows.Err())
			require.NoError(t, rows.Close())
		}
		for _, unfit := range []any{struct{}{}, sql.Named("a", struct{}{})} {
			descriptions = append(descriptions, db.QueryRowContext(t.Context(), `SELECT :a`, unfit).Err().Error())
		}
		return descriptions
	}
	require.Equal(t, describe(plain), describe(h.SQL))
}
