package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/archive/archivetest"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/modules/modulestest/testenv"
)

func TestRestoreAdvisesOnAccess(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	root := targettest.Folder(t)
	archivetest.Begin(t, root, "shop", anHourAgo, nil, shopStores(t)...)
	r, restore := newRestorer(t), "restore --replace --from "+root.String()
	for _, flags := range []string{" --dry-run", " --dry-run -o json", "", " --only user -o json"} {
		require.Contains(t, r.enter(exit.OK, restore+flags), "holon user sign-out --everybody --data-dir "+r.dir, flags)
	}
	require.NotContains(t, r.enter(exit.OK, restore+" --only order"), "sign-out")

	other := program.Program{Name: "shop", Modules: slices.DeleteFunc(slices.Clone(tested.Modules), func(m modules.Module) bool { return m.Name != "registry" })}
	var out strings.Builder
	args := append(strings.Fields(restore), "--dry-run", "--config", "none", "--data-dir", r.dir)
	require.Equal(t, exit.OK, Run(t.Context(), args, program.Environment{Program: other, Out: &out, Err: &out}), "%s", &out)
	require.NotContains(t, out.String(), "sign-out", "the program has no user module")
}

func TestForcedMoveAdvisesOnAccess(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	shop := tested
	shop.Name = "shop"
	for _, plan := range []admin.MovePlan{{Module: "user", Kind: admin.MoveForce}, {Module: "order", Kind: admin.MoveForce}, {Module: "user", Kind: admin.MoveStart}} {
		answers := map[string]any{"/livez": admin.Livez{Node: "edge"}, "/members": runningOn(map[string]string{"a": ""}), admin.MovePath: plan}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(answers[r.URL.Path]) }))
		t.Cleanup(server.Close)
		found := " --data-dir " + t.TempDir() + " --config none --admin " + server.Listener.Addr().String()
		for _, flags := range []string{"", " --dry-run", " -o json"} {
			var out strings.Builder
			args := strings.Fields("move " + plan.Module + " --to a --force" + flags + found)
			require.Equal(t, exit.OK, Run(t.Context(), args, program.Environment{Program: shop, Out: &out, Err: &out}), "%s", &out)
			require.Equal(t, plan.Module == "user" && plan.Kind == admin.MoveForce, strings.Contains(out.String(), "shop apikey revoke --all"+found), "%s\n%s", args, &out)
		}
	}
}
