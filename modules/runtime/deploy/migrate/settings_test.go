package migrate_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

func TestPragmaEndsWithItsMigration(t *testing.T) {
	t.Parallel()
	requireBooks(t, library(storagetest.Params(t.TempDir()), "ON DELETE CASCADE", noTransaction+"PRAGMA foreign_keys = ON;", rebuildAuthors), allBooks)
}

func TestModuleBeginsWithHolonsPragmas(t *testing.T) {
	t.Parallel()
	const settings = `SELECT concat_ws(' ', synchronous, fullfsync, journal_mode, ignore_check_constraints, (SELECT count(*) FROM temp.sqlite_schema))
		FROM pragma_synchronous, pragma_fullfsync, pragma_journal_mode, pragma_ignore_check_constraints`
	for _, migration := range []string{
		"PRAGMA synchronous = OFF;\nPRAGMA fullfsync = OFF;\nPRAGMA journal_mode = OFF;",
		"PRAGMA synchronous = OFF;\nPRAGMA journal_mode = DELETE;\nPRAGMA ignore_check_constraints = ON;\nVACUUM;",
		"CREATE TEMP TABLE books (id bigint);",
	} {
		got, err := queryOnWriter(t, library(storagetest.Params(t.TempDir()), "", noTransaction+migration), settings)
		require.NoError(t, err)
		require.Equal(t, "2 1 wal 0 0", got, migration)
	}
}

// TestSessionSettingEndsWithItsMigration also runs behind a pooler, where all migrations and the module share one session.
func TestSessionSettingEndsWithItsMigration(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const sets = "SET work_mem = '77MB';\nSET TIME ZONE 'Asia/Tokyo';\nCREATE TEMP TABLE scratch ();\nSET search_path TO public;\n"
	const settings = `concat_ws(' ', current_schema, current_setting('work_mem'), current_setting('TimeZone'), to_regclass('pg_temp.scratch'))`
	const note = "INSERT INTO seen SELECT " + settings + ";"
	for _, way := range []string{"direct", "pooler"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			address := postgrestest.Database(t)
			if way == "pooler" {
				address = postgrestest.Pooler(t, address, "transaction", "default_pool_size=1")
			}
			separator := map[bool]string{true: "&", false: "?"}[strings.Contains(address, "?")]
			p := library(storagetest.PostgresParams(t, address+separator+"timezone=Europe/Paris"), "", "CREATE TABLE seen (settings text);",
				sets, note, "SELECT pg_catalog.set_config('search_path', '', false);", note,
				noTransaction+sets, note, noTransaction+"BEGIN;\n"+sets+"COMMIT;", note, sets)
			got, err := queryOnWriter(t, p, "SELECT settings FROM seen UNION SELECT "+settings)
			require.NoError(t, err)
			require.Equal(t, "order 4MB Europe/Paris", got)
		})
	}
}

// TestTemporaryTableLastsItsMigrationBehindAPooler uses a migration without a transaction, whose statements commit one by one.
func TestTemporaryTableLastsItsMigrationBehindAPooler(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Pooler(t, postgrestest.Database(t), "session"))
	requireBooks(t, library(p, "", noTransaction+"CREATE TEMP TABLE old AS SELECT 1 AS id;\nDELETE FROM books WHERE id IN (TABLE old);"), "2:1 3:2")
}

func TestFailedCheckOutsideTheSchemaOnlyWarns(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	storagetest.AsAdmin(t, address, `DELETE FROM pg_operator WHERE oprname = '!~'`, `SELECT 1`) // only the check uses it
	p := library(storagetest.PostgresParams(t, address), "")
	log, text := storagetest.BufferLogger()
	p.Log = log
	requireBooks(t, p, allBooks)
	require.Contains(t, text.String(), "cannot check for tables outside")
}

func TestRehearsalGivesEachMigrationItsSchema(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := library(storagetest.PostgresParams(t, postgrestest.Database(t)), "", "SELECT set_config('search_path', '', false);", "DELETE FROM books;")
	db, err := moduledb.New(p)
	require.NoError(t, err)
	defer db.Close(t.Context())
	pool := p.Server.Database.Open(postgres.SessionOptions{Schema: "order"}, 1)
	defer pool.Close()
	tx, err := pool.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer tx.Rollback()
	require.NoError(t, db.Rehearse(t.Context(), tx))
}

func TestTablesOutsideTheSchemaAreNamed(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	storagetest.AsAdmin(t, address, `CREATE TABLE books ()`, `CREATE TABLE of_others ()`, `SELECT 1`)
	p := library(storagetest.PostgresParams(t, address), "", `CREATE UNLOGGED TABLE IF NOT EXISTS public."U" (); CREATE TABLE w (); ALTER TABLE w SET SCHEMA public;`,
		"SET search_path TO public;\nCREATE TABLE v ();")
	for range 2 {
		log, text := storagetest.BufferLogger()
		p.Log = log
		requireBooks(t, p, allBooks)
		require.Contains(t, text.String(), `tables="public.\"U\", public.v, public.w"`)
	}
}
