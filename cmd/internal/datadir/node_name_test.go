package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/configs/runtime/loader"
)

func TestDefaultNames(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for host, want := range map[string]string{
		"box": "box-order", "Ada-MacBook.local": "Ada-MacBook-order", "ip-10-0-1-5.ec2.internal": "ip-10-0-1-5-order",
		"web.2": "web-2-order", "10.0.1.5": "10-0-1-5-order", "box.1and1.example": "box-order",
	} {
		require.Equal(t, want, defaultNameForHost(dir, host, []string{"order"}))
	}
	pod := strings.Repeat("a", 46) + "-7d9f8b6c5d-"
	seen := make(map[string]string)
	for _, host := range []string{
		pod + "x2x7k", pod + "x2q9z", "b" + pod[1:] + "x2x7k", pod[:43] + "b" + pod[44:] + "x2x7k", "", "(none)", "-", "_a", "ä", "ö", "a b", "a-b", ".x",
	} {
		for _, some := range [][]string{nil, {"order"}, {"gateway", "registry"}, {strings.Repeat("m", 60), "a"}, {strings.Repeat("m", 60), "b"}} {
			c := loader.Default()
			c.Name = defaultNameForHost(dir, host, some) + "-100"
			require.NoError(t, c.Validate(), host)
			require.NotContains(t, seen, c.Name, host)
			seen[c.Name] = host
			if len(host) > hostTailLen {
				require.Contains(t, c.Name, host[len(host)-hostTailLen:])
			}
		}
	}
}

func TestNameOfAnEarlierReleaseStays(t *testing.T) {
	t.Parallel()
	dir, host := t.TempDir(), strings.Repeat("pod-", 15)+"abc"
	require.NoError(t, os.MkdirAll(filepath.Join(dir, admin.NodesDir, host[:59]), 0o700))
	require.Equal(t, host[:59], defaultNameForHost(dir, host, []string{"order"}))
}
