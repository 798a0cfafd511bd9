package operate_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/program/programtest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/status"
	"holon/transport/web"
)

// TestCanaryNamesTheNodesThatItMisses sends its requests to a node that forwards them to an unreachable one.
func TestCanaryNamesTheNodesThatItMisses(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	for path, reply := range map[string]any{
		"/livez":        admin.LivenessReply{Node: "a"},
		"/members":      admin.MemberList{Nodes: []admin.Member{{Node: "a"}, {Node: "away"}}},
		"/canary":       struct{}{},
		"/canary/retry": struct{}{},
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(reply) })
	}
	mux.HandleFunc("/nodes/away/", func(w http.ResponseWriter, r *http.Request) {
		web.WriteProblem(w, r, status.New(status.Unavailable, "", "no connection"))
	})
	node := httptest.NewServer(mux)
	defer node.Close()
	typed := func(code int, args ...string) string {
		var out bytes.Buffer
		args = append(args, "--admin", node.URL, "--data-dir", t.TempDir())
		require.Equal(t, code, cli.Run(t.Context(), args, program.CommandEnvironment{Program: programtest.BuiltInProgram(), Out: &out, Err: &out}), out.String())
		return out.String()
	}
	const missing = "!! node away is left out: node away: no connection\n"
	require.Contains(t, typed(exit.Failed, "canary", "ls"), missing)
	require.Contains(t, typed(exit.Failed, "canary", "ls", "-o", "json"), `"why": "node away: no connection"`)
	require.Contains(t, typed(exit.Failed, "canary", "retry", "shop"), missing+"holon: the version may still be pulled on 1 node: away\n")
}
