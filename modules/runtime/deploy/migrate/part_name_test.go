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

// TestModuleWithTheNameOfAPart uses modules called eventlog and schedule. Module and part must each keep their own digests, requirements
// and versions.
func TestModuleWithTheNameOfAPart(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, p moduledb.Params) {
		t.Helper()
		use := func(part fstest.MapFS) (string, error) {
			log, text := storagetest.BufferLogger()
			p.Log = log
			s, err := openWith(t, p, p.Module, part)
			if err == nil {
				err = s.CheckSchema(t.Context())
			}
			require.NoError(t, s.Close(t.Context()))
			return text.String(), err
		}
		for _, name := range []string{"00007_more.sql", "postgres/00007_more.sql"} { // more than the part has
			p.Migrations.(fstest.MapFS)[name] = storagetest.Migration("CREATE TABLE more (n INTEGER)")
		}
		part := fstest.MapFS{"00001_pins.sql": storagetest.Migration("CREATE TABLE pins (n INTEGER)")}
		newer := fstest.MapFS{"00001_pins.sql": part["00001_pins.sql"], "00002_boards.sql": storagetest.Migration("CREATE TABLE boards (n INTEGER)")}
		for range 2 {
			log, err := use(newer)
			require.NoError(t, err)
			require.NotContains(t, log, "was changed")
		}
		_, err := use(part)
		require.ErrorAs(t, err, new(*migrate.LaterSchemaError))

		newer["00003_breaks.sql"] = storagetest.Migration("-- +holon breaks older releases\nDROP TABLE pins")
		_, err = use(newer)
		require.NoError(t, err)
		_, err = use(part)
		require.ErrorAs(t, err, new(*migrate.NewerStoreError))
	}
	t.Run("file", func(t *testing.T) { run(t, storagetest.Params(t.TempDir())) })
	t.Run("server", func(t *testing.T) {
		testenv.Slow(t)
		run(t, storagetest.NodeAt(t, postgrestest.Database(t)))
	})
}
