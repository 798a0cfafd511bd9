package ports

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPortsOfSeedsAreLeftOut(t *testing.T) {
	t.Parallel()
	for seed, want := range map[string]bool{
		"127.0.0.1:7946": true, "127.0.0.1": true, "localhost:7946": true, "localhost": true, "[::1]:7946": true, "::1": true,
		"127.0.0.1:7956": false, "10.255.255.1:7946": false, "seed.example:7946": false,
	} {
		require.Equal(t, want, isSeedPort([]string{seed}, "127.0.0.1", "7946"), seed)
	}
}
