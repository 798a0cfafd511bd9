package systemtest

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// mcpClient is a session with a holon mcp process, as a coding agent would have.
type mcpClient struct {
	t       *testing.T
	session *mcp.ClientSession
	command *exec.Cmd
}

func newMCPClient(t *testing.T, args ...string) *mcpClient {
	t.Helper()
	a := &mcpClient{t: t, command: exec.CommandContext(t.Context(), binary, append([]string{"mcp", "--config", "none"}, args...)...)}
	a.command.Env, a.command.Dir = nodetest.CleanEnv(), t.TempDir()
	client := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, nil)
	var err error
	a.session, err = client.Connect(t.Context(), &mcp.CommandTransport{Command: a.command}, nil)
	require.NoError(t, err)
	return a
}

// close ends the session by closing the standard input, as agents do. The process must exit with 0.
func (a *mcpClient) close() {
	a.t.Helper()
	require.NoError(a.t, a.session.Close())
	require.True(a.t, a.command.ProcessState.Success())
}

// call calls a tool, and returns its text and whether it failed.
func (a *mcpClient) call(tool string, arguments map[string]any) (string, bool) {
	a.t.Helper()
	r, err := a.session.CallTool(a.t.Context(), &mcp.CallToolParams{Name: tool, Arguments: arguments})
	require.NoError(a.t, err)
	require.Len(a.t, r.Content, 1)
	return r.Content[0].(*mcp.TextContent).Text, r.IsError
}

// mustCall calls a tool that must succeed, and returns its text.
func (a *mcpClient) mustCall(tool string, arguments map[string]any) string {
	a.t.Helper()
	out, failed := a.call(tool, arguments)
	require.False(a.t, failed, out)
	return out
}

// TestMCPReadOnlyTools checks that holon mcp by default offers only read-only tools, which lead from the map to single events and
// requests.
func TestMCPReadOnlyTools(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	client := &apiClient{t: t, url: node.URL}
	client.register("ada@example.com")
	client.expect(201, "POST", "/orders", oneBookOrder)
	stranger := &apiClient{t: t, url: node.URL, token: "wrong"}
	stranger.expect(401, "GET", "/orders", "")
	node.AwaitEventsDelivered()

	a := newMCPClient(t, "--data-dir", dir)
	defer a.close()
	require.Contains(t, a.session.InitializeResult().Instructions, "begin with map")
	tools, err := a.session.ListTools(t.Context(), nil)
	require.NoError(t, err)
	for _, tool := range tools.Tools {
		require.True(t, tool.Annotations.ReadOnlyHint, tool.Name)
	}
	_, err = a.session.CallTool(t.Context(), &mcp.CallToolParams{Name: "drain", Arguments: map[string]any{"node": "n1"}})
	require.ErrorContains(t, err, "unknown tool")

	require.Contains(t, a.mustCall("map", nil), "requests/s")
	require.Contains(t, a.mustCall("health", nil), "node n1")
	require.Contains(t, a.mustCall("modules", nil), "POST /orders")
	require.Contains(t, a.mustCall("explain", map[string]any{"method": "POST", "path": "/orders"}), "taken by POST /orders of module order")
	require.Contains(t, a.mustCall("why_not_ready", map[string]any{"name": "order"}), "order is ready")
	require.Contains(t, a.mustCall("why_not_ready", map[string]any{"name": "nothing"}), "NOT READY", "a result, not a failure")

	require.Contains(t, a.mustCall("meter", map[string]any{"apart": []string{"order", "user"}, "rtt": "5ms"}), "| order | user, with a round trip of 5ms")
	refused := a.mustCall("requests", map[string]any{"refused": true, "limit": 5, "route": ""})
	require.Contains(t, refused, "/orders")
	fields := strings.Fields(refused)
	require.Contains(t, a.mustCall("requests", map[string]any{"trace": fields[len(fields)-1]}), "GET /orders")

	require.Contains(t, a.mustCall("events", nil), "backlog")
	listed := a.mustCall("events", map[string]any{"topic": "order.created", "limit": 1.0})
	var page admin.EventPage
	require.NoError(t, json.Unmarshal((&apiClient{t: t, url: "http://" + node.Admin}).expect(200, "GET", "/events?topic=order.created", "").body, &page))
	require.Contains(t, listed, page.Items[0].ID)
	event := a.mustCall("event", map[string]any{"id": page.Items[0].ID})
	require.Contains(t, event, "delivered")
	require.Contains(t, event, "no payload: payloads are not shown to agents")
	require.NotContains(t, event, "book-1")

	for want, call := range map[string]struct {
		tool string
		with map[string]any
	}{
		`events takes no "colour"; it takes: state, subscriber`: {"events", map[string]any{"colour": "red"}},
		`state must be waiting, running, retrying`:              {"events", map[string]any{"state": "lost"}},
		`event needs id`:                    {"event", nil},
		`"orders" is not a path`:            {"explain", map[string]any{"method": "GET", "path": "orders"}},
		`unknown method "--HELP"`:           {"explain", map[string]any{"method": "--help", "path": "/"}},
		`id must be a text, a number`:       {"event", map[string]any{"id": []string{"a"}}},
		`finds no request with trace 0123 `: {"requests", map[string]any{"trace": "0123 "}},
	} {
		out, failed := a.call(call.tool, call.with)
		require.True(t, failed, out)
		require.Contains(t, out, want)
	}
	node.Stop()
	out, failed := a.call("map", nil)
	require.True(t, failed)
	require.Contains(t, out, "→ start one with: holon run", "the session outlives the node")
}

// TestMCPActionTools checks that holon mcp --act offers tools that change a node, and that --node restricts them to one node.
func TestMCPActionTools(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	start(t, dir)
	a := newMCPClient(t, "--data-dir", dir, "--act")
	defer a.close()
	tools, err := a.session.ListTools(t.Context(), nil)
	require.NoError(t, err)
	require.Len(t, tools.Tools, 16)
	require.Contains(t, a.mustCall("drain", map[string]any{"node": "n1", "dry-run": true}), "would still serve")
	require.Contains(t, a.mustCall("drain", map[string]any{"node": "n1"}), "is draining")
	require.Contains(t, a.mustCall("undrain", map[string]any{"node": "n1"}), "back in service")
	require.Contains(t, a.mustCall("log_level", map[string]any{"level": "debug", "for": "1m"}), "logs at debug until")
	require.Contains(t, a.mustCall("retry_events", map[string]any{"state": "parked"}), "nothing to retry")
	require.Contains(t, a.mustCall("replay_events", map[string]any{"subscriber": "user.orders", "all": true}), "nothing to replay")
	a.mustCall("reload_routes", nil)
	out, failed := a.call("log_level", map[string]any{"level": "debug"})
	require.True(t, failed)
	require.Contains(t, out, "log_level needs level and for", "an agent forgets to change it back")
	out, failed = a.call("retry_events", nil)
	require.True(t, failed)
	require.Contains(t, out, "needs an ID, a filter such as --subscriber")

	bound := newMCPClient(t, "--data-dir", dir, "--node", "n1", "--act")
	defer bound.close()
	out, failed = bound.call("reload_routes", map[string]any{"node": "other"})
	require.True(t, failed)
	require.Contains(t, out, `reload_routes takes no "node"`)
}
