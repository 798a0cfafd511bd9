package pg_test

import (
	"context"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

const breaking = "-- +holon breaks older releases\n"

// serverRelease is like release, for a separate node on PostgreSQL.
func serverRelease(t *testing.T, p moduledb.Params, version string, more ...string) moduledb.Params {
	t.Helper()
	p = storagetest.ReleaseParams(p, version, more...)
	p.Migrations.(fstest.MapFS)["00001_notes.sql"] = storagetest.Schema["postgres/00001_notes.sql"]
	p.Dir, p.Node = t.TempDir(), "node-"+version
	return p
}

// queryValue runs a statement with one value as its result in the module's schema.
func queryValue(t *testing.T, p moduledb.Params, statement string) (value string) {
	t.Helper()
	db := p.Server.Database.Open(postgres.SessionOptions{Schema: p.Module, Name: "test", Loose: true}, 1)
	defer func() { require.NoError(t, db.Close()) }()
	require.NoError(t, db.QueryRowContext(t.Context(), statement).Scan(&value))
	return value
}

func TestOlderReleaseMustNotWriteToAServer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	url := postgrestest.Database(t)
	p := storagetest.PostgresParams(t, url)
	const colour = "ALTER TABLE notes ADD COLUMN colour text"
	first := serverRelease(t, p, "0.1.0")
	link, linked := postgrestest.StartLink(t, url, 0), first
	linked.Server = storagetest.ServerAt(t, link.Address)
	old := storagetest.OpenStore(t, linked)
	storagetest.OpenAndClose(t, serverRelease(t, p, "0.2.0", colour))
	require.NoError(t, old.Insert(t.Context(), "a", "1"), "what was only added stops no release")

	last := serverRelease(t, p, "0.3.0", colour, breaking+"UPDATE notes SET colour = 'red'")
	next, opened := storagetest.NewStore(t, last), make(chan error, 1)
	go func() { opened <- next.Open(t.Context()) }()
	require.Eventually(t, func() bool { return len(opened) > 0 || strings.Contains(next.Progress(), "node-0.1.0") }, time.Minute, time.Millisecond)
	require.Empty(t, opened, "the migration waits for the older node")
	require.NoError(t, old.Insert(t.Context(), "b", "2"))
	storagetest.OpenAndClose(t, first) // which may still be restarted

	// A node that is cut off counts until its lease runs out, and must then find out for itself.
	link.CutIf(func([]byte) bool { return true })
	link.Cut()
	require.Error(t, old.Insert(t.Context(), "lost", "0"))
	require.Empty(t, opened, "it has no connection, and still its lease")
	pg.AgeLease(old.DB)
	queryValue(t, p, `WITH aged AS (UPDATE holon_nodes SET until = now()) SELECT 1`)
	require.NoError(t, <-opened)
	link.CutIf(nil)
	require.Eventually(t, func() bool { return status.From(old.Insert(t.Context(), "c", "3")).Reason == "storage_newer" }, time.Minute, time.Millisecond)
	defer func() { require.NoError(t, next.Close(t.Context())) }()
	err := old.Insert(t.Context(), "c", "3")
	require.Equal(t, status.Unavailable, status.CodeOf(err), "%v", err)
	require.ErrorContains(t, old.Check(t.Context()), "release 0.3.0 changed")
	require.Equal(t, "a red, b red", queryValue(t, p, `SELECT string_agg(id || ' ' || coalesce(colour, 'none'), ', ' ORDER BY id) FROM notes`))

	var newer *migrate.NewerStoreError
	require.ErrorAs(t, storagetest.NewStore(t, first).Open(t.Context()), &newer)
	require.Equal(t, migrate.NewerStoreError{Module: "order", Path: p.Server.Database.Where(), Part: "order", Needs: 3, Knows: 1,
		Release: "0.3.0", This: "0.1.0"}, *newer)
	queryValue(t, p, `UPDATE holon_store SET module = 'order of release 0.3.0 or later' RETURNING module`) // as holon 0.6 does
	storagetest.OpenAndClose(t, last)                                                                      // beside a node of the same release

	// A release that ignored the line has run the migration.
	queryValue(t, p, `WITH gone AS (DELETE FROM holon_needs) UPDATE holon_store SET module = 'order' RETURNING module`)
	storagetest.OpenAndClose(t, last)
	require.ErrorAs(t, storagetest.NewStore(t, first).Open(t.Context()), &newer)
}

func TestBreakingMigrationThatFailsOnAServer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Database(t))
	require.ErrorContains(t, storagetest.NewStore(t, serverRelease(t, p, "0.2.0", breaking+"DROP TABLE nothing_like_this")).Open(t.Context()), "nothing_like_this")
	require.Equal(t, "order", queryValue(t, p, "SELECT module FROM holon_store"))
	storagetest.OpenAndClose(t, serverRelease(t, p, "0.1.0"))
}

// TestMigrationThatTheServerLacks checks that such a migration runs once it is added to the postgres folder, even after later ones.
func TestMigrationThatTheServerLacks(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		t.Helper()
		storagetest.AddMigration(p, "00003_size.sql", "ALTER TABLE notes ADD COLUMN size integer")
		storagetest.OpenAndClose(t, p)
		storagetest.AddMigration(p, "00002_colour.sql", "ALTER TABLE notes ADD COLUMN colour text")
		require.NoError(t, storagetest.OpenStore(t, p).Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			_, err := q.DB.ExecContext(ctx, "UPDATE notes SET colour = 'red', size = 1")
			return err
		}))
	})
}

// TestTextThatAServerCannotKeep checks that text which PostgreSQL cannot store is reported as the client's error.
func TestTextThatAServerCannotKeep(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.PostgresParams(t, postgrestest.Database(t)))
	for _, text := range []string{"a\x00b", "a\xffb"} {
		err := s.Insert(t.Context(), "a", text)
		require.Equal(t, status.Invalid, status.CodeOf(err), "%v", err)
		err = s.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error { _, err := q.Body(ctx, text); return err })
		require.Equal(t, status.Invalid, status.CodeOf(err), "%v", err)
	}
	err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		_, err := q.DB.ExecContext(ctx, `INSERT INTO notes VALUES ('a', $1::jsonb ->> 'text')`, `{"text": "\u0000"}`)
		return err
	})
	require.Equal(t, status.Invalid, status.CodeOf(err), "%v", err)
}
