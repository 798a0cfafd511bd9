package nodetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// HolonProgram returns the holon binary for a test. It uses the path in HOLON_TEST_BINARY if that is set, and otherwise builds cmd/holon.
func HolonProgram(t testing.TB) Program {
	t.Helper()
	configured := os.Getenv("HOLON_TEST_BINARY")
	if configured == "" {
		return Build(t, "cmd/holon")
	}
	path, err := filepath.Abs(configured)
	require.NoError(t, err)
	return Program{Path: path}
}

// buildsByName caches the result of each build, as a func() (string, error) that returns the binary's path.
var buildsByName sync.Map

// Build builds the main package in dir, once per test process. dir is relative to the root of the repository, and env holds additional
// variables for the go command. The binary stays in bin/test, so later test runs link it again only after a change.
func Build(t testing.TB, dir string, env ...string) Program {
	t.Helper()
	name := filepath.Join(append(env, filepath.Base(dir))...)
	once, _ := buildsByName.LoadOrStore(name, sync.OnceValues(func() (string, error) { return build(dir, name, env) }))
	path, err := once.(func() (string, error))()
	require.NoError(t, err)
	return Program{Path: path}
}

func build(dir, name string, env []string) (path string, err error) {
	goTool := Program{Path: "go", Env: append([]string{"CGO_ENABLED=0"}, env...)}
	out, err := goTool.Command("list", "-m", "-f", "{{.Dir}}", "holon").Output()
	if err != nil {
		return "", fmt.Errorf("find the repository: %w", err)
	}
	root := strings.TrimSpace(string(out))
	// The lock on the folder serializes the builds, because the tests of several packages may build the same program at once.
	lock, err := os.Open(filepath.Join(root, dir))
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }() // it was only locked
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}
	path = filepath.Join(root, "bin", "test", name)
	if out, err := goTool.Command("build", "-C", lock.Name(), "-trimpath", "-ldflags", "-s -w", "-o", path).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", dir, err, out)
	}
	return path, nil
}
