package systemtest

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// BenchmarkHTTP reports the server's CPU time per request over 64 connections, compared with a bare net/http handler. The two take
// turns, and each figure is the median of the rounds.
//
// The bare handler uses encoding/json. The figures in docs/performance.md are from one run.
func BenchmarkHTTP(b *testing.B) {
	const rounds, requests = 7, 20_000
	bare, node := startBenchServer(b), start(b, b.TempDir())
	ada := &apiClient{t: b, url: node.URL}
	id := ada.register("ada@example.com")
	beside := func(b *testing.B, want int, request func() *http.Request) {
		all := make(measurements)
		for range b.N * rounds {
			least, _ := sendAll(b, requests, bare.pid, func() *http.Request {
				return newRequest(b, http.MethodGet, "http://"+bare.addr+"/users/u1", "", "")
			}, http.StatusOK)
			before := mustCPUTime(b, node.PID())
			_, rate := sendAll(b, requests, node.PID(), request, want)
			node.AwaitEventsDelivered() // the cost of an order includes its events
			cpu := float64((mustCPUTime(b, node.PID()) - before).Microseconds()) / requests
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
			r := newRequest(b, http.MethodPost, node.URL+"/orders", ada.token, oneBookOrder)
			r.Header.Set("Idempotency-Key", strconv.FormatInt(keys.Add(1), 10))
			return r
		})
	})
}

// BenchmarkKeepRequests reports how much more CPU time a read and an order take with keep_requests. A node with the setting and a node
// without it take the same load in turns, and each figure is the median of the rounds.
func BenchmarkKeepRequests(b *testing.B) {
	const rounds, requests = 5, 5_000
	var loads [2]func(isOrder bool) float64
	for i, keep := range []string{"0", "500"} {
		node := start(b, b.TempDir(), "--keep-requests", keep)
		ada := &apiClient{t: b, url: node.URL}
		id := ada.register("ada@example.com")
		loads[i] = func(isOrder bool) float64 {
			method, path, body, want := http.MethodGet, "/users/"+id, "", http.StatusOK
			if isOrder {
				method, path, body, want = http.MethodPost, "/orders", oneBookOrder, http.StatusCreated
			}
			before := mustCPUTime(b, node.PID())
			sendAll(b, requests, node.PID(), func() *http.Request { return newRequest(b, method, node.URL+path, ada.token, body) }, want)
			node.AwaitEventsDelivered()
			return float64((mustCPUTime(b, node.PID()) - before).Microseconds()) / requests
		}
	}
	for _, name := range []string{"get-user", "place-order"} {
		b.Run(name, func(b *testing.B) {
			all := make(measurements)
			for range b.N * rounds {
				off, on := loads[0](name == "place-order"), loads[1](name == "place-order")
				all.add("off-cpu-µs/op", off)
				all.add("on-cpu-µs/op", on)
				all.add("x-off-cpu", on/off)
			}
			all.report(b)
		})
	}
}

// wrkSeconds is how long each load of BenchmarkOrders lasts.
const wrkSeconds = 6

var (
	wrkRate   = regexp.MustCompile(`Requests/sec:\s+([0-9.]+)`)
	wrkErrors = regexp.MustCompile(`Non-2xx or 3xx responses: \d+|Socket errors: .*`)
)

// BenchmarkOrders reports how many durable orders a second a node takes from wrk on the same machine. The orders have idempotency
// keys, and each run ends when all events are delivered.
//
// SQLite takes about two fifths of an order's CPU time, and JSON a tenth.
func BenchmarkOrders(b *testing.B) {
	wrk, err := exec.LookPath("wrk")
	if err != nil {
		b.Skip("wrk is not installed: apt-get install wrk")
	}
	script, err := filepath.Abs(filepath.Join("testdata", "wrk", "orders.lua"))
	require.NoError(b, err)
	node := start(b, b.TempDir())
	ada := &apiClient{t: b, url: node.URL}
	ada.register("ada@example.com")
	for _, clients := range []int{1, 16, 64, 128} {
		b.Run(strconv.Itoa(clients), func(b *testing.B) {
			cmd := exec.CommandContext(b.Context(), wrk, "-t1", fmt.Sprint("-c", clients), fmt.Sprintf("-d%ds", wrkSeconds),
				"-s", script, node.URL)
			cmd.Env = append(os.Environ(), "TOKEN="+ada.token, "ORDER="+oneBookOrder, fmt.Sprintf("RUN=%d-%d", clients, b.N))
			before := mustCPUTime(b, node.PID())
			out, err := cmd.CombinedOutput()
			require.NoError(b, err, "%s", out)
			require.NotRegexp(b, wrkErrors, string(out))
			node.AwaitEventsDelivered()
			found := wrkRate.FindStringSubmatch(string(out))
			require.Len(b, found, 2, "%s", out)
			rate, err := strconv.ParseFloat(found[1], 64)
			require.NoError(b, err)
			b.ReportMetric(rate, "orders/s")
			b.ReportMetric(float64((mustCPUTime(b, node.PID())-before).Microseconds())/(rate*wrkSeconds), "cpu-µs/op")
			b.ReportMetric(0, "ns/op")
		})
	}
}

const (
	// splitRounds is how often BenchmarkSplit loads each placement, for splitSeconds each time.
	splitRounds  = 7
	splitSeconds = 2
)

// BenchmarkSplit measures what it costs to run user and order in a process apart from the gateway. wrk reads an account and places
// orders over 64 connections, against one process and against two, in turns. The benchmark reports the ratio of the rates and the CPU
// time of all nodes, each as the median of the rounds.
func BenchmarkSplit(b *testing.B) {
	if _, err := exec.LookPath("wrk"); err != nil {
		b.Skip("wrk is not installed: apt-get install wrk")
	}
	script, err := filepath.Abs(filepath.Join("testdata", "wrk", "orders.lua"))
	require.NoError(b, err)
	whole := start(b, b.TempDir())
	dir := b.TempDir()
	front := start(b, dir, "--name", "front", "-m", "gateway,registry")
	back := start(b, dir, "--name", "back", "-m", "user,order", "--join", front.GossipAddr())
	sides := []*benchPlacement{{name: "one", nodes: []*process{whole}}, {name: "two", nodes: []*process{front, back}}}
	for _, s := range sides {
		s.client = &apiClient{t: b, url: s.nodes[0].URL}
		s.id = s.client.register("ada@example.com")
	}
	run := 0
	for _, c := range []struct {
		name string
		ask  func(b *testing.B, s *benchPlacement, seconds int) float64
	}{
		{"get-user", func(b *testing.B, s *benchPlacement, seconds int) float64 {
			return wrkGet(b, s.client.url+"/users/"+s.id, s.client.token, seconds)
		}},
		{"place-order", func(b *testing.B, s *benchPlacement, seconds int) float64 {
			run++
			rate := wrk(b, seconds, []string{"TOKEN=" + s.client.token, "ORDER=" + oneBookOrder, fmt.Sprint("RUN=", run)}, "-s", script, s.client.url)
			for _, p := range s.nodes {
				p.AwaitEventsDelivered()
			}
			return rate
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for _, s := range sides {
				c.ask(b, s, 1) // opens connections and grows buffers
			}
			all := make(measurements)
			for range splitRounds {
				var rates [2]float64
				for i, s := range sides {
					before := totalCPUTime(b, s.nodes)
					rates[i] = c.ask(b, s, splitSeconds)
					all.add(s.name+"-req/s", rates[i])
					all.add(s.name+"-cpu-µs/op", float64((totalCPUTime(b, s.nodes)-before).Microseconds())/(rates[i]*splitSeconds))
				}
				all.add("two/one", rates[1]/rates[0])
			}
			all.report(b)
		})
	}
}

// benchPlacement is one of the placements that BenchmarkSplit compares. Its first node has the gateway.
type benchPlacement struct {
	name   string
	nodes  []*process
	client *apiClient
	id     string
}
