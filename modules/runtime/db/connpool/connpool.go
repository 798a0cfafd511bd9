// Package connpool lends a limited number of connections.
//
// A sql.DB is such a pool too. But the drivers serve a module's sql.DB, so a second one below it would make each statement pass
// database/sql twice.
package connpool

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/semaphore"
)

// ErrClosed is returned by [Pool.Borrow] after [Pool.Close].
var ErrClosed = errors.New("the pool of database connections is closed")

// Conn is a connection that a [Pool] can lend.
type Conn interface {
	// IsValid reports whether the connection may be lent again.
	IsValid() bool
	Close() error
}

// Pool opens connections on demand, and keeps them open while they are idle. It is safe for concurrent use.
type Pool[C Conn] struct {
	open func(context.Context) (C, error)
	// turns has one unit for each connection that may be lent. Callers get them in the order of their arrival.
	turns *semaphore.Weighted

	mu sync.Mutex
	// idle is a stack, because the connection that was used last has the warmest caches.
	idle     []C
	isClosed bool
}

// New returns a pool of up to size connections.
func New[C Conn](size int, open func(context.Context) (C, error)) *Pool[C] {
	return &Pool[C]{open: open, turns: semaphore.NewWeighted(int64(size))}
}

// Borrow waits for a connection, or until ctx ends. The caller must pass the connection to Return or Discard.
func (p *Pool[C]) Borrow(ctx context.Context) (conn C, err error) {
	if err := p.turns.Acquire(ctx, 1); err != nil {
		return conn, err
	}
	conn, found, err := p.takeIdle()
	if err == nil && !found {
		conn, err = p.open(ctx)
	}
	if err != nil {
		p.turns.Release(1)
	}
	return conn, err
}

func (p *Pool[C]) takeIdle() (conn C, found bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed {
		return conn, false, ErrClosed
	}
	if len(p.idle) == 0 {
		return conn, false, nil
	}
	last := len(p.idle) - 1
	conn = p.idle[last]
	p.idle = p.idle[:last]
	return conn, true, nil
}

// Return takes a borrowed connection back. It closes the connection if that is no longer valid, or if the pool is closed.
func (p *Pool[C]) Return(conn C) {
	if conn.IsValid() && p.addIdle(conn) {
		p.turns.Release(1)
		return
	}
	p.Discard(conn)
}

func (p *Pool[C]) addIdle(conn C) (added bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed {
		return false
	}
	p.idle = append(p.idle, conn)
	return true
}

// Discard closes a borrowed connection, which makes room for a new one.
func (p *Pool[C]) Discard(conn C) {
	defer p.turns.Release(1)
	_ = conn.Close() // the borrower has its result already
}

// Close closes the idle connections. It does not wait for the borrowed ones, which are closed when they come back.
func (p *Pool[C]) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isClosed = true
	var errs []error
	for _, conn := range p.idle {
		errs = append(errs, conn.Close())
	}
	p.idle = nil
	return errors.Join(errs...)
}
