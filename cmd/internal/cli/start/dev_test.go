package start

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/dev"
	"holon/cmd/internal/program"
)

func TestDevPassesTheFlagsOfRun(t *testing.T) {
	t.Parallel()
	e := program.CommandEnvironment{Program: testProgram}
	c, run := newDevCommand(e), newRunCommand(e)
	require.NoError(t, c.ParseFlags([]string{"--split", "-m", "user", "-m", "order", "--strict", "--new-store", "user,order"}))
	require.Equal(t, dev.Flags{"modules": "user,order", "strict": "true", "new-store": "user,order"}, changedFlags(c, run.Flags()))
	for name := range dev.FlagsSetBySplit {
		require.NotNil(t, run.Flags().Lookup(name), name)
	}
}
