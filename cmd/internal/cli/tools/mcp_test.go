package tools

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
)

func TestProgramWithoutModulesHasNoToolsForThem(t *testing.T) {
	t.Parallel()
	for _, tool := range availableTools(program.Program{}, true) {
		require.Empty(t, tool.requiredModule, "a program without modules has no tool that asks one")
	}
}

func TestToolResultsAreTruncated(t *testing.T) {
	t.Parallel()
	line := strings.Repeat("x", 99) + "\n"
	require.Equal(t, line, truncateResult(line))
	long := truncateResult(strings.Repeat(line, 1000))
	require.Less(t, len(long), maxToolResultBytes+200)
	require.True(t, strings.HasSuffix(long, line+"… 75500 of 100000 bytes are left out: ask for less, with a filter or a lower limit\n"), long[len(long)-200:])
	require.Less(t, len(truncateResult(strings.Repeat("é", maxToolResultBytes))), maxToolResultBytes+200)
}

func TestAgentStreamWaitsOnlyForPendingRequests(t *testing.T) {
	t.Parallel()
	const call, rest = `{"jsonrpc":"2.0","id":1,"method":"ping"}` + "\n", `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":1}}
{"jsonrpc":"2.0","id":2,"method":"subscriptions/listen"}
`
	var out bytes.Buffer
	passed, err := io.ReadAll(newMCPStream(strings.NewReader(call+call+strings.Repeat("x", mcp.DefaultMaxLineLength+9000)+"\n"+rest), &out))
	require.NoError(t, err)
	require.Equal(t, strings.Split(call+rest, "\n"), strings.Split(string(passed), "\n"))
	require.Regexp(t, `^.*id 1 is in progress.*\n.*the line is longer.*\n$`, out.String())
}
