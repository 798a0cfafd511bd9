package pg_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
)

func TestReservedSchemaName(t *testing.T) {
	t.Parallel()
	_, err := moduledb.Server{}.Schema("pg_tools")
	require.ErrorContains(t, err, "PostgreSQL reserves")
	name, err := moduledb.Server{Prefix: "shop_"}.Schema("pg_tools")
	require.NoError(t, err)
	require.Equal(t, "shop_pg_tools", name)
}
