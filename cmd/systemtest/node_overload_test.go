//go:build linux

package systemtest

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// onCore returns a function that pins a command to one core.
func onCore(core int) func(*exec.Cmd) {
	return func(c *exec.Cmd) {
		c.Args = append([]string{"taskset", "-c", strconv.Itoa(core), c.Path}, c.Args[1:]...)
		c.Path = "taskset"
		if path, err := exec.LookPath("taskset"); err == nil {
			c.Path = path
		}
	}
}

// responsesPerCPUSecond returns the successful responses per second of the node's CPU time. Other programs on the machine change that
// little.
func (t loadResult) responsesPerCPUSecond() float64 { return float64(t.Succeeded) / t.CPU.Seconds() }

// rateOver returns the successful responses per second of a load with this duration.
func (t loadResult) rateOver(duration time.Duration) float64 {
	return float64(t.Succeeded) / duration.Seconds()
}

// startLoadProcess starts a process that sends requests to the node. The returned function waits for its result.
func (p *process) startLoadProcess(t testing.TB, v loadSpec, how func(*exec.Cmd)) func() loadResult {
	t.Helper()
	v.NodePID, v.Address = p.PID(), strings.TrimPrefix(p.URL, "http://")
	return v.start(t, how)
}

// start starts a process that sends this load. The returned function waits for its result.
func (v *loadSpec) start(t testing.TB, how func(*exec.Cmd)) func() loadResult {
	t.Helper()
	in, err := json.Marshal(v)
	require.NoError(t, err)
	clients := exec.CommandContext(t.Context(), os.Args[0])
	clients.Env = append(os.Environ(), loadProcessVariable+"=1")
	var out bytes.Buffer
	clients.Stdin, clients.Stdout = bytes.NewReader(in), &out
	how(clients)
	require.NoError(t, clients.Start())
	return func() (sum loadResult) {
		t.Helper()
		require.NoError(t, clients.Wait())
		require.NoError(t, json.Unmarshal(out.Bytes(), &sum))
		return sum
	}
}

// The loads that TestOverload compares. The node can just serve the baseline.
const (
	baselineClients, baselineDuration = 32, 2 * time.Second
	overloadClients, overloadDuration = 1000, 5 * time.Second
)

// loadRunner runs a load to its end. Its arguments are the fields of a loadSpec.
type loadRunner func(clients int, rate float64, duration time.Duration) loadResult

// measureOverload returns the throughput and the latency under overload, relative to the baseline. The clients send excess times the
// baseline's rate, or as fast as they can if excess is 0. The results are medians of three rounds, because the speed of a shared machine
// changes within seconds.
func (run loadRunner) measureOverload(t *testing.T, excess float64) (throughput, latency float64) {
	t.Helper()
	var throughputs, latencies []float64
	for range 3 {
		baseline := run(baselineClients, 0, baselineDuration)
		over := run(overloadClients, excess*baseline.rateOver(baselineDuration), overloadDuration)
		require.Zero(t, over.Failed, over.FirstFailure)
		throughput = over.responsesPerCPUSecond() / baseline.responsesPerCPUSecond()
		t.Logf("%.2f of the baseline's throughput, in %s instead of %s, %d turns instead of %d, %d refused", throughput,
			over.Median.Round(time.Microsecond), baseline.Median.Round(time.Microsecond), over.MedianTurns, baseline.MedianTurns, over.Refused)
		throughputs = append(throughputs, throughput)
		latencies = append(latencies, float64(over.MedianTurns)/float64(baseline.MedianTurns))
	}
	slices.Sort(throughputs)
	slices.Sort(latencies)
	return throughputs[1], latencies[1]
}

// bareThroughputRatio returns the throughput of a bare net/http handler under overload, relative to its baseline. So many connections
// slow down any server whose requests are cheap, by a share that depends on the machine.
func bareThroughputRatio(t *testing.T) float64 {
	t.Helper()
	bare := startBenchServer(t)
	require.NoError(t, exec.CommandContext(t.Context(), "taskset", "-a", "-p", "-c", "0", strconv.Itoa(bare.pid)).Run())
	run := loadRunner(func(clients int, rate float64, duration time.Duration) loadResult {
		load := loadSpec{Address: bare.addr, NodePID: bare.pid, User: "ada", Clients: clients, Rate: rate, Duration: duration}
		return load.start(t, onCore(1))()
	})
	ratio, _ := run.measureOverload(t, 0)
	t.Logf("a bare handler keeps %.2f of its throughput", ratio)
	return min(ratio, 1)
}

// TestOverload checks that a node keeps its throughput and a bounded latency under three times its capacity, or 1,000 eager clients.
// Soon afterwards it must refuse nothing.
//
// The node and the clients have one core each. For reads, the bound is lowered by what a bare handler loses too.
func TestOverload(t *testing.T) {
	testenv.LongProof(t) // not parallel: it needs the machine for itself
	requireTools(t, "taskset")
	if runtime.NumCPU() < 2 {
		t.Skip("node and clients need a core each")
	}
	dir := t.TempDir()
	node := launchWith(t, dir, onCore(0))
	node.AwaitStarted()
	ada := &apiClient{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	for _, kind := range []struct {
		name   string
		orders int
		// unavoidable is the throughput ratio that the number of connections alone causes.
		unavoidable float64
	}{{"reads", 0, bareThroughputRatio(t)}, {"mixed", 2, 1}, {"orders", 10, 1}} {
		t.Run(kind.name, func(t *testing.T) {
			run := loadRunner(func(clients int, rate float64, duration time.Duration) loadResult {
				node.AwaitEventsDelivered() // or this load would pay for the events of the one before
				load := loadSpec{Token: ada.token, User: id, Orders: kind.orders, Clients: clients, Rate: rate, Duration: duration}
				return node.startLoadProcess(t, load, onCore(1))()
			})
			capacity := run(baselineClients, 0, baselineDuration).rateOver(baselineDuration)
			for _, excess := range []float64{0, 3} {
				throughput, latency := run.measureOverload(t, excess)
				require.GreaterOrEqual(t, throughput, minThroughputRatio*kind.unavoidable, "excess %v", excess)
				require.LessOrEqual(t, latency, maxLatencyRatio, "excess %v", excess)
			}
			run(baselineClients, capacity/4, baselineDuration)
			require.Zero(t, run(baselineClients, capacity/4, baselineDuration).Refused)
		})
	}
}

// The bounds of TestOverload, relative to the results with 32 clients. They are limits, not expected values.
const (
	minThroughputRatio = 0.7
	maxLatencyRatio    = 10.0
)

// TestRestartUnderOverload checks that no request fails when the only node of a module restarts while its gateway is saturated.
func TestRestartUnderOverload(t *testing.T) {
	testenv.Deep(t)
	s := startSplit(t, t.TempDir())
	ada := &apiClient{t: t, url: s.gateway.URL}
	id := ada.register("ada@example.com")
	over := s.gateway.startLoadProcess(t, loadSpec{Token: ada.token, User: id, Orders: 5, Clients: 200, Duration: 5 * time.Second}, func(*exec.Cmd) {})
	for range 3 {
		s.order.Stop()
		s.order = s.launch("order")
		s.order.AwaitStarted()
	}
	all := over()
	t.Logf("%d answered, %d refused, median %s", all.Succeeded, all.Refused, all.Median)
	require.Zero(t, all.Failed)
	require.Zero(t, all.Refused)
}
