package tools

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"
)

func TestAgentStreamWaitsOnlyForWhatIsAnswered(t *testing.T) {
	t.Parallel()
	const call, rest = `{"jsonrpc":"2.0","id":1,"method":"ping"}` + "\n", `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":1}}
{"jsonrpc":"2.0","id":2,"method":"subscriptions/listen"}
`
	var out bytes.Buffer
	passed, err := io.ReadAll(newAgentStream(strings.NewReader(call+call+strings.Repeat("x", mcp.DefaultMaxLineLength+9000)+"\n"+rest), &out))
	require.NoError(t, err)
	require.Equal(t, strings.Split(call+rest, "\n"), strings.Split(string(passed), "\n"))
	require.Regexp(t, `^.*id 1 is in progress.*\n.*the line is longer.*\n$`, out.String())
}
