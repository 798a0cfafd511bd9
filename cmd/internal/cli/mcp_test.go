package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
)

// TestToolsTakeWhatTheirCommandsTake holds that every tool has a command, and that the command explains the tool's flags.
func TestToolsTakeWhatTheirCommandsTake(t *testing.T) {
	t.Parallel()
	e := program.Environment{Program: tested}
	for _, tool := range toolsOf(tested, true) {
		raw, err := json.Marshal(tool.schema(tool.command(e)))
		require.NoError(t, err)
		var schema struct {
			Properties map[string]struct {
				Type, Description string
				Enum              []string
			}
			Required []string
		}
		require.NoError(t, json.Unmarshal(raw, &schema))
		for name, p := range schema.Properties {
			require.NotEmpty(t, p.Description, "%s of %s", name, tool.name)
		}
		for _, name := range schema.Required {
			require.Contains(t, schema.Properties, name, tool.name)
		}
		if tool.name == "events" {
			require.Equal(t, "integer", schema.Properties["limit"].Type)
			require.Equal(t, []string{"waiting", "retrying", "parked", "delivered"}, schema.Properties["state"].Enum)
			require.Empty(t, schema.Properties["subscriber"].Enum, "an agent must be able to name an outlet")
		}
	}
	small := tested
	small.Modules = tested.Modules[:0:0]
	for _, tool := range toolsOf(small, true) {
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
