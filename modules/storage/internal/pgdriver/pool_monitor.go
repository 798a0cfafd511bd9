package pgdriver

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"holon/transport/wake"
)

const (
	tick = 250 * time.Millisecond
	// restLimit is how long a connection stays open without being used.
	restLimit = 10 * time.Second
	// doubtAfter is how long the server may answer nobody before the pool looks whether it is still there. The system notices a machine that
	// is gone only after minutes, and one that hangs never.
	doubtAfter = 2 * time.Second
)

func ticks(d time.Duration) int64 { return int64(d / tick) }

// watch closes connections that nobody needs or that get no answer, until ctx ends.
func (p *Pool) watch(context.Context) {
	now := p.clock.Add(1)
	p.retire(func(c *conn) bool { return now-c.rested > ticks(restLimit) && slices.Contains(p.idle, c) })
	p.mu.Lock()
	for _, c := range p.open {
		limit := p.config.Silence
		if c.host != p.dialer.host.Load() { // its host has lost against another one
			limit = min(limit, doubtAfter)
		}
		if limit > 0 && c.waits(limit) {
			c.abort(fmt.Errorf("the database server has not answered for %s: %w", limit, io.ErrUnexpectedEOF))
		}
	}
	if p.doubts() {
		wake.Notify(p.dials)
	}
	p.mu.Unlock()
}

// doubts reports whether the server seems to be gone. The caller holds mu.
func (p *Pool) doubts() bool {
	return p.config.Silence > 0 && p.clock.Load()-p.heard.Load() > ticks(doubtAfter) &&
		slices.ContainsFunc(p.open, func(c *conn) bool { return c.waits(doubtAfter) })
}

// keepDialing opens one connection after the other, as long as somebody needs one or the server is in doubt.
func (p *Pool) keepDialing(ctx context.Context, dials <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-dials:
		}
		p.mu.Lock()
		wanted := p.lacks() || p.doubts()
		for _, w := range p.waiting {
			w.tried = wanted
		}
		if wanted {
			p.dialing = time.Now()
		}
		p.mu.Unlock()
		if !wanted {
			continue
		}
		if c, err := p.dialer.dial(ctx); err == nil {
			p.add(c)
		} else if p.fail(err) {
			_ = wake.Sleep(ctx, tick) // the loop checks ctx
		}
	}
}

// add takes a new connection in. If it leads to another server than the older ones, there was a failover, and they all end.
func (p *Pool) add(c *conn) {
	c.pool = p
	p.heard.Store(p.clock.Load())
	p.retire(func(old *conn) bool {
		if old.server != c.server {
			old.abort(fmt.Errorf("another database server has taken over: %w", io.ErrUnexpectedEOF))
		}
		return old.server != c.server || old.host != c.host
	})
	p.mu.Lock()
	if p.config.Limit == 0 {
		p.limit = min(max(c.allowed/serverShares, leastLimit), mostLimit)
	}
	p.failure, p.dialing, p.open = nil, time.Time{}, append(p.open, c)
	c.retired = len(p.open) > p.limit
	p.mu.Unlock()
	p.put(c)
}

// fail notes that no connection was opened, and reports whether somebody goes on waiting: for one that the pool has, or for room on the server.
func (p *Pool) fail(err *ConnectError) (waits bool) {
	p.mu.Lock()
	p.failure, p.dialing = err, time.Time{}
	gone := !err.answers && p.doubts()
	for _, c := range p.open {
		c.retired = c.retired || gone
	}
	if err.answers {
		p.heard.Store(p.clock.Load())
	}
	if !p.usable() && codeOf(err) != tooManyConnections {
		p.refuse(err, gone)
	}
	p.serve()
	waits = len(p.waiting) > 0
	p.mu.Unlock()
	if gone {
		p.retire(func(c *conn) bool {
			c.abort(fmt.Errorf("the database server does not answer (%s): %w", err.Error(), io.ErrUnexpectedEOF))
			return true
		})
	}
	return waits
}
