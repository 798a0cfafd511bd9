package systemtest

import (
	"encoding/json"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/cmd/systemtest/testdata/shapes"
	"holon/modules/modulestest/testenv"
)

func shapesBinary(t *testing.T) string {
	t.Helper()
	path, err := exec.LookPath("shapes")
	require.NoError(t, err)
	return path
}

// meterOf runs the command against the node with this admin port.
func meterOf(t *testing.T, path, node string, args ...string) (m admin.Meter) {
	t.Helper()
	out := runBinary(t, path, append([]string{"meter", "--config", "none", "--admin", node, "-o", "json"}, args...)...)
	require.NoError(t, json.Unmarshal(out, &m))
	return m
}

// TestMeter has a gateway with back, a gateway alone, and a node with the other modules, which is the one that is asked.
func TestMeter(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	path, dir := shapesBinary(t), t.TempDir()
	first := startBinary(t, path, dir, "-m", "gateway,back")
	var status admin.NodeStatus
	first.Get("/status", &status)
	asked := startBinary(t, path, dir, "-m", "front,deep", "--name", "n2", "--join", status.Addresses["gossip"])
	second := startBinary(t, path, dir, "-m", "gateway", "--name", "n3", "--join", status.Addresses["gossip"])
	require.Eventually(t, func() bool {
		var m admin.Meter
		return admin.Client{AdminAddr: asked.Admin}.Get(t.Context(), "/meter", &m) == nil && len(m.Gateways) == 2
	}, time.Minute, 10*time.Millisecond, "gossip tells n2 that n3 is ready")
	verb := func(code int, args ...string) string {
		t.Helper()
		c := exec.CommandContext(t.Context(), path, append([]string{"meter", "--config", "none", "--admin", asked.Admin}, args...)...)
		c.Env = nodetest.CleanEnv()
		out, _ := c.CombinedOutput()
		require.Equal(t, code, c.ProcessState.ExitCode(), "%s", out)
		return string(out)
	}
	require.Contains(t, verb(exit.OK), "no route has had a request")

	for _, gateway := range []*process{first, second} {
		for name := range shapes.Routes {
			(&person{t: t, url: gateway.URL}).ask(200, "GET", "/"+name, "")
		}
	}
	m := meterOf(t, path, asked.Admin, "--apart", "none")
	require.Equal(t, []string{"n1", "n3"}, m.Gateways)
	got := make(map[string][3]int)
	for _, r := range m.Routes {
		got[r.Route] = [3]int{int(r.Requests), r.Calls.Median, r.SequentialCalls.Median}
		require.Less(t, r.Forecast, r.Took, "%s gets its network time back", r.Route)
	}
	require.Equal(t, map[string][3]int{
		"GET /one": {2, 1, 1}, "GET /nested": {2, 3, 3}, "GET /loop": {2, 11, 11}, "GET /long": {2, 201, 201}, "GET /parallel": {2, 5, 2}, "GET /lanes": {2, 5, 3},
	}, got)

	out := verb(exit.OK, "--apart", "back,deep", "--rtt", "1s")
	require.Regexp(t, `(?m)^GET /loop +2 +11 +11 +\S+ +10(\.\d+)?s +back, front$`, out)
	require.Contains(t, out, "forecast for front,gateway | back,deep, with a round trip of 1s")
	require.Regexp(t, `loop: in GET /long, front calls back\.get up to 200 times in a row \(\S*shapes\.go:\d+\)`, out)
	require.NotContains(t, out, "loop: in GET /parallel")
	out = verb(exit.OK, "GET", "/nested", "--apart", "deep")
	require.Regexp(t, `(?m)^front\.show +gateway .* remote +local .*\n  back\.get +front .*\n    deep\.look +back .* remote +remote `, out)
	require.NotContains(t, out, "loop")
	require.Contains(t, verb(exit.OK, "/parallel"), "back.get ×4 (parallel)")
	require.Contains(t, verb(exit.Failed, "/nowhere"), "name a route that has had a request: GET /lanes, GET /long,")
	require.Contains(t, verb(exit.Usage, "--apart", "back", "deep"), "with commas")
	require.Contains(t, verb(exit.Usage, "--apart", "bak"), "the modules are back, deep, front, gateway")
	require.Contains(t, verb(exit.Usage, "--rtt", "-1ms"), "from 0s to 10s")
}
