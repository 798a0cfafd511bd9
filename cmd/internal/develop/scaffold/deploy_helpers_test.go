package scaffold

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// requireTools marks the test as slow, and skips it if one of the programs is not installed. In CI, a missing program fails the test
// instead.
func requireTools(t *testing.T, programs ...string) {
	t.Helper()
	testenv.Slow(t)
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil && os.Getenv("CI") != "" {
			t.Fatalf("no %s is on PATH: .ci/install installs it", program)
		} else if err != nil {
			t.Skipf("skipped: no %s is on PATH (.ci/install names its package)", program)
		}
	}
}

// commandRunner runs programs in a folder. They inherit only PATH from the environment, so that they cannot find the user's own Docker
// or Kubernetes servers.
type commandRunner struct {
	dir string
	env []string
}

// run runs a program and returns its stdout. Any output on stderr counts as a failure, and is included in the error.
func (r commandRunner) run(t *testing.T, input string, args ...string) (string, error) {
	c := exec.CommandContext(t.Context(), args[0], args[1:]...)
	var stderr strings.Builder
	c.Dir, c.Env, c.Stdin, c.Stderr = r.dir, append([]string{"PATH=" + os.Getenv("PATH")}, r.env...), strings.NewReader(input), &stderr
	out, err := c.Output()
	if err != nil || stderr.Len() > 0 {
		return string(out), fmt.Errorf("%s: %s\n%s", strings.Join(args, " "), c.ProcessState, &stderr)
	}
	return string(out), nil
}

func (r commandRunner) mustRun(t *testing.T, input string, args ...string) string {
	t.Helper()
	out, err := r.run(t, input, args...)
	require.NoError(t, err)
	return out
}

// startServerProcess runs a server until the test ends, and shows the end of its log if the test has failed.
func startServerProcess(t *testing.T, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	c := exec.CommandContext(t.Context(), args[0], args[1:]...)
	c.Env, c.Stdout, c.Stderr = []string{}, log, log
	require.NoError(t, c.Start())
	t.Cleanup(func() {
		_ = c.Wait() // the test's context has killed the process
		require.NoError(t, log.Close())
		if text := readText(t, log.Name()); t.Failed() {
			t.Logf("%s:\n%s", args[0], text[max(0, len(text)-1500):])
		}
	})
}

// freePorts returns different loopback ports that no other test takes.
func freePorts(t *testing.T, n int) (ports []string) {
	t.Helper()
	for range n {
		ports = append(ports, strings.TrimPrefix(nodetest.ReserveAddr(t), "127.0.0.1:"))
	}
	return ports
}
