package pg_test

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestMigrationLeavesOtherTablesAlone checks that a migration does not touch other applications' tables, although their schema is in its
// search path.
func TestMigrationLeavesOtherTablesAlone(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	storagetest.AsAdmin(t, address, `CREATE TABLE users (id int)`, `CREATE TABLE "Old" ()`, `CREATE INDEX by_id ON users (id)`, `CREATE EXTENSION citext`, `SELECT 1`)
	p, files := storagetest.NodeAt(t, address), maps.Clone(storagetest.Schema)
	files["postgres/00002_users.sql"] = storagetest.Migration(`DROP TABLE IF EXISTS none, Users; CREATE TABLE users ();`)
	files["postgres/00003_old.sql"] = storagetest.Migration(`DROP TABLE IF EXISTS "Old";`)
	files["postgres/00004_index.sql"] = storagetest.Migration(`DROP INDEX CONCURRENTLY IF EXISTS by_id;`)
	files["postgres/00004_index.sql"].Data = append([]byte("-- +goose NO TRANSACTION\n"), files["postgres/00004_index.sql"].Data...)
	files["postgres/00005_email.sql"] = storagetest.Migration(`ALTER TABLE IF EXISTS users ADD email citext;`)
	p.Migrations = files
	storagetest.OpenStore(t, p)
	require.Equal(t, "3", storagetest.AsAdmin(t, address, `SELECT count(*)::text FROM pg_class WHERE relnamespace = 'public'::regnamespace`))
}
