package pg_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// limitAllTimes sets each timeout that the server has for the current database.
const limitAllTimes = `DO $$ BEGIN EXECUTE (SELECT string_agg(format('ALTER DATABASE %I SET %s = %L', current_database(), name, '1h'), ';')
	FROM pg_settings WHERE name ~ '^(statement|transaction|idle_.*session)_timeout$'); END $$`

// requireNoTimeLimit is a statement that fails if one of those timeouts applies to it.
const requireNoTimeLimit = `SELECT string_agg(name, ' ')::int FROM pg_settings WHERE name ~ '^(statement|transaction|idle_.*session)_timeout$' AND setting <> '0';`

func TestMigrationsHaveNoTimeLimit(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, route := range []string{"direct", "pooler"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			address := postgrestest.Database(t)
			storagetest.AsAdmin(t, address, limitAllTimes, "SELECT 1")
			if route == "pooler" {
				address = postgrestest.Pooler(t, address, "transaction")
			}
			storagetest.OpenAndClose(t, serverRelease(t, storagetest.NodeAt(t, address), "0.2.0",
				"ALTER TABLE notes ADD COLUMN colour text;\n"+requireNoTimeLimit,
				"-- +goose NO TRANSACTION\n"+requireNoTimeLimit))
		})
	}
}

// A migration that exceeds its own limit would do so again, so the start fails instead of repeating it.
func TestMigrationThatExceedsItsOwnTimeLimit(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	const limit = `SELECT set_config(max(name), '10ms', true) FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout');`
	const failIfRepeated = "SELECT 1 / (2 - nextval('public.attempts'));"
	storagetest.AsAdmin(t, address, "CREATE SEQUENCE public.attempts", "SELECT 1")
	p := serverRelease(t, storagetest.NodeAt(t, address), "0.2.0", failIfRepeated+"\n"+limit+"\nSELECT pg_sleep(60);")
	require.ErrorContains(t, storagetest.NewStore(t, p).Open(t.Context()), "timeout")
}
