package compat_test

import (
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestFirstReleaseProgramStillWorks compiles modules written for the first release, and runs their tests. A build overlay places them
// in holon's tree, as in a team's copy. This catches changes that signatures do not show: in wiring, calls, events, storage and
// requests.
func TestFirstReleaseProgramStillWorks(t *testing.T) {
	program, err := filepath.Abs(filepath.Join("testdata", "program"))
	require.NoError(t, err)
	holon, err := filepath.Abs(repoRoot)
	require.NoError(t, err)
	replace := make(map[string]string)
	require.NoError(t, fs.WalkDir(os.DirFS(program), ".", func(path string, d fs.DirEntry, err error) error {
		if !d.IsDir() {
			replace[filepath.Join(holon, path)] = filepath.Join(program, path)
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
		require.NoDirExists(t, filepath.Join(holon, path), "holon now has a module of that name: rename the one in testdata/program")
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
			run.Dir = filepath.Join(program, path)
			out, err := run.CombinedOutput()
			require.NoError(t, err, "the modules written for the first release no longer work:\n%s", out)
		})
	}
}
