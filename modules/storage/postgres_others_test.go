package storage_test

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// TestMigrationLeavesOtherTablesAlone checks that a migration does not touch other applications' tables, although their schema is in its
// search path.
func TestMigrationLeavesOtherTablesAlone(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	asAdmin(t, address, `CREATE TABLE users (id int)`, `CREATE TABLE "Old" ()`, `CREATE INDEX by_id ON users (id)`, `CREATE EXTENSION citext`, `SELECT 1`)
	p, files := nodeAt(t, address), maps.Clone(schema)
	files["postgres/00002_users.sql"] = migration(`DROP TABLE IF EXISTS none, Users; CREATE TABLE users ();`)
	files["postgres/00003_old.sql"] = migration(`DROP TABLE IF EXISTS "Old";`)
	files["postgres/00004_index.sql"] = migration(`DROP INDEX CONCURRENTLY IF EXISTS by_id;`)
	files["postgres/00004_index.sql"].Data = append([]byte("-- +goose NO TRANSACTION\n"), files["postgres/00004_index.sql"].Data...)
	files["postgres/00005_email.sql"] = migration(`ALTER TABLE IF EXISTS users ADD email citext;`)
	p.Migrations = files
	openStore(t, p)
	require.Equal(t, "3", asAdmin(t, address, `SELECT count(*)::text FROM pg_class WHERE relnamespace = 'public'::regnamespace`))
}
