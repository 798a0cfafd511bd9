package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// builtReleases has a func() (string, error) for each commit, which builds it once.
var builtReleases sync.Map

// buildRelease returns the binary of a commit from the repository's history. Without that commit the test is skipped, and fails in CI.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		missing := fmt.Sprintf("git has no commit %s to build; use a whole clone (git fetch --unshallow): %v: %s", commit, err, out)
		require.Empty(t, os.Getenv("CI"), missing)
		t.Skip(missing)
	}
	build, _ := builtReleases.LoadOrStore(commit, sync.OnceValues(func() (string, error) { return buildCommit(commit) }))
	file, err := build.(func() (string, error))()
	require.NoError(t, err)
	return file
}

// buildCommit builds a release, with the module reminder if the release has schedules.
func buildCommit(commit string) (string, error) {
	source, archive := filepath.Join(built, commit), filepath.Join(built, commit+".tar")
	for _, args := range [][]string{
		{"git", "-C", filepath.Join("..", ".."), "archive", "--prefix", commit + "/", "-o", archive, commit},
		{"tar", "-xf", archive, "-C", built},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("%v: %w: %s", args, err, out)
		}
	}
	main := filepath.Join(source, "cmd", "holon")
	if _, err := os.Stat(filepath.Join(source, "modules", "storage", "schedule")); err == nil {
		if err := errors.Join(
			os.CopyFS(filepath.Join(main, "reminder"), os.DirFS(filepath.Join("testdata", "reminder"))),
			os.WriteFile(filepath.Join(main, "main.go"), fmt.Appendf(nil, mainWithReminder, commit), 0o600),
		); err != nil {
			return "", err
		}
	}
	// Without optimisation, holon's own packages compile in two thirds of the time. Its dependencies come from the build cache.
	return goBuild(main, "holon-"+commit, "-gcflags", "holon/...=-N -l -dwarf=false")
}

const mainWithReminder = `package main

import (
	"os"

	"holon/cmd"
	"holon/cmd/holon/reminder"
)

func main() { os.Exit(cmd.Program{Name: "holon", Version: %q, Modules: append(all(), reminder.Module())}.Main()) }
`
