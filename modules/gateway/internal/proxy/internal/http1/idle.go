package http1

import (
	"slices"
	"sync"
	"time"
)

// maxSweepInterval is the longest time between two checks of the idle connections.
const maxSweepInterval = 5 * time.Second

// idlePool holds a Transport's idle connections until they expire or the server closes them.
type idlePool struct {
	mu    sync.Mutex
	conns []*conn // the most recently used one is last
	// sweepTimer schedules the next check for idle connections that have expired or were closed. It is nil after a check has left the
	// pool empty.
	sweepTimer *time.Timer
	closed     bool
}

// put keeps a connection for at most timeout. It returns false if the timeout is 0, or if the pool is closed or holds maxConns.
func (p *idlePool) put(c *conn, timeout time.Duration, maxConns int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if timeout <= 0 || p.closed || len(p.conns) >= maxConns {
		return false
	}
	c.idleSince = time.Now()
	c.expiresAt = c.idleSince.Add(timeout)
	p.conns = append(p.conns, c)
	if p.sweepTimer == nil {
		p.sweepTimer = time.AfterFunc(min(timeout, maxSweepInterval), p.closeStaleConns)
	}
	return true
}

// take returns the most recently used connection that is still open and has been idle for less than timeout, or nil. It closes the
// connections that it skips.
func (p *idlePool) take(timeout time.Duration) *conn {
	for {
		p.mu.Lock()
		n := len(p.conns)
		if n == 0 {
			p.mu.Unlock()
			return nil
		}
		c := p.conns[n-1]
		p.conns = slices.Delete(p.conns, n-1, n)
		p.mu.Unlock()
		if now := time.Now(); now.Before(c.expiresAt) && now.Sub(c.idleSince) < timeout && c.isUsable() {
			return c
		}
		_ = c.socket.Close() // no request uses it
	}
}

// closeStaleConns closes the connections that have expired or that the server has closed.
func (p *idlePool) closeStaleConns() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	next := maxSweepInterval
	p.conns = slices.DeleteFunc(p.conns, func(c *conn) bool {
		if left := c.expiresAt.Sub(now); left > 0 && c.isUsable() {
			next = min(next, left)
			return false
		}
		_ = c.socket.Close() // no request uses it
		return true
	})
	if len(p.conns) == 0 {
		p.sweepTimer = nil
		return
	}
	p.sweepTimer.Reset(next)
}

// close closes all connections, and makes put refuse further ones.
func (p *idlePool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, c := range p.conns {
		_ = c.socket.Close() // no request uses it
	}
	p.conns = nil
	if p.sweepTimer != nil {
		p.sweepTimer.Stop()
	}
}
