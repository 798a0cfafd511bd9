package storagetest

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/storage"
	"holon/transport/runtime/testkit/testenv"
)

// DirectAndBehindPooler runs a test on PostgreSQL, and again behind PgBouncer in transaction mode. plain is a pool of pgx's own driver,
// which connects directly.
func DirectAndBehindPooler(t *testing.T, test func(t *testing.T, p moduledb.Params, plain *sql.DB)) {
	t.Helper()
	for _, name := range []string{"direct", "pooler"} {
		t.Run(name, func(t *testing.T) {
			testenv.Slow(t)
			t.Parallel()
			address := postgrestest.Database(t)
			plain, err := sql.Open("pgx", address+"?default_query_exec_mode=exec")
			require.NoError(t, err)
			defer func() { require.NoError(t, plain.Close()) }()
			if name == "pooler" {
				address = postgrestest.Pooler(t, address, "transaction", "server_round_robin = 1")
			}
			test(t, PostgresParams(t, address), plain)
		})
	}
}

// ValueOf returns the only value of a query as text.
func ValueOf(t *testing.T, ctx context.Context, on sqlconn.DBTX, query string, args ...any) string {
	t.Helper()
	var v sql.NullString
	require.NoError(t, on.QueryRowContext(ctx, query, args...).Scan(&v), query)
	return v.String
}

// TryAll runs statements until one fails.
func TryAll(ctx context.Context, on Execer, texts ...string) (err error) {
	for i := 0; err == nil && i < len(texts); i++ {
		_, err = on.ExecContext(ctx, texts[i])
	}
	return err
}

func (h SQLFixture) Transact(t *testing.T, fn func(ctx context.Context) error) error {
	return storage.Transact(t.Context(), h.SQL, fn)
}

// SQLFixture is a store with its handle.
type SQLFixture struct {
	Store
	SQL *sql.DB
}

func OpenSQLFixture(t testing.TB, p moduledb.Params) SQLFixture {
	t.Helper()
	s := NewStore(t, p)
	h := SQLFixture{s, moduledb.SQL(s.DB)}
	require.NoError(t, s.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, s.Close(context.WithoutCancel(t.Context()))) })
	return h
}

// Execer is a sql.DB or a sql.Tx.
type Execer interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}

func AddNote(ctx context.Context, on Execer, id string) error {
	_, err := on.ExecContext(ctx, `INSERT INTO notes (id, body) VALUES ($1, '')`, id)
	return err
}

func MustExec(t *testing.T, ctx context.Context, on Execer, text string) {
	t.Helper()
	_, err := on.ExecContext(ctx, text)
	require.NoError(t, err)
}

// Take returns the ids of the committed notes, and deletes the notes.
func (h SQLFixture) Take(t *testing.T) (ids []string) {
	t.Helper()
	rows, err := h.SQL.QueryContext(t.Context(), `DELETE FROM notes RETURNING id`)
	require.NoError(t, err)
	defer func() { require.NoError(t, rows.Close()) }()
	for rows.Next() {
		ids = append(ids, "")
		require.NoError(t, rows.Scan(&ids[len(ids)-1]))
	}
	require.NoError(t, rows.Err())
	slices.Sort(ids)
	return ids
}

func (h SQLFixture) Begin(t *testing.T, ctx context.Context) *sql.Tx {
	t.Helper()
	tx, err := h.SQL.BeginTx(ctx, nil)
	require.NoError(t, err)
	return tx
}

var ErrRefused = errors.New("refused")

// Large is a query with 30 rows of 100 kB.
const Large = `WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 30) SELECT i, CAST($1 AS text) FROM n`

var Filler = strings.Repeat("x", 100_000)
