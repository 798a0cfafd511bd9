package systemtest

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestOneOfTwoUpstreamsFails checks that at most 10 errors reach 10 clients when one of two upstreams returns only 500. That upstream
// must get requests again within 35 s of its recovery.
func TestOneOfTwoUpstreamsFails(t *testing.T) {
	testenv.Deep(t) // not parallel: it checks a promised duration
	good, bad := newFakeUpstream(t, respondOK), newFakeUpstream(t, respond500)
	node := startGatewayTo(t, "", good, bad)
	var seen statusCounts
	stop := startClients(t, 10, 5*time.Millisecond, node.URL+"/x", &seen)
	<-time.After(testDuration(5*time.Second, 60*time.Second))
	during := seen.take()
	t.Logf("while one of two fails: %v; it was asked %d times", during, bad.requests.Load())
	require.LessOrEqual(t, during[500], 10)
	require.Zero(t, during[0]+during[502]+during[503]+during[504])
	healed, before := time.Now(), bad.requests.Load()
	works := http.HandlerFunc(respondOK)
	bad.handler.Store(&works)
	require.Eventually(t, func() bool { return bad.requests.Load() > before+50 }, 35*time.Second, 10*time.Millisecond)
	t.Logf("back %s after it was healed", time.Since(healed).Round(time.Millisecond))
	stop()
	require.Zero(t, seen.take()[500])
}

// TestRetryBudget checks that retries stay within the budget, and requests go on, when both upstreams fail 30% of the time.
func TestRetryBudget(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	var n atomic.Int64
	third := func(w http.ResponseWriter, r *http.Request) {
		if n.Add(1)%10 < 3 {
			respond500(w, r)
			return
		}
		respondOK(w, r)
	}
	a, b := newFakeUpstream(t, third), newFakeUpstream(t, third)
	node := startGatewayTo(t, "", a, b)
	var seen statusCounts
	began := time.Now()
	stop := startClients(t, 10, 20*time.Millisecond, node.URL+"/x", &seen)
	<-time.After(testDuration(10*time.Second, 60*time.Second))
	stop()
	offered, codes := 0, seen.take()
	for _, n := range codes {
		offered += n
	}
	attempts := a.requests.Load() + b.requests.Load()
	t.Logf("%d offered, %d attempts (%.3f), answers %v, %d and %d by instance", offered, attempts, float64(attempts)/float64(offered), codes, a.requests.Load(), b.requests.Load())
	// The budget begins with 3 retries. It gains one for 10 requests, or 3 a second while the clients stall.
	require.LessOrEqual(t, float64(attempts), 1.1*float64(offered)+3+3*time.Since(began).Seconds())
	require.Positive(t, a.requests.Load())
	require.Positive(t, b.requests.Load())
	require.Zero(t, codes[503]+codes[502]+codes[0])
}

// TestOverloadedService checks that a service which is offered three times its capacity still completes 90% of that capacity, and
// recovers soon.
func TestOverloadedService(t *testing.T) {
	testenv.LongProof(t)                           // not parallel: it needs the machine for itself
	const slots, each = 50, 100 * time.Millisecond // 500 requests a second
	busy := make(chan struct{}, slots)
	up := newFakeUpstream(t, func(w http.ResponseWriter, r *http.Request) {
		select {
		case busy <- struct{}{}:
		case <-r.Context().Done():
			return
		}
		defer func() { <-busy }()
		<-time.After(each)
		respondOK(w, r)
	})
	node := startGatewayTo(t, "", up)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 2000}}
	defer client.CloseIdleConnections()
	offer := func(rate int, lasts time.Duration) map[int]int {
		var seen statusCounts
		var under sync.WaitGroup
		tick := time.NewTicker(time.Second / time.Duration(rate))
		defer tick.Stop()
		for over := time.After(lasts); ; {
			select {
			case <-over:
				under.Wait()
				return seen.take()
			case <-tick.C:
				under.Go(func() { seen.add(getOnce(client, node.URL+"/x")) })
			}
		}
	}
	lasts := 60 * time.Second
	during := offer(1500, lasts)
	goodput := float64(during[200]) / lasts.Seconds()
	t.Logf("offered 1500/s for %s: %v, goodput %.0f/s of 500", lasts, during, goodput)
	require.GreaterOrEqual(t, goodput, 450.0)
	offer(250, 2*time.Second)
	after := offer(250, 5*time.Second)
	t.Logf("afterwards at 250/s: %v", after)
	require.Len(t, after, 1)
}

// TestSlowConnections checks that the gateway closes 2,000 connections that send a byte now and then, while it serves 200 requests a
// second.
func TestSlowConnections(t *testing.T) {
	testenv.LongProof(t)
	up := newFakeUpstream(t, respondOK)
	node := startGatewayTo(t, "", up)
	addr := node.URL[len("http://"):]
	var cut atomic.Int64
	var slow sync.WaitGroup
	began := time.Now()
	for i := range 2000 {
		slow.Go(func() {
			c, err := net.Dial("tcp", addr)
			if err != nil {
				cut.Add(1)
				return
			}
			defer func() { _ = c.Close() }()
			head := "GET /x HTTP/1.1\r\nHost: h\r\nX-Slow: "
			if i%2 == 0 {
				head = "POST /x HTTP/1.1\r\nHost: h\r\nContent-Length: 1000\r\n\r\n"
			}
			_, _ = io.WriteString(c, head)
			go func() { _, _ = io.Copy(io.Discard, c) }()
			for time.Since(began) < 2*time.Minute {
				<-time.After(500 * time.Millisecond)
				if _, err := c.Write([]byte("a")); err != nil {
					cut.Add(1)
					return
				}
			}
		})
	}
	var seen statusCounts
	stop := startClients(t, 20, 100*time.Millisecond, node.URL+"/x", &seen)
	slow.Wait()
	lasted := time.Since(began)
	stop()
	codes := seen.take()
	t.Logf("%d of 2000 slow connections cut within %s, beside them %v", cut.Load(), lasted.Round(time.Second), codes)
	// The machine runs other tests too, so the node may shed a few requests.
	refused := (&apiClient{t: t, url: "http://" + node.Admin}).expect(200, "GET", "/requests?kind=failed&limit=5", "")
	require.LessOrEqual(t, codes[503], codes[200]/100, "%s", refused.body)
	delete(codes, 503)
	require.Len(t, codes, 1, "%s", refused.body)
	require.Positive(t, codes[200])
	require.Equal(t, int64(2000), cut.Load())
}

// TestRateLimitIsPerClient checks that a client at fifty times its rate limit causes no 429 for nine clients within theirs.
func TestRateLimitIsPerClient(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	file := writeConfig(t, dir, "gateway: {rate_limits: [{name: orders, requests: 10, per: 1s, for: ['module:order']}]}")
	node := start(t, dir, "--config", file)
	people := make([]*apiClient, 10)
	for i := range people {
		people[i] = &apiClient{t: t, url: node.URL}
		people[i].register(fmt.Sprintf("p%d@example.com", i))
	}
	var greedy, modest statusCounts
	var running sync.WaitGroup
	over := time.After(5 * time.Second)
	stop := make(chan struct{})
	ask := func(p *apiClient, every time.Duration, into *statusCounts) {
		running.Go(func() {
			tick := time.NewTicker(every)
			defer tick.Stop()
			for {
				select {
				case <-stop:
					return
				case <-tick.C:
					if a, err := p.send("GET", "/orders", ""); err == nil {
						into.add(a.code)
					}
				}
			}
		})
	}
	for range 5 {
		ask(people[0], 10*time.Millisecond, &greedy)
	}
	for _, p := range people[1:] {
		ask(p, 125*time.Millisecond, &modest)
	}
	<-over
	close(stop)
	running.Wait()
	few, many := modest.take(), greedy.take()
	t.Logf("greedy %v, the others %v", many, few)
	require.Len(t, few, 1)
	require.Positive(t, few[200])
	require.Positive(t, many[429])
}
