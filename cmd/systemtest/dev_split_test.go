package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/settings"
	"holon/transport/runtime/testkit/testenv"
)

// TestDevSplit checks that holon dev --split restarts its nodes on a changed configuration without a failed request. It builds this
// repository's program, which is slow, so package dev tests the rest with a tiny one.
func TestDevSplit(t *testing.T) {
	testenv.Slow(t)
	dir := t.TempDir()
	config := filepath.Join(dir, "holon.yaml")
	require.NoError(t, os.WriteFile(config, nil, 0o600))
	buildCache, err := exec.Command("go", "env", "GOCACHE").Output()
	require.NoError(t, err)
	c := nodetest.Program{Path: binary, Env: []string{"XDG_CACHE_HOME=" + t.TempDir(), "GOCACHE=" + strings.TrimSpace(string(buildCache))}}.
		Command("dev", "holon/cmd/holon", "--split", "--config", config, "--data-dir", dir, "--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0")
	c.Env = append(c.Env, "HOLON_NO_SUCH_THING=1") // each node warns of it
	c.Env = append(c.Env, settings.DevelopmentVariable+"=")
	dev := spawn(t, c)
	starts := func() int { return dev.CountInOutput("dev: ready") }
	require.Eventually(t, func() bool { return starts() == 1 || dev.Exited() }, 10*time.Minute, 50*time.Millisecond, "%s", dev)
	ada := &apiClient{t: t, url: dev.AwaitOutputMatch(`\n  API +(\S+)\s`)[1]}
	ada.register("ada@example.com")
	ada.expect(202, "POST", "/users/reset-link", `{"email":"ada@example.com"}`)
	require.NotEmpty(t, mailedToken(t, dir, "reset"), "dev writes mails into files")

	require.NoError(t, os.WriteFile(config, []byte("user: {token_ttl: 2h}"), 0o600))
	for tick, after := time.Tick(20*time.Millisecond), 0; after < 10; <-tick {
		ada.expect(201, "POST", "/orders", oneBookOrder)
		dev.RequireOutputLacks("keeps serving")
		after += starts() - 1
	}
	require.Regexp(t, `(?s)gateway +ready.*order +ready.*registry +ready.*user +ready`, string(runBinary(t, binary, "members", "--config", "none", "--data-dir", dir)))
	require.Contains(t, string(runBinary(t, binary, "requests", "--config", "none", "--data-dir", dir)), "POST    /orders  201", "dev keeps all requests")
	dev.Signal(syscall.SIGINT)
	require.Zero(t, dev.Wait(), "%s", dev)
	require.Equal(t, 2, dev.CountInOutput("Ctrl-C stops"), "each start has one banner: %s", dev)
	require.Regexp(t, `\n  order +order +SQLite +http://`, dev.FinalOutput())
	require.Regexp(t, `\norder +\| .*WRN check the configuration.*HOLON_NO_SUCH_THING`, dev.FinalOutput())
	records, err := filepath.Glob(filepath.Join(dir, "nodes", "*", "node.json"))
	require.NoError(t, err)
	require.Empty(t, records, "each node has stopped in order")
}
