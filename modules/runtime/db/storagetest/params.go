package storagetest

import (
	"log/slog"
	"maps"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// Schema is the only migration of the module that the tests use.
var Schema = fstest.MapFS{"00001_notes.sql": Migration(`
	CREATE TABLE notes (id TEXT PRIMARY KEY, body TEXT NOT NULL) STRICT;
	CREATE TABLE tags (note TEXT NOT NULL REFERENCES notes (id) ON DELETE CASCADE, tag TEXT NOT NULL) STRICT;`),
	"postgres/00001_notes.sql": Migration(`
	CREATE TABLE notes (id text PRIMARY KEY, body text NOT NULL);
	CREATE TABLE tags (note text NOT NULL REFERENCES notes (id) ON DELETE CASCADE, tag text NOT NULL);`)}

func Migration(up string) *fstest.MapFile {
	return &fstest.MapFile{Data: []byte("-- +goose Up\n-- +goose StatementBegin\n" + up + "\n-- +goose StatementEnd\n")}
}

// AddMigration adds a migration for both engines to the files of [Params].
func AddMigration(p moduledb.Params, name, up string) {
	files := p.Migrations.(fstest.MapFS)
	files[name] = Migration(up)
	files["postgres/"+name] = files[name]
}

func Params(dir string) moduledb.Params {
	return moduledb.Params{
		Module: "order", Dir: dir, Node: "test-node", Migrations: maps.Clone(Schema), Log: slog.New(slog.DiscardHandler),
	}
}

// SharingParams is like [Params], for a module that declares modules.SharedCommits.
func SharingParams(dir string) moduledb.Params {
	p := Params(dir)
	p.SharedCommits = true
	return p
}

func ServerAt(t *testing.T, address string) *moduledb.Server {
	t.Helper()
	database, err := postgres.Parse(address)
	require.NoError(t, err)
	return &moduledb.Server{Database: database, Writers: 1}
}

// NodeAt returns the parameters of a new node, for a database that was not prepared.
func NodeAt(t *testing.T, address string) moduledb.Params {
	t.Helper()
	p := Params(t.TempDir())
	p.Server = ServerAt(t, address)
	return p
}

// AsAdmin runs statements, of which the last one has a value as its result.
func AsAdmin(t *testing.T, address string, statements ...string) (value string) {
	t.Helper()
	db := ServerAt(t, address).Database.Open(postgres.SessionOptions{Name: "test", Loose: true, Patient: true}, 1)
	defer func() { require.NoError(t, db.Close()) }()
	for _, statement := range statements[:len(statements)-1] {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err, statement)
	}
	require.NoError(t, db.QueryRowContext(t.Context(), statements[len(statements)-1]).Scan(&value))
	return value
}

// PostgresParams returns the parameters for a new database on PostgreSQL.
func PostgresParams(t testing.TB, url string) moduledb.Params {
	t.Helper()
	p := Params(t.TempDir())
	p.Migrations = maps.Clone(Schema)
	database, err := postgres.Parse(url)
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), database, database, []string{"order"})
	require.NoError(t, err)
	p.Server = &moduledb.Server{Database: database}
	return p
}

// OnBothEngines runs a test on SQLite and on PostgreSQL.
func OnBothEngines(t *testing.T, test func(*testing.T, moduledb.Params)) {
	t.Helper()
	t.Parallel()
	t.Run("file", func(t *testing.T) {
		t.Parallel()
		test(t, Params(t.TempDir()))
	})
	t.Run("server", func(t *testing.T) {
		testenv.Slow(t)
		t.Parallel()
		test(t, PostgresParams(t, postgrestest.Database(t)))
	})
}

// ReleaseParams returns the parameters of a binary with more migrations than the first one.
func ReleaseParams(p moduledb.Params, version string, more ...string) moduledb.Params {
	files := fstest.MapFS{"00001_notes.sql": Schema["00001_notes.sql"]}
	for i, body := range more {
		files[[...]string{"00002_a.sql", "00003_b.sql"}[i]] = Migration(body)
	}
	p.Migrations, p.Release = files, version
	return p
}

func OpenAndClose(t *testing.T, p moduledb.Params) {
	t.Helper()
	s := NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Close(t.Context()))
}
