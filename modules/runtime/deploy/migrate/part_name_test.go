package migrate_test

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/testkit/testenv"
)

// TestModuleWithTheNameOfAPart uses modules called eventlog and schedule. Module and part must each keep their own requirements and
// versions.
func TestModuleWithTheNameOfAPart(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, p moduledb.Params) {
		t.Helper()
		use := func(part fstest.MapFS) error {
			s, err := openWith(t, p, p.Module, part)
			if err == nil {
				err = s.CheckSchema(t.Context())
			}
			require.NoError(t, s.Close(t.Context()))
			return err
		}
		storagetest.AddMigration(p, "00007_more.sql", "CREATE TABLE more (n INTEGER)") // more than the part has
		part := fstest.MapFS{"00001_pins.sql": storagetest.Migration("CREATE TABLE pins (n INTEGER)")}
		newer := fstest.MapFS{"00001_pins.sql": part["00001_pins.sql"], "00002_boards.sql": storagetest.Migration("CREATE TABLE boards (n INTEGER)")}
		for range 2 {
			require.NoError(t, use(newer))
		}
		require.ErrorAs(t, use(part), new(*migrate.LaterSchemaError))

		newer["00003_breaks.sql"] = storagetest.Migration("-- +holon breaks older releases\nDROP TABLE pins")
		require.NoError(t, use(newer))
		require.ErrorAs(t, use(part), new(*migrate.NewerStoreError))
	}
	t.Run("file", func(t *testing.T) { run(t, storagetest.Params(t.TempDir())) })
	t.Run("server", func(t *testing.T) {
		testenv.Slow(t)
		run(t, storagetest.NodeAt(t, postgrestest.Database(t)))
	})
}
