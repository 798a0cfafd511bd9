package pg_test

import (
	"database/sql"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// holdTransaction runs a statement in a transaction that stays open until end is called, or the test ends.
func holdTransaction(t *testing.T, address, statement string) (end func()) {
	t.Helper()
	db := storagetest.ServerAt(t, address).Database.Open(postgres.SessionOptions{Schema: "order", Name: "report", Loose: true, Patient: true}, 1)
	var tx *sql.Tx
	end = func() {
		_ = tx.Rollback() // it may have ended
		require.NoError(t, db.Close())
	}
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	t.Cleanup(end)
	_, err = tx.ExecContext(t.Context(), statement)
	require.NoError(t, err)
	return end
}

func requireEventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	require.Eventually(t, holds, 30*time.Second, 5*time.Millisecond, what)
}

// withoutTransaction returns the parameters of a release whose second migration runs without a transaction.
func withoutTransaction(t *testing.T, p moduledb.Params, statements string) moduledb.Params {
	t.Helper()
	p = serverRelease(t, p, "0.2.0")
	p.Migrations.(fstest.MapFS)["00002_a.sql"] = &fstest.MapFile{Data: []byte("-- +goose NO TRANSACTION\n-- +goose Up\n" + statements)}
	return p
}

func TestMigrationBehindALongReader(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const colour = "ALTER TABLE notes ADD COLUMN colour text;\n"
	for name, next := range map[string]func(*testing.T, moduledb.Params) moduledb.Params{
		"transaction": func(t *testing.T, p moduledb.Params) moduledb.Params {
			t.Helper()
			return serverRelease(t, p, "0.2.0", colour)
		},
		"none": func(t *testing.T, p moduledb.Params) moduledb.Params {
			t.Helper()
			return withoutTransaction(t, p, colour+"CREATE INDEX CONCURRENTLY by_colour ON notes (colour);")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := postgrestest.Database(t)
			p := storagetest.PostgresParams(t, address)
			running := storagetest.OpenStore(t, p)
			end := holdTransaction(t, address, "LOCK TABLE notes IN ACCESS SHARE MODE")
			p = next(t, p)
			log := logOf(&p)
			_, opened := openInBackground(t, p)
			for i := 0; !strings.Contains(log.String(), "(report) on notes"); i++ {
				require.NoError(t, running.Insert(t.Context(), time.Duration(i).String(), ""))
				require.Empty(t, opened)
			}
			require.NoError(t, running.Insert(t.Context(), "last", ""))
			end()
			require.NoError(t, <-opened)
			require.Equal(t, "0", queryValue(t, p, "SELECT count(colour) FROM notes"))
		})
	}
}

// TestIndexThatWasInterrupted checks that an invalid index is built again, although IF NOT EXISTS would keep it.
func TestIndexThatWasInterrupted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Database(t))
	s := storagetest.OpenStore(t, p)
	require.NoError(t, s.Insert(t.Context(), "a", "same"))
	require.NoError(t, s.Insert(t.Context(), "b", "same"))
	next := withoutTransaction(t, p, "CREATE UNIQUE INDEX CONCURRENTLY IF NOT EXISTS by_body ON notes (body);")
	require.ErrorContains(t, storagetest.NewStore(t, next).Open(t.Context()), "by_body")
	queryValue(t, p, "DELETE FROM notes WHERE id = 'b' RETURNING id")
	storagetest.OpenAndClose(t, next)
	require.Equal(t, "true", queryValue(t, p, "SELECT indisvalid FROM pg_index WHERE indexrelid = 'by_body'::regclass"))
}

// TestMigrationThatLosesItsLock checks that such a migration commits nothing: a short one is rejected, and a long one is cancelled.
func TestMigrationThatLosesItsLock(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, late := range map[string]bool{"short": false, "long": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := storagetest.PostgresParams(t, postgrestest.Database(t))
			storagetest.OpenAndClose(t, p)
			open := func() { queryValue(t, p, "INSERT INTO notes VALUES ('gate', '') RETURNING id") }
			next := serverRelease(t, p, "0.2.0", `INSERT INTO notes VALUES ('migrated', '');
				DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM notes WHERE id = 'gate') LOOP PERFORM pg_sleep(0.01); END LOOP; END $$`)
			s, opened := openInBackground(t, next)
			const sleepers = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'"
			requireEventually(t, "the migration runs", func() bool { return queryValue(t, p, sleepers) == "1" })
			queryValue(t, p, "UPDATE goose_lock SET locked_by = 'another node' RETURNING 1")
			if !late {
				open()
			}
			requireEventually(t, "the node waits", func() bool { return len(opened) > 0 || strings.Contains(s.Progress(), "another node") })
			require.Equal(t, "0", queryValue(t, p, "SELECT count(*) FROM notes WHERE id = 'migrated'"))
			if late {
				open()
			}
			queryValue(t, p, "UPDATE goose_lock SET lease_expires_at = now() RETURNING 1")
			require.NoError(t, <-opened)
			require.Contains(t, s.All(t, t.Context()), "migrated")
		})
	}
}
