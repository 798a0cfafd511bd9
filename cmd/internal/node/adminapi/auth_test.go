package adminapi

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIsLoopbackHost(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]bool{
		"127.0.0.1:7948": true, "127.0.0.1": true, "localhost:7948": true, "LOCALHOST": true, "[::1]:7948": true, "[::1]": true,
		"127.1.2.3:1": true, "": false, "evil.com": false, "evil.com:7948": false, "127.0.0.1.evil.com": false,
		"localhost.evil.com": false, "10.0.0.1:7948": false, "0.0.0.0": false, "[::]:7948": false,
	} {
		require.Equal(t, want, isLoopbackHost(host), host)
	}
}
