package systemtest

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// TestSplitChangesNoResult makes the same observations in one process, under --strict, and on three nodes with a secret. Only the plain
// process may differ, and only in the cases that docs/reference/calls.md lists.
func TestSplitChangesNoResult(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for mode, layout := range map[string]struct{ groups, env []string }{
		"plain":  {groups: []string{"all"}},
		"strict": {[]string{"all"}, []string{"HOLON_STRICT=true"}},
		"split":  {[]string{"gateway", "front", "back"}, []string{"HOLON_CLUSTER_SECRET=" + trust.NewSecret()}},
	} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			nodes := nodetest.Program{Path: "awkward", Env: layout.env}.StartCluster(t, dir, layout.groups)
			ada, back := &apiClient{t: t, url: nodes[0].URL, token: "ada"}, nodes[len(nodes)-1]
			send := func(method, path, body string, headers ...string) string {
				return string(ada.expect(200, method, path, body, headers...).body)
			}
			want, got := make(map[string]string), make(map[string]string)
			for _, c := range awkwardCases() {
				if mode == "plain" {
					c.want = cmp.Or(c.wantPlain, c.want)
				}
				want[c.name], got[c.name] = c.want, send("GET", "/cases/"+c.name, "", "Shop", "acme")
			}
			require.Equal(t, want, got)
			require.JSONEq(t, `"ada|acme||"`, send("POST", "/typed", `{"Case": "stored_user"}`, "Shop", "acme"), "a route may call for any user")

			require.Equal(t, "|acme||", string(runBinary(t, "awkward", "observe", "--config", "none", "--data-dir", dir, "--node", "n1")))

			forged := []string{"X-Holon-Values", "tenant=%22acme%22", "Baggage", "tenant=acme,plan=gold", "Tenant", "acme"}
			require.Equal(t, "ada|||", send("GET", "/cases/request_context", "", forged...))
			require.JSONEq(t, `"ada|||"`, send("POST", "/typed", `{"Case": "request_context"}`, forged...))

			require.Equal(t, "<nil>", send("POST", "/cases/series", `{"0": "a", "1": "b", "2": "", "3": "c"}`))
			back.AwaitOutput("next handler of trail 0a 1b 2 3c has |c||.")
			require.Equal(t, "<nil>", send("POST", "/cases/series", `{"4": "a", "5": "b", "6": "c", "7": ""}`))
			back.AwaitOutput("next handler of trail 0a 1b 2 3c 4a 6c 7 has |||.")

			tenants := map[string]string{"first": "acme", "second": "a&b=ü", "third": ""}
			for key, tenant := range tenants {
				require.Equal(t, "<nil>", send("POST", "/cases/"+key, "", "Shop", tenant))
			}
			for key, tenant := range tenants {
				for _, receiver := range []string{"first handler", "next handler", "job", "watcher"} {
					back.AwaitOutput(receiver + " of " + key + " event has |" + tenant + "||.")
					back.AwaitOutput(receiver + " of " + key + " timer has |" + tenant + "||.")
				}
			}
		})
	}
}

// TestChaosNamesACallThatAClusterRefuses also covers the warning that dev --split shows, because chaos reads it from the nodes' logs.
func TestChaosNamesACallThatAClusterRefuses(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	c := nodetest.Program{Path: "awkward", Env: []string{"TMPDIR=" + t.TempDir()}}.Command("chaos", "--faults", "none", "--narrow=false", "--",
		"sh", "-c", `curl -fsS -H 'Authorization: Bearer ada' "$CHAOS_URL/cases/stored_user" "$CHAOS_URL/cases/request_context"`)
	run := spawn(t, c)
	require.Equal(t, exit.Failed, run.Wait(), "%s", run)
	require.Regexp(t, `1 finding:\n  principal: a cluster with a secret refuses the call of back.stored_user by front, .* Grant`, run.FinalOutput())
}
