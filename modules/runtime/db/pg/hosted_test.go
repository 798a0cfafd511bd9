package pg_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/testkit/testenv"
)

// directAndPooled runs a test without and with PgBouncer. Its database is new, and admin is another client of it.
func directAndPooled(t *testing.T, test func(t *testing.T, address string, admin func(statement string))) {
	t.Helper()
	testenv.Slow(t)
	t.Parallel()
	for _, mode := range []string{"direct", "session", "transaction"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			address := postgrestest.Database(t)
			db, err := sql.Open("pgx", address)
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, db.Close()) })
			if mode != "direct" {
				address = postgrestest.Pooler(t, address, mode)
			}
			test(t, address, func(statement string) {
				_, err := db.ExecContext(t.Context(), statement)
				require.NoError(t, err)
			})
		})
	}
}

// TestExtensionsInPublic has a module use types, operators and functions of extensions by their plain names. Without its own operator,
// citext would be compared as text, with no error.
func TestExtensionsInPublic(t *testing.T) {
	directAndPooled(t, func(t *testing.T, address string, admin func(string)) {
		admin("CREATE EXTENSION citext; CREATE EXTENSION pg_trgm")
		p := storagetest.PostgresParams(t, address)
		p.Migrations = withMigration(`ALTER TABLE tags DROP CONSTRAINT tags_note_fkey; ALTER TABLE notes ALTER id TYPE citext;
			CREATE INDEX ON notes USING gin (body gin_trgm_ops);`)
		s := storagetest.OpenStore(t, p)
		require.NoError(t, s.Insert(t.Context(), "Ada", "analytical engine"))
		require.True(t, storage.IsUnique(s.Insert(t.Context(), "ADA", "")))
		find := func(ctx context.Context, q *storagetest.Notes) error {
			body, err := q.Body(ctx, "ada")
			if err != nil {
				return err
			}
			require.Equal(t, "analytical engine", body)
			return q.DB.QueryRowContext(ctx, "SELECT id FROM notes WHERE body % $1 ORDER BY similarity(body, $1)", "analitical engin").Scan(new(string))
		}
		require.NoError(t, s.Read(t.Context(), find))
		require.NoError(t, s.Write(t.Context(), find))
	})
}

// withMigration is the schema with a second migration for the server.
func withMigration(up string) fstest.MapFS {
	files := maps.Clone(storagetest.Schema)
	files["00002_more.sql"], files["postgres/00002_more.sql"] = storagetest.Migration("SELECT 1;"), storagetest.Migration(up)
	return files
}

func TestMigrationOutlastsTheRolesTimeout(t *testing.T) {
	testenv.Deep(t)
	directAndPooled(t, func(t *testing.T, address string, admin func(string)) {
		u, err := url.Parse(address)
		require.NoError(t, err)
		admin("ALTER ROLE CURRENT_USER IN DATABASE " + u.Path[1:] + " SET statement_timeout = '2s'")
		p := storagetest.PostgresParams(t, address)
		p.Migrations = withMigration("SELECT pg_sleep(3);")
		storagetest.OpenStore(t, p)
	})
}

// TestColumnChangesItsType changes a column's type under a running node, whose prepared statements return that column.
func TestColumnChangesItsType(t *testing.T) {
	directAndPooled(t, func(t *testing.T, address string, admin func(string)) {
		s := storagetest.OpenStore(t, storagetest.PostgresParams(t, address))
		list := func(ctx context.Context, q *storagetest.Notes) error {
			_, err := q.All(ctx)
			return err
		}
		for _, kind := range []string{"text", "varchar(10)", "varchar(20)"} {
			admin(`ALTER TABLE "order".notes ALTER body TYPE ` + kind)
			var clients sync.WaitGroup
			for i := range 8 { // on several connections
				clients.Go(func() {
					err := errors.Join(s.Read(t.Context(), list), s.Insert(t.Context(), fmt.Sprint(kind, i), "body"), s.Write(t.Context(), list))
					if err != nil {
						t.Error(err)
					}
				})
			}
			clients.Wait()
		}
		require.Len(t, s.All(t, t.Context()), 24)
	})
}
