package systemtest

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestNodeThatStandsStill is neither taken for a node that answers nor for one that has ended.
func TestNodeThatStandsStill(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	require.NoError(t, node.Freeze())
	defer func() { node.Signal(syscall.SIGCONT) }()
	for _, verb := range []string{"describe", "health"} {
		var out lockedBuffer
		require.Equal(t, exit.Failed, cli.Run(t.Context(), []string{verb, "--config", "none", "--data-dir", dir}, program.Environment{Program: tested, Out: &out, Err: &out}))
		require.Contains(t, out.String(), "node n1 does not answer")
		require.Contains(t, out.String(), "is still there")
	}
}
