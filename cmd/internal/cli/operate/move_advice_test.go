package operate_test

import (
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
	"holon/transport/runtime/testkit/testenv"
)

func TestForcedMoveAdvisesOnAccess(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	shop := programtest.BuiltInProgram()
	shop.Name = "shop"
	for _, plan := range []admin.MovePlan{{Module: "user", Kind: admin.MoveForce}, {Module: "order", Kind: admin.MoveForce}, {Module: "user", Kind: admin.MoveStart}} {
		answers := map[string]any{"/livez": admin.LivenessReply{Node: "edge"}, "/members": admin.MemberList{Nodes: []admin.Member{{Node: "a", State: "ready"}}, ServedBy: "edge"}, admin.MovePath: plan}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(answers[r.URL.Path]) }))
		t.Cleanup(server.Close)
		found := " --data-dir " + t.TempDir() + " --config none --admin " + server.Listener.Addr().String()
		for _, flags := range []string{"", " --dry-run", " -o json"} {
			var out strings.Builder
			args := strings.Fields("move " + plan.Module + " --to a --force" + flags + found)
			require.Equal(t, exit.OK, cli.Run(t.Context(), args, program.CommandEnvironment{Program: shop, Out: &out, Err: &out}), "%s", &out)
			require.Equal(t, plan.Module == "user" && plan.Kind == admin.MoveForce, strings.Contains(out.String(), "shop apikey revoke --all"+found), "%s\n%s", args, &out)
		}
	}
}
