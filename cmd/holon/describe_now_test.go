package main

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/command"
	"holon/cmd/internal/exit"
	"holon/cmd/internal/program"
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
		require.Equal(t, exit.Failed, command.Run(t.Context(), []string{verb, "--config", "none", "--data-dir", dir}, program.Environment{Program: tested, Out: &out, Err: &out}))
		require.Contains(t, out.String(), "node n1 does not answer")
		require.Contains(t, out.String(), "is still there")
	}
}
