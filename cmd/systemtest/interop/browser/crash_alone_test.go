package browser

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestCrashOfTheOnlyNode checks that a node tells its own crash from an orderly stop, although no other node has seen either.
func TestCrashOfTheOnlyNode(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	startNode(t, dir, "a").Stop()
	n := startNode(t, dir, "a")
	require.NotContains(t, string(n.RunCommand("top", "--once")), "crash")
	n.Kill()
	require.Contains(t, string(startNode(t, dir, "a").RunCommand("top", "--once")), "node a started again after a crash")
}
