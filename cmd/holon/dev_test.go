package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestDevSplit builds this repository's program, which takes long. Package dev tests the rest with a tiny one.
func TestDevSplit(t *testing.T) {
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	dir := t.TempDir()
	config := filepath.Join(dir, "holon.yaml")
	require.NoError(t, os.WriteFile(config, nil, 0o600))
	source, err := os.Getwd()
	require.NoError(t, err)
	buildCache, err := exec.Command("go", "env", "GOCACHE").Output()
	require.NoError(t, err)
	dev := launchWith(t, dir, func(c *exec.Cmd) {
		c.Args = []string{c.Path, "dev", "--split", "--config", config, "--data-dir", dir, "--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0"}
		c.Dir, c.Env = source, append(c.Env, "XDG_CACHE_HOME="+t.TempDir(), "GOCACHE="+strings.TrimSpace(string(buildCache)))
	})
	starts := func() int { return strings.Count(dev.output.String(), "dev: ready") }
	require.Eventually(t, func() bool { return starts() == 1 }, 10*time.Minute, 50*time.Millisecond, "%s", dev.output)
	ada := &person{t: t, url: regexp.MustCompile(`gateway +\| +API +(\S+)`).FindStringSubmatch(dev.output.String())[1]}
	ada.register("ada@example.com")

	require.NoError(t, os.WriteFile(config, []byte("user: {token_ttl: 2h}"), 0o600))
	for tick, after := time.Tick(20*time.Millisecond), 0; after < 10; <-tick {
		ada.ask(201, "POST", "/orders", oneBook)
		require.NotContains(t, dev.output.String(), "keeps serving")
		after += starts() - 1
	}
	require.Regexp(t, `(?s)gateway +ready.*order +ready.*registry +ready.*user +ready`, string(runBinary(t, binary, "members", "--config", "none", "--data-dir", dir)))
	require.NoError(t, dev.cmd.Process.Signal(syscall.SIGINT))
	require.Zero(t, dev.wait(), "%s", dev.output)
	records, err := filepath.Glob(filepath.Join(dir, "nodes", "*", "node.json"))
	require.NoError(t, err)
	require.Empty(t, records, "each node has stopped in order")
}
