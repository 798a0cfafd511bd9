package systemtest

import (
	"encoding/json"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/shapes"
	"holon/modules/modulestest/testenv"
)

// TestForecast loads a program in one process, and compares the forecast for each route with what the gateway measures when each module
// has its own node. It needs an idle machine.
func TestForecast(t *testing.T) {
	testenv.LongProof(t)
	conduit, err := goBuild("../../docs/examples/conduit", "conduit")
	require.NoError(t, err)
	for _, p := range []struct {
		name, path string
		routes     int
		// prepare returns what requests each route once.
		prepare func(*person) (round func())
	}{{"shapes", shapesBinary(t), 5, useShapes}, {"holon", binary, 3, useHolon}, {"conduit", conduit, 5, useConduit}} {
		for _, rtt := range []time.Duration{time.Millisecond, 5 * time.Millisecond} {
			t.Run(p.name+"/"+rtt.String(), func(t *testing.T) {
				whole := startBinary(t, p.path, t.TempDir())
				url, node := splitWithDelay(t, p.path, rtt)
				useWhole, useSplit := p.prepare(&person{t: t, url: whole.URL}), p.prepare(&person{t: t, url: url})
				for range forecastRounds { // by turns, because the speed of the disk drifts
					useWhole()
					useSplit()
				}
				require.Equal(t, p.routes, compareForecast(t, meterOf(t, p.path, whole.Admin, "--rtt", rtt.String()), meterOf(t, p.path, node)))
			})
		}
	}
}

// forecastRounds is how many requests of a route the meter keeps.
const forecastRounds = 64

// compareForecast returns how many routes it has compared. The meter assumes a fixed cost for a call to another node, but the real one
// depends on the processor. So each forecast is first corrected by the median cost of this run.
func compareForecast(t *testing.T, before, after admin.Meter) int {
	t.Helper()
	// Routes with fewer requests only prepared the others.
	routes := slices.DeleteFunc(before.Routes, func(r admin.MeterRoute) bool { return r.Requests < forecastRounds })
	var measured, costs []time.Duration
	for _, r := range routes {
		split := after.Routes[slices.IndexFunc(after.Routes, func(o admin.MeterRoute) bool { return o.Route == r.Route })]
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

// splitWithDelay runs a program with a node for each module until the test ends, and returns its URL and an admin port.
func splitWithDelay(t *testing.T, path string, rtt time.Duration) (url, node string) {
	t.Helper()
	chaos := spawn(t, nodetest.Program{Path: path}.Command("chaos", "--faults", "none", "--rtt", rtt.String(), "--",
		"sh", "-c", `echo "split at $CHAOS_URL in $HOLON_DATA_DIR"; exec sleep 600`))
	t.Cleanup(func() {
		chaos.Signal(os.Interrupt)
		chaos.Wait()
	})
	found := chaos.AwaitMatch(`split at (http\S+) in (.+)\n`)
	nodes, err := admin.RecordedNodes(tested, found[2])
	require.NoError(t, err)
	return found[1], nodes[0].AdminAddr
}

func useShapes(p *person) func() {
	return func() {
		for name := range shapes.Routes {
			if name != "long" { // a second for each request
				p.ask(200, "GET", "/"+name, "")
			}
		}
	}
}

func useHolon(p *person) func() {
	p.register("ada@example.com")
	return func() {
		order := p.ask(201, "POST", "/orders", oneBook).field(p.t, "id")
		p.ask(200, "GET", "/orders/"+order, "")
		p.ask(200, "GET", "/orders", "")
	}
}

func useConduit(p *person) func() {
	var answer struct {
		User    struct{ Token string }
		Article struct{ Slug string }
	}
	read := func(code int, method, path, body string) {
		require.NoError(p.t, json.Unmarshal(p.ask(code, method, "/api"+path, body, "Authorization", "Token "+answer.User.Token).raw, &answer))
	}
	signUp := `{"user":{"username":"ada","email":"ada@example.com","password":"correct horse"}}`
	require.NoError(p.t, json.Unmarshal(p.ask(201, "POST", "/api/users", signUp).raw, &answer))
	return func() {
		read(201, "POST", "/articles", `{"article":{"title":"t","description":"d","body":"b","tagList":["go"]}}`)
		read(200, "GET", "/articles/"+answer.Article.Slug, "")
		read(200, "GET", "/articles?author=ada&favorited=ada", "")
		read(200, "GET", "/articles/feed", "")
		read(200, "GET", "/profiles/ada", "")
	}
}
