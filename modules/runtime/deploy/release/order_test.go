package release_test

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/transport/contract"
)

func TestLateMigrationIsRefusedUntilAccepted(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		files := fstest.MapFS{}
		billWith := func(name, up string) modules.Module {
			files[name] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + up)}
			files["postgres/"+name] = files[name]
			return modules.New(contract.Contract{Module: "bill", Major: 1}, modules.Database(files))
		}
		require.Empty(t, s.deploy("1", billWith("9_ours.sql", "CREATE TABLE fees (cents bigint);")))
		require.Empty(t, s.deploy("2", billWith("4_empty.sql", "-- nothing to do\n")))

		merged := billWith("5_theirs.sql", "INSERT INTO fees VALUES (1);")
		require.Equal(t, "refused bill:5_theirs.sql", s.check("3", merged))
		require.Equal(t, "bill:5_theirs.sql", s.deploy("3", merged))
		s.accept = []string{"bill:5_theirs.sql"}
		require.Empty(t, s.deploy("3", merged))
		s.awaitRows(1, "fees")
		require.Empty(t, s.deploy("3", merged))
	})
}
