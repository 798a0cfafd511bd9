package backups

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/exit"
	"holon/modules/storage"
	"holon/modules/storage/postgres"
)

// TestAdviceNamesTheServer by an address that can be typed.
func TestAdviceNamesTheServer(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"db:5432/shop", "[::1]:5432/shop", "/run/db:5432/shop", "@db:5432/a/b@c"} {
		var advice *exit.Error
		require.ErrorAs(t, AdviseRestore(&storage.LostStoreError{Server: where}, "data", nil), &advice)
		database, err := postgres.Parse(strings.Trim(strings.Fields(advice.Next)[3], "'"))
		require.NoError(t, err, advice.Next)
		require.Equal(t, where, database.Where())
	}
}
