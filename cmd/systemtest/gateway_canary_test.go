package systemtest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestPulledVersionIsExplainedAndRetried checks that two gateways stop routing to a failing version, that every command shows why, and
// that one retry undoes it on both.
func TestPulledVersionIsExplainedAndRetried(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var fixed atomic.Bool
	var asked atomic.Int64
	good := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(good.Close)
	bad := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1); !fixed.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(bad.Close)
	dir := t.TempDir()
	file := writeConfig(t, dir, fmt.Sprintf(`guarded_modules: [order]
gateway:
  routes:
    - name: shop
      path: /shop/{rest...}
      auth: none
      guard: true
      upstreams: [{url: %q, version: 1.0.0}, {url: %q, version: 1.1.0}]
      weights: [{version: 1.0.0, weight: 50}, {version: 1.1.0, weight: 50}]
`, good.URL, bad.URL))
	flags := []string{"--config", file}
	a := start(t, dir, append(flags, "--name", "a")...)
	b := start(t, dir, append(flags, "--name", "b", "-m", "gateway", "--join", a.GossipAddr())...)
	// reaching sends requests through a gateway, and returns how many the bad version got.
	reaching := func(gateway *process, requests int) int64 {
		before := asked.Load()
		for range requests {
			getOnce(http.DefaultClient, gateway.URL+"/shop/x")
		}
		return asked.Load() - before
	}
	for _, gateway := range []*process{a, b} {
		require.Positive(t, reaching(gateway, 250))
		require.Zero(t, reaching(gateway, 50))
	}

	command := func(code int, args ...string) string { // with --node, the other node is reached through this one
		return runCLIArgs(t, code, append(args, "--config", "none", "--data-dir", dir, "--node", "a")...)
	}
	const why = `version 1\.1\.0 of route shop.* \d+ of .*\s.*holon canary retry shop 1\.1\.0`
	for _, view := range [][]string{{"canary", "ls"}, {"routes", "ls"}, {"explain", "GET", "/shop/x"}, {"describe"}, {"describe", "--cluster"}, {"top", "--once"}} {
		require.Regexp(t, why, command(exit.OK, view...), view)
	}
	require.Regexp(t, `shop +route +b +1\.1\.0 .* PULLED`, command(exit.OK, "canary", "ls"))
	require.Contains(t, command(exit.OK, "explain", "GET", "/shop/x"), "its version is pulled")

	require.Contains(t, command(exit.Failed, "canary", "retry", "shops"), `no node guards a route or module named "shops"`)
	require.Contains(t, command(exit.Failed, "canary", "retry", "shop", "2.0.0"), "its versions: 1.0.0, 1.1.0")
	fixed.Store(true)
	require.Equal(t, "node a sends requests to version 1.1.0 of route shop again\nnode b sends requests to version 1.1.0 of route shop again\n",
		command(exit.OK, "canary", "retry", "shop", "v1.1"))
	require.Contains(t, command(exit.OK, "canary", "retry", "shop"), "nothing has changed")
	require.NotContains(t, command(exit.OK, "canary", "ls", "-o", "json"), "pulled")
	for name, gateway := range map[string]*process{"a": a, "b": b} {
		require.Positive(t, reaching(gateway, 50))
		audit, err := os.ReadFile(filepath.Join(dir, "nodes", name, "audit.jsonl"))
		require.NoError(t, err)
		require.Regexp(t, `(?s)"version":"1\.1\.0","why":"[^"]*\d+ of .*"verb":"canary retry"`, string(audit))
	}
	require.Equal(t, 1, b.AwaitOutputCount("a guard has no effect, because its module keeps its data in files", 1))
}
