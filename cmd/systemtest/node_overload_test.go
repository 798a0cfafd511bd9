//go:build linux

package systemtest

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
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

// bareThroughputRatio returns the throughput of a bare net/http handler with 1,000 clients, relative to that with 32. So many connections
// slow down any server whose requests are cheap, by a share that depends on the machine.
func bareThroughputRatio(t *testing.T) float64 {
	t.Helper()
	bare := startBenchServer(t)
	require.NoError(t, exec.CommandContext(t.Context(), "taskset", "-a", "-p", "-c", "0", strconv.Itoa(bare.pid)).Run())
	throughput := func(clients int) float64 {
		load := loadSpec{Address: bare.addr, NodePID: bare.pid, User: "ada", Clients: clients, Duration: 5 * time.Second}
		return load.start(t, onCore(1))().responsesPerCPUSecond()
	}
	ratio := throughput(1000) / throughput(32)
	t.Logf("a bare handler: %.2f of what it can do", ratio)
	return min(ratio, 1)
}

// TestOverload checks that a node keeps its throughput and a bounded latency under three times its capacity, or 1,000 eager clients.
// Soon afterwards it must refuse nothing.
//
// The node and the clients have one core each. The baseline is 32 clients, which the node can just serve. For reads, it is lowered by what
// a bare handler loses too.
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
			ask := func(clients int, rate float64, lasts time.Duration) loadResult {
				return node.startLoadProcess(t, loadSpec{Token: ada.token, User: id, Orders: kind.orders, Clients: clients, Rate: rate, Duration: lasts}, onCore(1))()
			}
			ask(32, 0, time.Second)
			full := ask(32, 0, 5*time.Second)
			rate := float64(full.Succeeded) / 5
			for name, over := range map[string]loadResult{"closed": ask(1000, 0, 10*time.Second), "open": ask(1000, 3*rate, 10*time.Second)} {
				t.Logf("%s: %.2f of what it can do, in %s instead of %s, %d turns instead of %d, %d refused a second", name, over.responsesPerCPUSecond()/full.responsesPerCPUSecond(),
					over.Median.Round(time.Microsecond), full.Median.Round(time.Microsecond), over.MedianTurns, full.MedianTurns, over.Refused/10)
				require.Zero(t, over.Failed)
				require.GreaterOrEqual(t, over.responsesPerCPUSecond(), minThroughputRatio*kind.unavoidable*full.responsesPerCPUSecond())
				require.LessOrEqual(t, over.MedianTurns, maxLatencyRatio*full.MedianTurns)
			}
			ask(32, rate/4, 2*time.Second)
			require.Zero(t, ask(32, rate/4, 2*time.Second).Refused)
		})
	}
}

// The bounds of TestOverload, relative to the results with 32 clients. They are limits, not expected values.
const (
	minThroughputRatio = 0.7
	maxLatencyRatio    = 10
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
