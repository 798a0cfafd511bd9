package pg_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/storage"
)

func TestReservedSchemaName(t *testing.T) {
	t.Parallel()
	_, err := storage.Server{}.Schema("pg_tools")
	require.ErrorContains(t, err, "PostgreSQL reserves")
	name, err := storage.Server{Prefix: "shop_"}.Schema("pg_tools")
	require.NoError(t, err)
	require.Equal(t, "shop_pg_tools", name)
}
