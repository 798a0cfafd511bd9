package systemtest

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/cmd/systemtest/testdata/shapes"
	"holon/transport/runtime/testkit/testenv"
)

func shapesBinary(t *testing.T) string {
	t.Helper()
	path, err := exec.LookPath("shapes")
	require.NoError(t, err)
	return path
}

// runMeter runs holon meter against the admin address node, and returns its result.
func runMeter(t *testing.T, path, node string, args ...string) (m admin.RouteCallReport) {
	t.Helper()
	out := runBinary(t, path, append([]string{"meter", "--config", "none", "--admin", node, "-o", "json"}, args...)...)
	require.NoError(t, json.Unmarshal(out, &m))
	return m
}

// TestMeter checks that holon meter counts the calls of each route over all gateways, and reports loops and forecasts. The command
// connects to a node without a gateway.
func TestMeter(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	path, dir := shapesBinary(t), t.TempDir()
	first := startBinary(t, path, dir, "-m", "gateway,back")
	var status admin.NodeStatus
	first.GetAdminJSON("/status", &status)
	asked := startBinary(t, path, dir, "-m", "front,deep", "--name", "n2", "--join", status.Addresses["gossip"])
	second := startBinary(t, path, dir, "-m", "gateway", "--name", "n3", "--join", status.Addresses["gossip"])
	require.Eventually(t, func() bool {
		var m admin.RouteCallReport
		return admin.Client{AdminAddr: asked.Admin}.Get(t.Context(), "/meter", &m) == nil && len(m.Gateways) == 2
	}, time.Minute, 10*time.Millisecond, "gossip tells n2 that n3 is ready")
	command := func(code int, args ...string) string {
		t.Helper()
		c := exec.CommandContext(t.Context(), path, append([]string{"meter", "--config", "none", "--admin", asked.Admin}, args...)...)
		c.Env = nodetest.CleanEnv()
		out, _ := c.CombinedOutput()
		require.Equal(t, code, c.ProcessState.ExitCode(), "%s", out)
		return string(out)
	}
	require.Contains(t, command(exit.OK), "no route has had a request")

	for _, gateway := range []*process{first, second} {
		for name := range shapes.Routes {
			(&apiClient{t: t, url: gateway.URL}).expect(200, "GET", "/"+name, "")
		}
	}
	m := runMeter(t, path, asked.Admin, "--apart", "none")
	require.Equal(t, []string{"n1", "n3"}, m.Gateways)
	got := make(map[string][3]int)
	for _, r := range m.Routes {
		got[r.Route] = [3]int{int(r.Requests), r.Calls.Median, r.SequentialCalls.Median}
		require.Less(t, r.Forecast, r.Took, "%s gets its network time back", r.Route)
	}
	require.Equal(t, map[string][3]int{
		"GET /one": {2, 1, 1}, "GET /nested": {2, 3, 3}, "GET /loop": {2, 11, 11}, "GET /long": {2, 201, 201}, "GET /parallel": {2, 5, 2}, "GET /lanes": {2, 5, 3},
	}, got)

	out := command(exit.OK, "--apart", "back,deep", "--rtt", "1s")
	require.Regexp(t, `(?m)^GET /loop +2 +11 +11 +\S+ +10(\.\d+)?s +back, front$`, out)
	require.Contains(t, out, "forecast for front,gateway | back,deep, with a round trip of 1s")
	require.Regexp(t, `loop: in GET /long, front calls back\.get up to 200 times in a row \(\S*shapes\.go:\d+\)`, out)
	require.NotContains(t, out, "loop: in GET /parallel")
	out = command(exit.OK, "GET", "/nested", "--apart", "deep")
	require.Regexp(t, `(?m)^front\.show +gateway .* remote +local .*\n  back\.get +front .*\n    deep\.look +back .* remote +remote `, out)
	require.NotContains(t, out, "loop")
	require.Contains(t, command(exit.OK, "/parallel"), "back.get ×4 (parallel)")
	require.Contains(t, command(exit.Failed, "/nowhere"), "name a route that has had a request: GET /lanes, GET /long,")
	require.Contains(t, command(exit.Usage, "--apart", "back", "deep"), "with commas")
	require.Contains(t, command(exit.Usage, "--apart", "bak"), "the modules are back, deep, front, gateway")
	require.Contains(t, command(exit.Usage, "--rtt", "-1ms"), "from 0s to 10s")
}

// TestForecast checks that the meter's forecast for a single process matches the times measured with a node for each module. It needs
// an idle machine:
//
//	HOLON_TEST_LONG=1 go test ./cmd/systemtest -run TestForecast -v
//
// One client sends 64 requests to each of 13 routes, both to a single process and to a split program. The split program has the delay of
// "holon chaos --rtt". The test compares the forecast of the single process with the median that the split program's gateway measures.
//
// The meter's 0.35 ms for a remote call is calibrated with this test. A call costs more on a slower or busy machine, so the forecast is too
// low there. docs/performance.md has the forecast's accuracy.
func TestForecast(t *testing.T) {
	testenv.LongProof(t)
	grants, err := goBuild("../../docs/examples/grants", "grants")
	require.NoError(t, err)
	for _, p := range []struct {
		name, path string
		routes     int
		// prepare returns a function that requests each route once.
		prepare func(*apiClient) (round func())
	}{{"shapes", shapesBinary(t), 5, prepareShapesRequests}, {"holon", binary, 3, prepareHolonRequests}, {"grants", grants, 5, prepareGrantsRequests}} {
		for _, rtt := range []time.Duration{time.Millisecond, 5 * time.Millisecond} {
			t.Run(p.name+"/"+rtt.String(), func(t *testing.T) {
				whole := startBinary(t, p.path, t.TempDir())
				url, node := startSplitWithDelay(t, p.path, rtt)
				useWhole, useSplit := p.prepare(&apiClient{t: t, url: whole.URL}), p.prepare(&apiClient{t: t, url: url})
				for range forecastRounds { // alternate, because the speed of the disk drifts
					useWhole()
					useSplit()
				}
				require.Equal(t, p.routes, compareForecast(t, runMeter(t, p.path, whole.Admin, "--rtt", rtt.String()), runMeter(t, p.path, node)))
			})
		}
	}
}

// forecastRounds is how many requests of a route the meter keeps.
const forecastRounds = 64

// compareForecast returns how many routes it has compared. The meter assumes a fixed cost for a call to another node, but the real one
// depends on the processor. So each forecast is first corrected by the median cost of this run.
func compareForecast(t *testing.T, before, after admin.RouteCallReport) int {
	t.Helper()
	// Routes with fewer requests only prepared the others.
	routes := slices.DeleteFunc(before.Routes, func(r admin.RouteCallSummary) bool { return r.Requests < forecastRounds })
	var measured, costs []time.Duration
	for _, r := range routes {
		split := after.Routes[slices.IndexFunc(after.Routes, func(o admin.RouteCallSummary) bool { return o.Route == r.Route })]
		require.Equal(t, [2]int{r.Calls.Median, r.SequentialCalls.Median}, [2]int{split.Calls.Median, split.SequentialCalls.Median}, r.Route)
		measured, costs = append(measured, split.Took), append(costs, (split.Took-r.Took)/time.Duration(r.SequentialCalls.Median)-before.RTT)
	}
	slices.Sort(costs)
	cost := costs[len(costs)/2]
	t.Logf("a call to another node costs %s beside the round trip; the meter assumes %s", cost, before.RemoteCallOverhead)
	for i, r := range routes {
		t.Logf("%-30s %2d calls, %2d in a row: %s, forecast %s, measured %s", r.Route, r.Calls.Median, r.SequentialCalls.Median, r.Took, r.Forecast, measured[i])
		require.InEpsilon(t, measured[i], r.Forecast+time.Duration(r.SequentialCalls.Median)*(cost-before.RemoteCallOverhead), 0.2, r.Route)
	}
	return len(routes)
}

// startSplitWithDelay runs a program with a node for each module and a network delay, until the test ends. It returns the public URL
// and an admin address.
func startSplitWithDelay(t *testing.T, path string, rtt time.Duration) (url, node string) {
	t.Helper()
	chaos := spawn(t, nodetest.Program{Path: path}.Command("chaos", "--faults", "none", "--rtt", rtt.String(), "--",
		"sh", "-c", `echo "split at $CHAOS_URL in $HOLON_DATA_DIR"; exec sleep 600`))
	t.Cleanup(func() {
		chaos.Signal(os.Interrupt)
		chaos.Wait()
	})
	found := chaos.AwaitOutputMatch(`split at (http\S+) in (.+)\n`)
	nodes, err := admin.LocalNodeClients(testedProgram, found[2])
	require.NoError(t, err)
	return found[1], nodes[0].AdminAddr
}

func prepareShapesRequests(p *apiClient) func() {
	return func() {
		for name := range shapes.Routes {
			if name != "long" { // each request to it takes a second
				p.expect(200, "GET", "/"+name, "")
			}
		}
	}
}

func prepareHolonRequests(p *apiClient) func() {
	p.register("ada@example.com")
	return func() {
		order := p.expect(201, "POST", "/orders", oneBookOrder).field(p.t, "id")
		p.expect(200, "GET", "/orders/"+order, "")
		p.expect(200, "GET", "/orders", "")
	}
}

func prepareGrantsRequests(p *apiClient) func() {
	p.register("ada@example.com")
	applications := "/orgs/" + p.foundForGrants() + "/applications"
	const proposal = `{"title":"Choir","summary":"","fund_id":1,"cents":100}`
	return func() {
		p.expect(201, "POST", applications, proposal)
		p.expect(200, "PUT", applications+"/1", proposal)
		p.expect(200, "GET", applications+"/1", "")
		p.expect(200, "GET", applications+"/1/documents", "")
		p.expect(200, "GET", applications+"?search=choir", "")
	}
}
