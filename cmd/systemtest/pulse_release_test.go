//go:build linux

package systemtest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules/modulestest/testenv"
)

// TestPulseOfTheFirstRelease has a node that knows nothing of the pulse and the meter beside one that asks for both.
func TestPulseOfTheFirstRelease(t *testing.T) {
	testenv.LongProof(t)
	testenv.SkipIfRace(t)
	first, dir := buildRelease(t, "0.1"), t.TempDir()
	t.Parallel()
	node := start(t, dir, "-m", "gateway,registry")
	startBinary(t, first, dir, "--name", "old", "-m", "user", "--join", node.GossipAddr())
	now := node.awaits("the old node is not there", func(now admin.LiveMap) bool {
		return rowIn(now, "old").State == "ready" && rowIn(now, "old").NoDataReason != ""
	})
	require.Equal(t, "older release", rowIn(now, "old").NoDataReason)
	require.Empty(t, now.Problems)

	(&person{t: t, url: node.URL}).register("ada@example.com")
	now = node.awaits("calls to it are not seen", func(now admin.LiveMap) bool { return lineIn(now, "n1/gateway", "old/user").PerSecond > 0 })
	require.Equal(t, "remote", lineIn(now, "n1/gateway", "old/user").Place)

	var m admin.Meter
	node.Get("/meter?route=POST+/users", &m)
	require.Len(t, m.Routes, 1)
	require.Equal(t, []any{1, []string{"user"}}, []any{m.Routes[0].Calls.Max, m.Routes[0].UnreportedModules}, "it answers a measured call, without a report")
}
