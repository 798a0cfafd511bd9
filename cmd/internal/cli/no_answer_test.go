package cli_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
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

// startEmptyNode serves the admin API of a node that finds nothing. If hasSilentPeer is true, the other node does not answer.
func startEmptyNode(t *testing.T, hasSilentPeer bool) (address string) {
	t.Helper()
	members := admin.MemberList{Nodes: []admin.Member{{Node: "a"}}}
	var missing []string
	if hasSilentPeer {
		members.Nodes = append(members.Nodes, admin.Member{Node: "b"})
		missing = []string{"node b: context deadline exceeded"}
	}
	mux := http.NewServeMux()
	for path, reply := range map[string]any{
		"/livez":          admin.LivenessReply{Node: "a"},
		"/members":        members,
		"/events/cluster": admin.EventList{RespondingNodes: []string{"a"}, Missing: missing},
		"/requests":       admin.RequestList{EventsMissing: missing},
		"/":               struct{}{},
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(reply) })
	}
	mux.HandleFunc("/nodes/b/", func(w http.ResponseWriter, r *http.Request) {
		web.WriteProblem(w, r, status.New(status.Unavailable, "", "no connection"))
	})
	node := httptest.NewServer(mux)
	t.Cleanup(node.Close)
	return node.URL
}

// TestNoAnswerIsNotAnEmptyResult runs the commands that ask all nodes.
func TestNoAnswerIsNotAnEmptyResult(t *testing.T) {
	t.Parallel()
	for code, address := range map[int]string{exit.OK: startEmptyNode(t, false), exit.Failed: startEmptyNode(t, true)} {
		for _, line := range []string{
			"events ls --key k", "events retry --subscriber user.orders", "events replay --subscriber user.orders --all", "flows ls", "canary ls",
			"requests --key k",
		} {
			for _, format := range []string{"", " -o json"} {
				var out, errs bytes.Buffer
				args := append(strings.Fields(line+format), "--admin", address, "--data-dir", t.TempDir())
				got := cli.Run(t.Context(), args, program.CommandEnvironment{Program: programtest.BuiltInProgram(), Out: &out, Err: &errs})
				require.Equal(t, code, got, "%s: %s%s", line+format, &out, &errs)
				require.Equal(t, code == exit.Failed, strings.Contains(errs.String(), "the answer of a node is missing"), "%s: %s", line+format, &errs)
			}
		}
	}
}
