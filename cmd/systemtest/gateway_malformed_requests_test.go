package systemtest

import (
	"bufio"
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/runtime/testkit/webtest"
)

// TestMalformedRequests checks that 10,000 malformed requests cause no 5xx, panic or leak, and that a valid request still succeeds.
func TestMalformedRequests(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	const clients, warm, all = 4, 2000, 10_000
	node := start(t, t.TempDir())
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	n := admin.Client{Name: node.Name, AdminAddr: node.Admin}
	addr := &apiClient{t: t, url: "http://" + node.Admin}
	routes := []string{"GET /users", "GET /users/1", "POST /users", "PATCH /users/1", "POST /sessions", "POST /orders", "GET /orders", "POST /orders/1/cancel",
		"GET /registry/services", "GET /openapi.json", "GET /docs", "GET /nowhere"}
	var mu sync.Mutex
	statuses := make(map[int]int)
	send := func(from, to int) {
		var wg sync.WaitGroup
		for c := range clients {
			wg.Go(func() {
				for i := from + c; i < to; i += clients {
					raw := webtest.Malformed(rand.New(rand.NewPCG(4, uint64(i))), routes...)
					for _, code := range sendRaw(node.URL, raw) {
						if code >= 500 {
							t.Errorf("request %d, %q, is answered %d", i, raw, code)
						}
						mu.Lock()
						statuses[code]++
						mu.Unlock()
					}
				}
			})
		}
		wg.Wait()
		require.Eventually(t, func() bool {
			var s admin.NodeStatus
			return n.Get(t.Context(), "/status", &s) == nil && s.Process.Connections <= 1 // ada's connection stays open
		}, 30*time.Second, 20*time.Millisecond, "connections stay open")
	}
	alive := func() (bytes, goroutines float64) {
		addr.expect(200, "GET", "/debug/pprof/heap?gc=1", "")
		metrics := string(addr.expect(200, "GET", "/metrics", "").body)
		return parseMetric(t, metrics, "go_memstats_heap_alloc_bytes"), parseMetric(t, metrics, "go_goroutines")
	}
	send(0, warm) // one-time allocations happen here
	heap, goroutines := alive()
	send(warm, all)
	heapAfter, goroutinesAfter := alive()
	require.Less(t, heapAfter, heap+1<<20, "%v", statuses)
	require.LessOrEqual(t, goroutinesAfter, goroutines+10)
	node.RequireOutputLacks("panic", " ERR ")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	t.Logf("answers by status: %v; alive before %.1f MB, after %.1f MB", statuses, heap/1e6, heapAfter/1e6)
}

// sendRaw sends bytes on a new connection, closes its side, and returns the statuses of the responses.
func sendRaw(url string, raw []byte) (codes []int) {
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		return nil
	}
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	var sent sync.WaitGroup
	sent.Go(func() { // write in the background, because the server may stop reading
		_, _ = conn.Write(raw)
		_ = conn.(*net.TCPConn).CloseWrite()
	})
	back, _ := io.ReadAll(conn) // after a reset, use what has arrived
	_ = conn.Close()
	sent.Wait()
	r := bufio.NewReader(bytes.NewReader(back))
	for {
		resp, err := http.ReadResponse(r, nil)
		if err != nil {
			return codes
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		codes = append(codes, resp.StatusCode)
	}
}
