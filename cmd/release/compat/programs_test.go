package compat_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
)

// TestKeptProgramStillWorks takes the upgrade steps on a copy of the latest release's program, and runs that copy's tests with the
// current source. If it fails, change holon and leave the program as it is. upgrade.patch may hold only the steps of docs/releases.md.
func TestKeptProgramStillWorks(t *testing.T) {
	holon, err := filepath.Abs(filepath.Join("..", "..", ".."))
	require.NoError(t, err)
	programs, err := filepath.Abs(filepath.Join("testdata", "programs"))
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join(programs, program.Release))), `see "Make a release" in CONTRIBUTING.md`)
	run := func(name string, args ...string) {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "GOWORK="+filepath.Join(dir, "go.work"))
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s %v:\n%s", name, args, out)
	}
	run("git", "init") // inside another repository, git apply would skip the files without an error
	run("git", "apply", "--allow-empty", filepath.Join(programs, "upgrade.patch"))
	// Under its real name, the file would make the kept program one of holon's Go modules.
	require.NoError(t, os.Rename(filepath.Join(dir, "go.mod.txt"), filepath.Join(dir, "go.mod")))
	// In a workspace, the program gets holon's dependencies without a download, and holon's packages from the build cache.
	run("go", "work", "init", ".", holon)
	run("go", "test", "-vet=off", "-count=1", "./...")
}
