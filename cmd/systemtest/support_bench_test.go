package systemtest

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// earlierBinaryVariable names an earlier binary of holon, which BenchmarkProxy and BenchmarkBackup then measure too.
const earlierBinaryVariable = "HOLON_BENCH_EARLIER"

// measurements has the results of a benchmark's rounds, by unit.
type measurements map[string][]float64

func (f measurements) add(unit string, value float64) { f[unit] = append(f[unit], value) }

// report reports the medians.
func (f measurements) report(b *testing.B) {
	for unit, values := range f {
		b.ReportMetric(slices.Sorted(slices.Values(values))[len(values)/2], unit)
	}
	b.ReportMetric(0, "ns/op")
}

func newRequest(b *testing.B, method, url, token, body string) *http.Request {
	r, err := http.NewRequestWithContext(b.Context(), method, url, bytes.NewBufferString(body))
	require.NoError(b, err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	return r
}

// sendAll sends n requests over 64 connections. It returns the CPU time that a process took for each, in microseconds, and their rate.
func sendAll(b *testing.B, n, pid int, request func() *http.Request, want int) (cpu, rate float64) {
	const connections = 64
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: connections}}
	defer client.CloseIdleConnections()
	var next atomic.Int64
	before, began := mustCPUTime(b, pid), time.Now()
	var wg sync.WaitGroup
	for range connections {
		wg.Go(func() {
			for next.Add(1) <= int64(n) {
				resp, err := client.Do(request())
				if err != nil {
					b.Error(err)
					return
				}
				if resp.StatusCode != want {
					text, _ := io.ReadAll(resp.Body)
					b.Errorf("status %d: %s", resp.StatusCode, text)
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
				if resp.StatusCode != want {
					return
				}
			}
		})
	}
	wg.Wait()
	return float64((mustCPUTime(b, pid) - before).Microseconds()) / float64(n), float64(n) / time.Since(began).Seconds()
}

// mustCPUTime is the CPU time that a process has taken, user and system.
func mustCPUTime(b testing.TB, pid int) time.Duration {
	took, err := cpuTime(pid)
	if err != nil {
		b.Skipf("the CPU time of a process is read from /proc: %v", err)
	}
	return took
}

func cpuTime(pid int) (time.Duration, error) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	_, after, _ := strings.Cut(string(raw), ") ")
	fields := strings.Fields(after) // from the third on; utime and stime are the 14th and 15th
	var ticks int64
	for _, f := range fields[11:13] {
		n, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return 0, err
		}
		ticks += n
	}
	const perSecond = 100 // USER_HZ, the same on every Linux
	return time.Duration(ticks) * time.Second / perSecond, nil
}

// totalCPUTime is the CPU time that nodes have taken together.
func totalCPUTime(b *testing.B, nodes []*process) (sum time.Duration) {
	for _, p := range nodes {
		sum += mustCPUTime(b, p.PID())
	}
	return sum
}

// wrkGet has wrk send GET requests to a URL, and returns their rate. token may be empty.
func wrkGet(b *testing.B, url, token string, seconds int, more ...string) float64 {
	b.Helper()
	if token != "" {
		more = append(more, "-H", "Authorization: Bearer "+token)
	}
	return wrk(b, seconds, nil, append(more, url)...)
}

// wrk runs wrk with 64 connections, requires that no request fails, and returns the requests per second.
func wrk(b *testing.B, seconds int, env []string, args ...string) float64 {
	b.Helper()
	cmd := exec.CommandContext(b.Context(), "wrk", append([]string{"-t1", "-c64", fmt.Sprintf("-d%ds", seconds)}, args...)...)
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.CombinedOutput()
	require.NoError(b, err, "%s", out)
	require.NotRegexp(b, wrkErrors, string(out))
	found := wrkRate.FindStringSubmatch(string(out))
	require.Len(b, found, 2, "%s", out)
	rate, err := strconv.ParseFloat(found[1], 64)
	require.NoError(b, err)
	return rate
}
