package systemtest

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkHTTP asks over 64 connections and reports the CPU time that the serving process, not the asking one, took
// for a request, beside a bare net/http handler. The two take turns, and each figure is the median of the rounds.
func BenchmarkHTTP(b *testing.B) {
	const rounds, requests = 7, 20_000
	bare, node := startPeer(b), start(b, b.TempDir())
	ada := &person{t: b, url: node.URL}
	id := ada.register("ada@example.com")
	beside := func(b *testing.B, want int, request func() *http.Request) {
		all := make(figures)
		for range b.N * rounds {
			least, _ := sendAll(b, requests, bare.pid, func() *http.Request {
				return newRequest(b, http.MethodGet, "http://"+bare.addr+"/users/u1", "", "")
			}, http.StatusOK)
			before := cpuOf(b, node.PID())
			_, rate := sendAll(b, requests, node.PID(), request, want)
			node.AwaitDelivered() // its events are a part of an order
			cpu := float64((cpuOf(b, node.PID()) - before).Microseconds()) / requests
			all.add("bare-cpu-µs/op", least)
			all.add("cpu-µs/op", cpu)
			all.add("x-bare-cpu", cpu/least)
			all.add("req/s", rate)
		}
		all.report(b)
	}
	b.Run("get-user", func(b *testing.B) {
		beside(b, http.StatusOK, func() *http.Request { return newRequest(b, http.MethodGet, node.URL+"/users/"+id, ada.token, "") })
	})
	var keys atomic.Int64
	b.Run("place-order", func(b *testing.B) {
		beside(b, http.StatusCreated, func() *http.Request {
			r := newRequest(b, http.MethodPost, node.URL+"/orders", ada.token, oneBook)
			r.Header.Set("Idempotency-Key", strconv.FormatInt(keys.Add(1), 10))
			return r
		})
	})
}

// figures are what the rounds of a benchmark have measured, by unit.
type figures map[string][]float64

func (f figures) add(unit string, value float64) { f[unit] = append(f[unit], value) }

// report reports the medians.
func (f figures) report(b *testing.B) {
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
	before, began := cpuOf(b, pid), time.Now()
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
	return float64((cpuOf(b, pid) - before).Microseconds()) / float64(n), float64(n) / time.Since(began).Seconds()
}

// cpuOf is the CPU time that a process has taken, user and system.
func cpuOf(b testing.TB, pid int) time.Duration {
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
