package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
)

// TestPipedRequestsAreAnswered pipes requests and bad lines into the server, and ends the input at once.
func TestPipedRequestsAreAnswered(t *testing.T) {
	t.Parallel()
	lines := []string{
		`{"jsonrpc":"2.0","id":"first","method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"sh","version":"1"}}}`,
		`{"jsonrpc":"2.0","method":"notifications/initialized"}`,
		`hello`, ``, `{"jsonrpc":"2.0","id":77,`, `{"id":78}`, `[]`, `[{"jsonrpc":"2.0","id":79,"method":"ping"}]`,
		`{"jsonrpc":"2.0","id":"unknown","method":"no/such"}` + " \r",
	}
	for id := range 10 {
		lines = append(lines, fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":"tools/call","params":{"name":"map"}}`, id))
	}
	var out, errs bytes.Buffer
	e := program.Environment{Program: tested, In: strings.NewReader(strings.Join(lines, "\n")), Out: &out, Err: &errs}
	require.Zero(t, Run(t.Context(), []string{"mcp", "--data-dir", t.TempDir()}, e), errs.String())
	var results int
	var codes []string
	for line := range strings.Lines(out.String()) {
		var r struct {
			ID, Result json.RawMessage
			Error      *jsonrpc.Error
		}
		require.NoError(t, json.Unmarshal([]byte(line), &r))
		if r.Error != nil {
			codes = append(codes, fmt.Sprintf("%s %d", r.ID, r.Error.Code))
		} else {
			results++
		}
	}
	require.Equal(t, 11, results)
	require.Equal(t, []string{"null -32700", "null -32700", "null -32600", "null -32600", "null -32600", `"unknown" -32601`}, codes)
}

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
