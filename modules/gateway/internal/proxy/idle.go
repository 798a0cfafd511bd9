package proxy

import (
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// pool has a transport for each time that idle connections are kept: net/http knows one for all its connections.
type pool struct {
	// lines are nil for nodes, of which the cluster tells.
	lines *lines
	// http2 has the connections of gRPC routes; it is nil for nodes too.
	http2   *multiplexer
	make    func(idle time.Duration) *http.Transport
	mu      sync.Mutex
	keeping map[time.Duration]*http.Transport
}

func newPool(l *lines, make func(idle time.Duration) *http.Transport) *pool {
	return &pool{lines: l, make: make, keeping: map[time.Duration]*http.Transport{}}
}

// transport returns the one that keeps idle connections for so long, none for 0.
func (p *pool) transport(idle time.Duration) *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.keeping[idle] == nil {
		p.keeping[idle] = p.make(idle)
	}
	return p.keeping[idle]
}

// close ends the connections that are not in use, and what is tried.
func (p *pool) close() {
	if p.lines != nil {
		p.http2.close()
		p.lines.close()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.keeping {
		t.CloseIdleConnections()
	}
}

// carrier is how the requests of a service travel: by connections that are given up before the service closes them. What meets
// one that is being closed is lost, and may not be sent once more.
type carrier struct {
	pool *pool
	now  atomic.Pointer[http.Transport]
	// keeps is for how long a connection may rest, in nanoseconds.
	keeps atomic.Int64
	// said is the shortest time, in nanoseconds, that the service has allowed: one address may have several servers behind it.
	said atomic.Int64

	mu sync.Mutex
	// asked is for how long the route wants idle connections kept.
	asked time.Duration
}

func newCarrier(p *pool) *carrier {
	c := &carrier{pool: p}
	c.said.Store(math.MaxInt64)
	return c
}

// keep has idle connections kept for as long as the route wants, where the service allows it.
func (c *carrier) keep(idle time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = idle
	idle = min(idle, time.Duration(c.said.Load()))
	c.keeps.Store(int64(idle))
	c.now.Store(c.pool.transport(idle))
}

// rest is for how long a connection may rest, 0 for none.
func (c *carrier) rest() time.Duration { return time.Duration(c.keeps.Load()) }

// heed takes what a service says of its idle connections, such as "timeout=5, max=100".
func (c *carrier) heed(keepAlive []string) {
	for _, line := range keepAlive {
		for word := range strings.SplitSeq(line, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(word), "=")
			seconds, err := strconv.ParseUint(value, 10, 31)
			if err == nil && strings.EqualFold(name, "timeout") {
				c.allow(early(time.Duration(seconds) * time.Second))
			}
		}
	}
}

func (c *carrier) allow(idle time.Duration) {
	if int64(idle) >= c.said.Load() {
		return
	}
	c.said.Store(int64(idle)) // of two at once either will do: the next answer says it again
	c.mu.Lock()
	asked := c.asked
	c.mu.Unlock()
	c.keep(asked)
}

// early is when to give up a connection that is closed after a time: when half of that is left, or more. It has few answers,
// because each makes a transport.
func early(timeout time.Duration) time.Duration {
	if timeout <= 0 {
		return 0
	}
	idle := 500 * time.Millisecond
	for 4*idle <= timeout {
		idle *= 2
	}
	return idle
}
