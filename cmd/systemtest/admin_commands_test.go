package systemtest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/sqlite"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/testkit/testenv"
)

// TestRequestsCommand checks that holon requests lists slow, failed and refused requests, and finds one by its trace id.
func TestRequestsCommand(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := startWithEnv(t, []string{"HOLON_GATEWAY_SLOW_REQUEST=1us"}, dir)
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	ada.expect(201, "POST", "/orders", oneBookOrder, "Traceparent", "00-"+trace+"-00f067aa0ba902b7-01")

	alone := start(t, dir, "-m", "gateway", "--name", "n2")
	lost := (&apiClient{t: t, url: alone.URL, token: ada.token}).expect(503, "GET", "/orders?secret=1", "")

	command := func(code int, args ...string) string {
		t.Helper()
		var out lockedBuffer
		args = append([]string{"requests"}, append(args, "--config", "none", "--data-dir", dir)...)
		require.Equal(t, code, cli.Run(t.Context(), args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out}), "%s", &out)
		return out.String()
	}
	out := command(0, "--node", "n1", "--slow", "--route", "/orders")
	require.Regexp(t, `(?m)^\S+Z  POST    /orders  201     -  .* order\.place .*`+trace+`$`, strings.ReplaceAll(out, "CODE", ""))
	require.Regexp(t, `(?m)█.* · call order\.place`, command(0, "--node", "n1", trace))
	require.Contains(t, command(0, "--node", "n1", "--failed"), "no such requests")
	out = command(0, "--node", "n2", "-o", "json")
	require.NotContains(t, out, "secret", "a query may be about persons")
	var l admin.RequestList
	require.NoError(t, json.Unmarshal([]byte(out), &l))
	require.Len(t, l.Items, 1)
	require.Equal(t, httpapi.Failed, l.Items[0].Kind)
	require.Equal(t, lost.field(t, "trace_id"), l.Items[0].TraceID)
	require.Equal(t, lost.field(t, "code"), l.Items[0].Code)
	require.Contains(t, command(exit.Failed, "--node", "n2", trace), "only failed (5xx")
	(&apiClient{t: t, url: node.URL, token: "bent"}).expect(401, "GET", "/orders", "", "Traceparent", "00-5"+trace[1:]+"-00f067aa0ba902b7-01")
	require.Contains(t, command(0, "--node", "n1", "--refused"), "invalid_token")
	require.Contains(t, command(0, "--node", "n1", "5"+trace[1:]), "has a wrong signature: a segment is not a JSON object")
	command(exit.Usage, "--failed", "--slow")
	command(exit.Usage, "--limit", "0")
	(&apiClient{t: t, url: "http://" + node.Admin}).expect(422, "GET", "/requests?kind=odd", "")
}

// TestTryEndpoint checks that POST /try sends a request through the node's public port and reports its response and calls.
func TestTryEndpoint(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	operator := &apiClient{t: t, url: "http://" + node.Admin}
	operator.expect(401, "POST", "/try", `{"method":"GET","path":"/health"}`)
	token, err := os.ReadFile(filepath.Join(dir, admin.NodesDir, "n1", admin.TokenFile))
	require.NoError(t, err)
	operator.token = string(token)
	try := func(r admin.GatewayTestRequest) (out admin.GatewayTestReply) {
		t.Helper()
		order, err := json.Marshal(r)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(operator.expect(200, "POST", "/try", string(order)).body, &out))
		return out
	}

	placed := try(admin.GatewayTestRequest{Method: "POST", Path: "/orders", Body: oneBookOrder,
		Headers: map[string]string{"Authorization": "Bearer " + ada.token, "Content-Type": "application/json"}})
	require.Equal(t, 201, placed.Status, placed.Body)
	require.Contains(t, placed.Body, "book-1")
	require.NotEmpty(t, placed.Headers.Get("Location"))
	require.Equal(t, "/orders", placed.Request.Route)
	require.Contains(t, placed.Request.Calls[len(placed.Request.Calls)-1].Method, "order.")
	require.Equal(t, 401, try(admin.GatewayTestRequest{Method: "GET", Path: "/orders?limit=7"}).Request.Status, "it is nobody's")
	long := try(admin.GatewayTestRequest{Method: "GET", Path: "/openapi.json"})
	require.NotEmpty(t, long.Body)
	require.LessOrEqual(t, len(long.Body), 256<<10)

	for _, path := range []string{"orders", "http://example.com/", ""} {
		order, err := json.Marshal(admin.GatewayTestRequest{Method: "GET", Path: path})
		require.NoError(t, err)
		operator.expect(422, "POST", "/try", string(order))
	}
	node.AwaitOutput(`order="POST /orders"`)
	node.RequireOutputLacks(ada.token, "limit=7")
}

// TestLogLevelCommand checks that holon log-level shows and changes the log level, also for a limited time.
func TestLogLevelCommand(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir, "--log-level", "warn")
	command := func(code int, args ...string) string {
		t.Helper()
		var out lockedBuffer
		args = append([]string{"log-level"}, append(args, "--config", "none", "--data-dir", dir)...)
		require.Equal(t, code, cli.Run(t.Context(), args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out}), "%s", &out)
		return out.String()
	}
	require.Equal(t, "node n1 logs at warn\n", command(0))
	require.Regexp(t, `^node n1 logs at debug until \d\d:\d\d:\d\d, then at warn\n$`, command(0, "debug", "--for", "10m"))
	(&apiClient{t: t, url: node.URL}).expect(200, "GET", "/health", "")
	node.AwaitOutput("request answered")
	require.Equal(t, "node n1 logs at error\n", command(0, "error"))
	require.Contains(t, command(exit.Usage, "loud"), `unknown log level "loud"`)
	require.Contains(t, command(exit.Usage, "--for", "1m"), "--for needs a LEVEL")
	require.Contains(t, command(exit.Failed, "debug", "--for", "48h"), "up to 24h")
	admin := &apiClient{t: t, url: "http://" + node.Admin}
	admin.expect(401, "POST", "/log-level", `{"level":"debug"}`)
	admin.expect(200, "GET", "/log-level", "")
}

// TestFrozenNodeIsReported checks that commands report a suspended node as unresponsive but still running.
func TestFrozenNodeIsReported(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	require.NoError(t, node.Freeze())
	defer func() { node.Signal(syscall.SIGCONT) }()
	for _, command := range []string{"describe", "health"} {
		var out lockedBuffer
		require.Equal(t, exit.Failed, cli.Run(t.Context(), []string{command, "--config", "none", "--data-dir", dir}, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out}))
		require.Contains(t, out.String(), "node n1 does not answer")
		require.Contains(t, out.String(), "is still there")
	}
}

// TestCompactCommand checks that holon compact refuses while the node runs, and otherwise compacts the SQLite files and keeps their
// data.
func TestCompactCommand(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	ada := &apiClient{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	try := func(code int, args ...string) string {
		t.Helper()
		var out lockedBuffer
		args = append([]string{"compact", "--data-dir", dir, "--config", "none"}, args...)
		require.Equal(t, code, cli.Run(t.Context(), args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out}), "%s", &out)
		return out.String()
	}
	require.Contains(t, try(exit.InUse), "stop node n1")
	node.Stop()

	var done []sqlite.Compacted
	require.NoError(t, json.Unmarshal([]byte(try(exit.OK, "-o", "json")), &done))
	require.Len(t, done, 2)
	require.Equal(t, "order", done[0].Module)
	require.Positive(t, done[0].After)
	require.Regexp(t, `MODULE +BEFORE +AFTER\nuser +\d`, try(exit.OK, "--only", "user"))
	require.Contains(t, try(exit.Failed, "--only", "gateway"), "holon compact --only order,user")
	require.Contains(t, try(exit.Failed, "--data-dir", filepath.Join(dir, "nodes")), "no module has data in")

	node = start(t, dir)
	ada.url = node.URL
	ada.expect(200, "GET", "/users/"+id, "")
}

func TestDescribeShowsSharedCommitsOfARunningNode(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	start(t, dir)
	text := runCLIInDir(t, dir, exit.OK, "describe")
	require.Regexp(t, `(?m)^order v1 .*, shared commits$`, text)
	require.Equal(t, 2, strings.Count(text, "(modules.SharedCommits)"), "order and user")
	require.Regexp(t, `(?m)^  user .*, shared commits$`, runCLIInDir(t, dir, exit.OK, "describe", "--cluster"))
	require.Regexp(t, `"store": \{[^}]*"shared_commits": true`, runCLIInDir(t, dir, exit.OK, "describe", "-o", "json"))
}
