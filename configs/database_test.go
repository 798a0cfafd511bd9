package configs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/configs"
)

func TestDatabaseSettings(t *testing.T) {
	t.Parallel()
	for prefix, valid := range map[string]bool{
		"": true, "shop_": true, strings.Repeat("a", 24): true,
		strings.Repeat("a", 25): false, "Shop_": false, "1_": false, "my-shop": false, "pg_": false,
	} {
		c := configs.Default()
		c.DatabasePrefix = prefix
		require.Equal(t, valid, c.Validate() == nil, prefix)
	}
	for limit, valid := range map[time.Duration]bool{0: false, time.Second: true, time.Hour: true, 2 * time.Hour: false} {
		c := configs.Default()
		c.DatabaseTimeout = limit
		require.Equal(t, valid, c.Validate() == nil, limit)
	}
	for n, valid := range map[int]bool{-1: false, 0: true, 1: false, 2: true} {
		c := configs.Default()
		c.DatabaseConnections = n
		require.Equal(t, valid, c.Validate() == nil, n)
	}
}
