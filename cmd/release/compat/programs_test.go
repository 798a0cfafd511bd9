package compat_test

import (
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/modules/modulestest/testenv"
)

// TestScaffoldedProgramsStillWork compiles the program that each release's scaffolds wrote with the current source, and runs its tests.
// If this test fails, change holon and leave the program as it is.
func TestScaffoldedProgramsStillWork(t *testing.T) {
	holon, err := filepath.Abs(repoRoot)
	require.NoError(t, err)
	mains, err := filepath.Glob(filepath.Join("testdata", "programs", "*", "main.go"))
	require.NoError(t, err)
	require.Contains(t, mains, filepath.Join("testdata", "programs", program.Release, "main.go"), `see "Make a release" in CONTRIBUTING.md`)
	for _, main := range mains {
		source := filepath.Dir(main)
		t.Run(filepath.Base(source), func(t *testing.T) {
			if filepath.Base(source) != program.Release {
				testenv.Deep(t)
			}
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(source)))
			// In a workspace, the program gets holon's dependencies without a download, and holon's packages from the build cache.
			for _, args := range [][]string{
				{"mod", "init", "shop"},
				{"work", "init", ".", holon},
				{"test", "-vet=off", "-count=1", "./..."},
			} {
				cmd := exec.CommandContext(t.Context(), "go", args...)
				cmd.Dir = dir
				cmd.Env = append(cmd.Environ(), "GOWORK="+filepath.Join(dir, "go.work"))
				out, err := cmd.CombinedOutput()
				require.NoError(t, err, "go %v:\n%s", args, out)
			}
		})
	}
}

// TestFirstReleaseProgramStillWorks compiles modules written for the first release, and runs their tests. A build overlay places them
// in holon's tree, as in a team's copy. This catches changes that signatures do not show: in wiring, calls, events, storage and
// requests.
func TestFirstReleaseProgramStillWorks(t *testing.T) {
	testenv.Deep(t)
	source, err := filepath.Abs(filepath.Join("testdata", "programs", "0.1"))
	require.NoError(t, err)
	holon, err := filepath.Abs(repoRoot)
	require.NoError(t, err)
	replace := make(map[string]string)
	require.NoError(t, fs.WalkDir(os.DirFS(source), ".", func(path string, d fs.DirEntry, err error) error {
		if !d.IsDir() {
			replace[filepath.Join(holon, path)] = filepath.Join(source, path)
		}
		return err
	}))
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	require.NoError(t, err)
	dir := t.TempDir()
	file := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(file, overlay, 0o600))

	tested := map[string]string{"market": "modules/market", "review": "modules/review", "store": "modules/review/internal/store"}
	// Vet is off, because it needs the folders to exist on disk.
	build := []string{"test", "-c", "-vet=off", "-overlay", file, "-o", dir + string(filepath.Separator)}
	for _, path := range tested {
		require.NoDirExists(t, filepath.Join(holon, path), "holon now has a module of that name: rename the one in testdata/programs/0.1")
		build = append(build, "holon/"+path)
	}
	compile := exec.Command("go", build...)
	compile.Dir = holon
	out, err := compile.CombinedOutput()
	require.NoError(t, err, "the modules written for the first release no longer compile:\n%s", out)
	for name, path := range tested {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run := exec.Command(filepath.Join(dir, name+".test"))
			run.Dir = filepath.Join(source, path)
			out, err := run.CombinedOutput()
			require.NoError(t, err, "the modules written for the first release no longer work:\n%s", out)
		})
	}
}
