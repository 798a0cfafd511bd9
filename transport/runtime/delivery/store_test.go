package delivery_test

import (
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/eventstest"
)

// module is a real database that holds only a module's events.
type module struct {
	*eventlog.Log
	model.LogPort
	model.AdminPort
	model.InboxPort
	model.TimerPort
	db      *moduledb.DB
	queries *moduledb.Queries[sqlconn.DBTX]
	dir     string
	// address is that of the database on PostgreSQL.
	address string
}

var nothing = fstest.MapFS{"00001_nothing.sql": {Data: []byte("-- +goose Up\nSELECT 1;\n")}}

func openModule(t testing.TB, dir, name string) *module {
	t.Helper()
	return openStore(t, moduledb.Params{Module: name, Dir: dir})
}

// openOnServer opens a module on PostgreSQL.
func openOnServer(t testing.TB, name string) *module {
	t.Helper()
	return openAt(t, name, postgrestest.Database(t))
}

func openAt(t testing.TB, name, address string) *module {
	t.Helper()
	return openAdopting(t, name, address, "")
}

// openAdopting is like openAt, for a module that adopts the tables of a schema.
func openAdopting(t testing.TB, name, address, schema string) *module {
	t.Helper()
	database, err := postgres.Parse(address)
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), database, database, []string{name})
	require.NoError(t, err)
	m := openStore(t, moduledb.Params{Module: name, Dir: t.TempDir(), Adopt: schema, Server: &moduledb.Server{Database: database}})
	m.address = address
	return m
}

func openStore(t testing.TB, p moduledb.Params) *module {
	t.Helper()
	p.Migrations, p.Log = nothing, slog.New(slog.DiscardHandler)
	db, err := moduledb.New(p)
	require.NoError(t, err)
	log := eventlog.New(db)
	ports := log.Ports()
	m := &module{Log: log, LogPort: ports.Log, AdminPort: ports.Admin, InboxPort: ports.Inbox, TimerPort: ports.Timers, db: db, dir: p.Dir}
	m.queries = moduledb.Bind(db, func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil })
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	return m
}

func (m *module) Update(ctx context.Context, fn func(context.Context) error) error {
	return m.queries.Write(ctx, func(ctx context.Context, _ sqlconn.DBTX) error { return fn(ctx) })
}

// exec runs a statement.
func (m *module) exec(t *testing.T, text string, args ...any) {
	t.Helper()
	require.NoError(t, m.queries.Write(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
		_, err := db.ExecContext(ctx, text, args...)
		return err
	}))
}

func (m *module) Close(t *testing.T) {
	require.NoError(t, m.db.Close(t.Context()))
}

// Image copies the database and its journal, which is what a killed process leaves.
func (m *module) Image(t *testing.T, dir string) {
	entries, err := os.ReadDir(m.dir)
	require.NoError(t, err)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), filepath.Base(m.db.Module())+".db") || strings.HasSuffix(e.Name(), "-shm") {
			continue
		}
		from, err := os.Open(filepath.Join(m.dir, e.Name()))
		require.NoError(t, err)
		to, err := os.Create(filepath.Join(dir, e.Name()))
		require.NoError(t, err)
		_, err = io.Copy(to, from)
		require.NoError(t, err)
		require.NoError(t, from.Close())
		require.NoError(t, to.Close())
	}
}

var _ eventstest.Store = (*module)(nil)
