package pgdriver

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holon/transport/runtime/wake"
)

const (
	tickInterval = 250 * time.Millisecond
	// maxIdleTime is how long an unused connection stays open.
	maxIdleTime = 10 * time.Second
	// probeAfter is how long the server may be silent on all connections before the pool tests it with a new connection. The operating
	// system takes minutes to detect a vanished machine, and never detects a hung server.
	probeAfter = 2 * time.Second
)

// durationToTicks converts a duration to ticks of the pool's clock, which advances once per health check.
func durationToTicks(duration time.Duration) int64 { return int64(duration / tickInterval) }

// checkConns is the pool's periodic health check. It closes connections that have been idle for too long, and aborts connections that
// have waited too long for a response. If the server seems down, it requests a new connection as a test. While a write is
// running, it also wakes the lockGuard.
func (p *Pool) checkConns(context.Context) {
	now := p.clock.Add(1)
	p.closeConnsWhenIdle(func(c *conn) bool {
		return now-c.idleSince > durationToTicks(maxIdleTime) && slices.Contains(p.idle, c)
	})
	p.mu.Lock()
	for _, c := range p.open {
		limit := p.config.ResponseTimeout
		if c.hostIndex != p.dialer.lastHost.Load() { // a newer connection has reached another host
			limit = min(limit, probeAfter)
		} else if c.state.hasOwnTimeout.Load() {
			continue
		}
		if limit > 0 && c.hasWaitedLongerThan(limit) {
			c.abort(fmt.Errorf("the database server has not responded for %s: %w", limit, ErrConnLost))
		}
	}
	if p.serverSeemsDown() {
		wake.Notify(p.dialRequests)
	}
	if p.writeConns > 0 {
		wake.Notify(p.lockGuard.requests)
	}
	p.mu.Unlock()
}

// serverSeemsDown reports whether a connection has waited for longer than probeAfter, and no other has received a response in that
// time. The caller holds mu.
func (p *Pool) serverSeemsDown() bool {
	return p.config.ResponseTimeout > 0 && p.clock.Load()-p.lastResponseTick.Load() > durationToTicks(probeAfter) &&
		slices.ContainsFunc(p.open, func(c *conn) bool { return c.hasWaitedLongerThan(probeAfter) })
}

// dialLoop opens connections, one at a time, while a waiter needs one or the server must be probed. It returns when ctx ends.
func (p *Pool) dialLoop(ctx context.Context, requests <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-requests:
		}
		p.mu.Lock()
		wanted := p.shouldOpenConn() || p.serverSeemsDown()
		for _, w := range p.waiters {
			w.dialAttempted = wanted
		}
		if wanted {
			p.dialStartedAt = time.Now()
		}
		p.mu.Unlock()
		if !wanted {
			continue
		}
		if c, err := p.dialer.dial(ctx); err == nil {
			p.addConn(c)
		} else if p.handleDialError(err) {
			_ = wake.Sleep(ctx, tickInterval) // the loop checks ctx
		}
	}
}

// addConn adds a new connection to the pool, and removes older connections that lead elsewhere.
//
// A connection to a different server process is aborted at once, because there was a failover or a restart. A connection to the same
// server through a different host may finish its work first.
func (p *Pool) addConn(c *conn) {
	c.pool = p
	p.lastResponseTick.Store(p.clock.Load())
	p.closeConnsWhenIdle(func(old *conn) bool {
		if old.serverStartTime != c.serverStartTime {
			old.abort(fmt.Errorf("another database server has taken over: %w", ErrConnLost))
		}
		return old.serverStartTime != c.serverStartTime || old.hostIndex != c.hostIndex
	})
	p.mu.Lock()
	if p.config.MaxConns == 0 {
		p.limit = min(max(c.maxConnections/serverShareDivisor, minDefaultLimit), maxDefaultLimit)
	}
	p.dialErr, p.dialStartedAt, p.open = nil, time.Time{}, append(p.open, c)
	p.mu.Unlock()
	p.release(c)
}

// handleDialError records a failed connection attempt, and reports whether any session is still waiting for a connection. Sessions
// keep waiting if an existing connection may become free, or if the server only has too many clients. If the server is down,
// handleDialError aborts all connections.
func (p *Pool) handleDialError(err *ConnectError) (hasWaiters bool) {
	p.mu.Lock()
	p.dialErr, p.dialStartedAt = err, time.Time{}
	serverDown := !err.hostResponded && p.serverSeemsDown()
	for _, c := range p.open {
		c.retired = c.retired || serverDown
	}
	if err.hostResponded {
		p.lastResponseTick.Store(p.clock.Load())
	}
	if !p.hasUsableConn() && errorCode(err) != codeTooManyConnections {
		p.failWaiters(err, serverDown)
	}
	p.lendConnsToWaiters()
	hasWaiters = len(p.waiters) > 0
	p.mu.Unlock()
	if serverDown {
		p.closeConnsWhenIdle(func(c *conn) bool {
			c.abort(fmt.Errorf("the database server does not respond (%s): %w", err.Error(), ErrConnLost))
			return true
		})
	}
	return hasWaiters
}
