package tools_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/program/programtest"
)

// TestPipedRequestsGetResponses pipes requests and bad lines into the server, and ends the input at once.
func TestPipedRequestsGetResponses(t *testing.T) {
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
	e := program.CommandEnvironment{Program: programtest.BuiltInProgram(), In: strings.NewReader(strings.Join(lines, "\n")), Out: &out, Err: &errs}
	require.Zero(t, cli.Run(t.Context(), []string{"mcp", "--data-dir", t.TempDir()}, e), errs.String())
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

// TestMCPToolsDescribeTheirFlags checks that every tool has a command, and that the command explains the tool's flags.
func TestMCPToolsDescribeTheirFlags(t *testing.T) {
	t.Parallel()
	requests := `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"sh","version":"1"}}}
{"jsonrpc":"2.0","id":2,"method":"tools/list"}`
	var out, errs bytes.Buffer
	e := program.CommandEnvironment{Program: programtest.BuiltInProgram(), In: strings.NewReader(requests), Out: &out, Err: &errs}
	require.Zero(t, cli.Run(t.Context(), []string{"mcp", "--act"}, e), "%s", &errs)
	var response struct {
		Result struct {
			Tools []struct {
				Name        string
				InputSchema struct {
					Properties map[string]struct {
						Type, Description string
						Enum              []string
					}
					Required []string
				}
			}
		}
	}
	_, listed, _ := strings.Cut(out.String(), "\n")
	require.NoError(t, json.Unmarshal([]byte(listed), &response))
	require.Contains(t, listed, `"name":"events"`)
	for _, tool := range response.Result.Tools {
		schema := tool.InputSchema
		for name, p := range schema.Properties {
			require.NotEmpty(t, p.Description, "%s of %s", name, tool.Name)
		}
		for _, name := range schema.Required {
			require.Contains(t, schema.Properties, name, tool.Name)
		}
		if tool.Name == "events" {
			require.Equal(t, "integer", schema.Properties["limit"].Type)
			require.Equal(t, []string{"waiting", "retrying", "parked", "delivered", "running"}, schema.Properties["state"].Enum)
			require.Empty(t, schema.Properties["subscriber"].Enum, "an agent must be able to name an outlet")
		}
	}
}
