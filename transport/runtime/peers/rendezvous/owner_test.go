package rendezvous_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/rendezvous"
)

// TestShares checks that the nodes get about equal shares, that all compute the same owners, and that only a lost node's share moves.
func TestShares(t *testing.T) {
	nodes := []string{"a", "b", "c"}
	parts := make(map[string]int)
	for i := range 3000 {
		service, id := fmt.Sprint("s", i/3), fmt.Sprint(i%3)
		owner := rendezvous.Owner(service, id, nodes)
		parts[owner]++
		require.Equal(t, owner, rendezvous.Owner(service, id, []string{"c", "b", "a"}))
		if owner != "b" {
			require.Equal(t, owner, rendezvous.Owner(service, id, []string{"a", "c"}))
		}
	}
	for _, n := range nodes {
		require.InDelta(t, 1000, parts[n], 150)
	}
	require.Empty(t, rendezvous.Owner("shop", "1", nil))
}
