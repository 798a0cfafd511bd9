package rpc

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// maxCallers is the highest number of concurrent callers.
const maxCallers = 64

// TestCallsSucceed checks that each RPC stack returns the requested user, and that a wrong user is detected.
func TestCallsSucceed(t *testing.T) {
	for _, p := range rpcStacks {
		t.Run(p.name, func(t *testing.T) {
			call, closeClient := p.dial(t, startServer(t, p.name).addr)
			defer closeClient()
			require.NoError(t, call(t.Context(), testUser.ID))
			require.ErrorIs(t, call(t.Context(), "nobody"), errWrongUser)
		})
	}
}

// BenchmarkRemote measures a call over loopback with 1, 16 and 64 concurrent callers. It reports the CPU time of client and server
// together.
func BenchmarkRemote(b *testing.B) {
	servers := make([]serverProcess, len(rpcStacks))
	for i, p := range rpcStacks {
		servers[i] = startServer(b, p.name)
	}
	for _, callers := range []int{1, 16, maxCallers} {
		for i, p := range rpcStacks {
			b.Run(fmt.Sprintf("callers=%d/%s", callers, p.name), func(b *testing.B) { measure(b, p, servers[i], callers) })
		}
	}
}

// BenchmarkProof compares holon's calls with and without mutual TLS.
//
// Each ratio is the median of 11 rounds, in which the two take turns. The range in docs/performance.md covers 1 to 64 concurrent calls.
func BenchmarkProof(b *testing.B) { compare(b, rpcStacks[0], rpcStacks[1]) }

// BenchmarkGRPC compares holon's calls with those of grpc-go, both without TLS.
//
// Each ratio is the median of 11 rounds, in which the two take turns.
func BenchmarkGRPC(b *testing.B) { compare(b, rpcStacks[2], rpcStacks[0]) }

// compare reports the CPU time and the call rate of other as multiples of base. It alternates between the two, and reports the
// medians.
func compare(b *testing.B, base, other rpcStack) {
	const rounds = 11
	for _, callers := range []int{1, 16, maxCallers} {
		calls := 4000 + 600*callers // enough for some tenths of a CPU second, because /proc counts in hundredths
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			var servers [2]serverProcess
			var run [2]func(int)
			for i, p := range []rpcStack{base, other} {
				servers[i] = startServer(b, p.name)
				call, closeClient := p.dial(b, servers[i].addr)
				defer closeClient()
				run[i] = newCallRunner(b, call, callers)
				run[i](calls)
			}
			for range b.N {
				var ratios, rates []float64
				for range rounds {
					var cpuTime, wallTime [2]time.Duration
					for i, s := range servers {
						before, began := ownCPUTime(b)+processCPUTime(b, s.pid), time.Now()
						run[i](calls)
						wallTime[i] = time.Since(began)
						cpuTime[i] = ownCPUTime(b) + processCPUTime(b, s.pid) - before
					}
					ratios = append(ratios, float64(cpuTime[1])/float64(cpuTime[0]))
					rates = append(rates, float64(wallTime[0])/float64(wallTime[1]))
				}
				slices.Sort(ratios)
				b.ReportMetric(ratios[rounds/2], "x-cpu")
				slices.Sort(rates)
				b.ReportMetric(rates[rounds/2], "x-rate")
			}
		})
	}
}

func measure(b *testing.B, p rpcStack, s serverProcess, callers int) {
	call, closeClient := p.dial(b, s.addr)
	defer closeClient()
	run := newCallRunner(b, call, callers)
	run(100 * callers) // warm up connections and buffers
	before := ownCPUTime(b) + processCPUTime(b, s.pid)
	b.ReportAllocs()
	b.ResetTimer()
	run(b.N)
	b.StopTimer()
	cpuTime := ownCPUTime(b) + processCPUTime(b, s.pid) - before
	b.ReportMetric(float64(cpuTime.Nanoseconds())/1e3/float64(b.N), "cpu-µs/call")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "calls/s")
}

// newCallRunner returns a function that makes a given number of calls, shared among concurrent callers.
func newCallRunner(b *testing.B, call func(context.Context, string) error, callers int) func(calls int) {
	ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
	b.Cleanup(cancel)
	return func(calls int) {
		var left atomic.Int64
		left.Store(int64(calls))
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				for left.Add(-1) >= 0 {
					if err := call(ctx, testUser.ID); err != nil {
						b.Error(err)
						return
					}
				}
			})
		}
		all.Wait()
	}
}

// serverProcess is a child process that serves the call.
type serverProcess struct {
	addr string
	pid  int
}

// startServer runs the test binary as the server of the named RPC stack, until the test ends.
func startServer(t testing.TB, kind string) serverProcess {
	_, err := sharedAuthority()
	require.NoError(t, err)
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), serverVariable+"="+kind)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, in.Close())
		require.NoError(t, cmd.Wait())
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	return serverProcess{addr: strings.TrimSpace(line), pid: cmd.Process.Pid}
}

// ownCPUTime returns the user and system CPU time of this process.
func ownCPUTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// processCPUTime returns the user and system CPU time of another process.
func processCPUTime(b *testing.B, pid int) time.Duration {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		b.Skipf("the CPU time of a process is read from /proc: %v", err)
	}
	_, after, _ := strings.Cut(string(raw), ") ")
	var ticks int64
	for _, f := range strings.Fields(after)[11:13] { // utime and stime, the 14th and 15th field
		n, err := strconv.ParseInt(f, 10, 64)
		require.NoError(b, err)
		ticks += n
	}
	const perSecond = 100 // USER_HZ, the same on every Linux
	return time.Duration(ticks) * time.Second / perSecond
}
