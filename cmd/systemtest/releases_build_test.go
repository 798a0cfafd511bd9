package systemtest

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

// latestRelease is the only release that make check builds. make prove builds the others too.
const latestRelease = "0.3"

// releaseCommits has the commit of each release.
var releaseCommits = map[string]string{"0.1": "47fb551", "0.2": "86a1bbc", "0.3": "59d527e"}

// builtReleases has a func() (string, error) for each release, which builds it once.
var builtReleases sync.Map

// buildRelease returns the binary of a release from the repository's history. Without its commit the test is skipped, and fails in CI.
func buildRelease(t *testing.T, release string) string {
	t.Helper()
	require.Contains(t, releaseCommits, release)
	commit := releaseCommits[release]
	if out, err := exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		missing := fmt.Sprintf("git has no commit %s to build; use a whole clone (git fetch --unshallow): %v: %s", commit, err, out)
		require.Empty(t, os.Getenv("CI"), missing)
		t.Skip(missing)
	}
	build, _ := builtReleases.LoadOrStore(release, sync.OnceValues(func() (string, error) { return buildCommit(release, commit) }))
	file, err := build.(func() (string, error))()
	require.NoError(t, err)
	return file
}

// buildCommit builds a release, with the module reminder if the release has schedules.
func buildCommit(release, commit string) (string, error) {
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
			os.WriteFile(filepath.Join(main, "main.go"), []byte(mainWithReminder), 0o600),
		); err != nil {
			return "", err
		}
	}
	// With the compiler flags of the present build, every package that has not changed since comes from the build cache.
	return goBuild(main, "holon-"+release, "-ldflags", "-s -w -X main.version="+release)
}

const mainWithReminder = `package main

import (
	"os"

	"holon/cmd"
	"holon/cmd/holon/reminder"
)

var version string

func main() { os.Exit(cmd.Program{Name: "holon", Version: version, Modules: append(all(), reminder.Module())}.Main()) }
`
