package data

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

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
	require.Equal(t, exit.OK, runCommand(t.Context(), args, program.Environment{Program: other, Out: &out, Err: &out}), "%s", &out)
	require.NotContains(t, out.String(), "sign-out", "the program has no user module")
}
