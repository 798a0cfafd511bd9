package systemtest

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
	"holon/transport/web"
)

// TestRequests looks for a failed request and a slow one as somebody does who has a trace id from a problem or a log.
func TestRequests(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	node := startWithEnv(t, []string{"HOLON_GATEWAY_SLOW_REQUEST=1us"}, dir)
	ada := &person{t: t, url: node.URL}
	ada.register("ada@example.com")
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	ada.ask(201, "POST", "/orders", oneBook, "Traceparent", "00-"+trace+"-00f067aa0ba902b7-01")

	alone := start(t, dir, "-m", "gateway", "--name", "n2")
	lost := (&person{t: t, url: alone.URL, token: ada.token}).ask(503, "GET", "/orders?secret=1", "")

	verb := func(code int, args ...string) string {
		t.Helper()
		var out lockedBuffer
		args = append([]string{"requests"}, append(args, "--config", "none", "--data-dir", dir)...)
		require.Equal(t, code, cli.Run(t.Context(), args, program.Environment{Program: tested, Out: &out, Err: &out}), "%s", &out)
		return out.String()
	}
	out := verb(0, "--node", "n1", "--slow", "--route", "/orders")
	require.Regexp(t, `(?m)^\S+Z  POST    /orders  201     -  .* order\.place .*`+trace+`$`, strings.ReplaceAll(out, "CODE", ""))
	require.Regexp(t, `(?m)^order\.place  .* ok  .*█`, verb(0, "--node", "n1", trace))
	require.Contains(t, verb(0, "--node", "n1", "--failed"), "no such requests")
	out = verb(0, "--node", "n2", "-o", "json")
	require.NotContains(t, out, "secret", "a query may be about persons")
	var l admin.RequestList
	require.NoError(t, json.Unmarshal([]byte(out), &l))
	require.Len(t, l.Items, 1)
	require.Equal(t, web.Failed, l.Items[0].Kind)
	require.Equal(t, lost.field(t, "trace_id"), l.Items[0].TraceID)
	require.Equal(t, lost.field(t, "code"), l.Items[0].Code)
	require.Contains(t, verb(exit.Failed, "--node", "n2", trace), "only failed (5xx")
	(&person{t: t, url: node.URL, token: "bent"}).ask(401, "GET", "/orders", "", "Traceparent", "00-5"+trace[1:]+"-00f067aa0ba902b7-01")
	require.Contains(t, verb(0, "--node", "n1", "--refused"), "invalid_token")
	require.Contains(t, verb(0, "--node", "n1", "5"+trace[1:]), "has a wrong signature: a segment is not a JSON object")
	verb(exit.Usage, "--failed", "--slow")
	verb(exit.Usage, "--limit", "0")
	(&person{t: t, url: "http://" + node.Admin}).ask(422, "GET", "/requests?kind=odd", "")
}
