package pgdriver

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"holon/transport/runtime/calls/keyscope"
)

var (
	errPoolerSharesSessions = errors.New("db.Conn needs a server session of its own, and the pooler in front of the database gives none: " +
		"use a transaction with SET LOCAL or pg_advisory_xact_lock, or a pooler in session mode")
	errPinnedConnLost = &CallerError{fmt.Errorf("the session of this Conn has ended: %w", driver.ErrBadConn)}
)

// Pin reserves one connection for one caller, so that the state of its server session lasts from one transaction to the next. A
// [Session] borrows that connection instead of one from the pool if it gets a context from [WithPin].
type Pin struct {
	// inUse is held while a Session has the connection. It guards conn, which is nil after Close.
	inUse     sync.Mutex
	conn      *conn
	isolation sql.IsolationLevel
	// effects are those of the statements before the last release.
	effects atomic.Uint32
}

// NewPin reserves a connection with the settings of db, which must come from [Pool.Open]. The caller must call Close.
func NewPin(ctx context.Context, db *sql.DB) (_ *Pin, err error) {
	from := db.Driver().(*connector)
	p := &Pin{isolation: from.sessionConfig.defaultLevel()}
	purpose := connPurpose{write: true, pinned: true, job: keyscope.InJob(ctx)}
	if p.conn, err = from.pool.acquire(ctx, &from.sessionConfig.Settings, purpose); err != nil {
		return nil, err
	}
	if err = checkSessionIsOwn(ctx, p.conn); err == nil {
		p.conn.pin = p
		err = p.conn.run(ctx, from.sessionConfig.newSetConfigStep(p.conn, false))
	}
	if err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// poolerProbes is how many queries checkSessionIsOwn sends.
const poolerProbes = 24

var selectBackend = newInternalStatement("SELECT pg_backend_pid()")

// checkSessionIsOwn fails if a pooler gives the server session of c to other clients. A pooler does not tell its mode. So c takes turns
// with a second connection, and must always get the same session, which the other never gets.
func checkSessionIsOwn(ctx context.Context, c *conn) error {
	if !c.behindPooler || c.poolerKeepsSession {
		return nil
	}
	other, err := c.pool.acquire(ctx, nil, connPurpose{})
	if err != nil {
		return err
	}
	defer c.pool.release(other)
	var first, backend int
	st := &pipelineStep{statement: selectBackend, onRow: func(scan func(...any) error) error { return scan(&backend) }}
	for i := range poolerProbes {
		asked := [...]*conn{c, c, other}[i%3]
		if err := asked.run(ctx, st); err != nil {
			return err
		}
		if first = cmp.Or(first, backend); (backend == first) != (asked == c) {
			return errPoolerSharesSessions
		}
	}
	c.poolerKeepsSession = true
	return nil
}

type pinKey struct{}

// WithPin returns a context whose statements run on the connection of p. If p is nil, they use the pool.
func WithPin(ctx context.Context, p *Pin) context.Context { return context.WithValue(ctx, pinKey{}, p) }

// PinOf returns the Pin of ctx, or nil.
func PinOf(ctx context.Context) *Pin {
	p, _ := ctx.Value(pinKey{}).(*Pin)
	return p
}

// acquire lends the connection until release. It never reconnects, because a new session would lack the caller's state.
func (p *Pin) acquire() (*conn, error) {
	p.inUse.Lock()
	if p.conn == nil || p.conn.pg.IsClosed() {
		p.inUse.Unlock()
		return nil, errPinnedConnLost
	}
	return p.conn, nil
}

func (p *Pin) release() {
	p.effects.Store(uint32(p.conn.state.effects))
	p.inUse.Unlock()
}

// HasState reports whether a statement may have left a setting, a lock or a temporary table in the session.
func (p *Pin) HasState() bool { return effects(p.effects.Load())&changesSession != 0 }

// Close waits until no Session has the connection, and returns it to the pool, which cleans it.
func (p *Pin) Close() {
	p.inUse.Lock()
	defer p.inUse.Unlock()
	c := p.conn
	p.conn = nil
	c.pin = nil
	c.state.effects |= changesSession
	c.pool.release(c)
}
