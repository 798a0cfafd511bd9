package tools

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
)

func TestProgramWithoutModulesHasNoToolsForThem(t *testing.T) {
	t.Parallel()
	for _, tool := range toolsOf(program.Program{}, true) {
		require.Empty(t, tool.module, "a program without modules has no tool that asks one")
	}
}

func TestToolAnswersAreBounded(t *testing.T) {
	t.Parallel()
	line := strings.Repeat("x", 99) + "\n"
	require.Equal(t, line, bounded(line))
	long := bounded(strings.Repeat(line, 1000))
	require.Less(t, len(long), maxToolAnswer+200)
	require.True(t, strings.HasSuffix(long, line+"… 75500 of 100000 bytes are left out: ask for less, with a filter or a lower limit\n"), long[len(long)-200:])
	require.Less(t, len(bounded(strings.Repeat("é", maxToolAnswer))), maxToolAnswer+200)
}
