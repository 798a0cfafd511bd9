package pgdriver

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"holon/transport/wake"
)

// Config says what a Pool connects to.
type Config struct {
	Server *pgx.ConnConfig
	// BeforeConnect may change the settings of a new connection.
	BeforeConnect func(context.Context, *pgx.ConnConfig) error
	// Failed is told the errors of statements.
	Failed func(context.Context, error)
	// Limit is how many connections are open at most; 0 for a share of what the server allows.
	Limit int
	// Silence is how long the server may say nothing when it is to answer; 0 for no end.
	Silence time.Duration
	// Private gives each session one connection for its whole life.
	Private bool
}

const (
	// Without a limit of its own a pool takes one of serverShares of the server's connections, within these bounds.
	serverShares, leastLimit, mostLimit = 6, 4, 16
	// takeWait is how long a statement waits for a connection. silentWait replaces it after a connection attempt has timed out, and
	// counts from the start of the next attempt. If it counted for each statement, queued writes would miss their deadlines.
	takeWait, silentWait = 5 * time.Second, time.Second
)

// Pool has connections to one database. It opens them when they are needed, and closes those that are not.
type Pool struct {
	config     Config
	dialer     dialer
	statements statements
	// clock counts the ticks of watch. Unlike the time, it stands still while the process is frozen. heard is the tick of the last answer.
	clock, heard atomic.Int64

	// streams is how many connections are kept by results that their callers read at their own pace: see Stream.
	streams atomic.Int32

	// life is held while the first user comes or the last one leaves.
	life    sync.Mutex
	users   int
	stop    context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex
	// dials asks watch for another connection. It is nil while the pool is closed.
	dials   chan struct{}
	limit   int
	open    []*conn
	idle    []*conn
	waiting []*waiter
	// writing is how many connections are taken for writes.
	writing int
	// failure is that of the last try to connect, nil when it went well.
	failure *ConnectError
	// dialing is when the current connection attempt began, and zero between attempts.
	dialing time.Time
}

// waiter waits for a connection. It gets nil if the server cannot be reached.
type waiter struct {
	writes bool
	// tried says that a try to connect has begun since it came. One that began earlier may fail for a reason that is over.
	tried bool
	gets  chan *conn
	err   error
}

// NewPool returns a pool that is at work as long as one of its Connectors is open.
func NewPool(c Config) *Pool {
	p := &Pool{config: c, limit: cmp.Or(c.Limit, leastLimit)}
	p.dialer.config = &p.config
	p.clock.Store(1)
	return p
}

// Open returns sessions of a role. The pool works until all that it has returned are closed.
func (p *Pool) Open(r Role) *sql.DB {
	p.enter()
	return sql.OpenDB(&connector{p, r})
}

// Use returns how many connections are lent or waited for, and how many may be open.
func (p *Pool) Use() (used, limit int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open) - len(p.idle) + len(p.waiting), p.limit
}

// Stream reports whether one more result of such a sql.DB may keep its connection until done is called. Half of the pool is kept from
// that, for all other work of the node.
func Stream(db *sql.DB) (done func(), ok bool) {
	p := db.Driver().(*connector).pool
	_, limit := p.Use()
	done = func() { p.streams.Add(-1) }
	if int(p.streams.Add(1)) > limit/2 {
		done()
		return nil, false
	}
	return done, true
}

func (p *Pool) enter() {
	p.life.Lock()
	defer p.life.Unlock()
	if p.users++; p.users > 1 {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	dials := make(chan struct{}, 1)
	p.mu.Lock()
	p.stop, p.dials, p.failure = stop, dials, nil
	p.mu.Unlock()
	p.running.Go(func() { wake.Every(ctx, tick, p.watch) })
	p.running.Go(func() { p.keepDialing(ctx, dials) })
}

// leave closes all connections, as any may still show the name of who leaves. The last user closes the pool.
func (p *Pool) leave() {
	p.life.Lock()
	defer p.life.Unlock()
	if p.users--; p.users > 0 {
		p.retire(everyConn)
		return
	}
	p.stop()
	p.running.Wait()
	p.mu.Lock()
	p.dials = nil
	p.refuse(errClosed, true)
	p.mu.Unlock()
	p.retire(everyConn)
	p.statements.clear()
}

// take returns a connection that the server has answered on lately.
func (p *Pool) take(ctx context.Context, r *Role) (*conn, error) {
	for {
		c, err := p.await(ctx, r)
		if err != nil || p.clock.Load()-c.rested <= ticks(time.Second) {
			return c, err
		}
		if err := c.run(ctx); err == nil {
			return c, nil
		}
		p.put(c)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
}

// await returns an idle connection, or the first that is given back or opened.
func (p *Pool) await(ctx context.Context, r *Role) (*conn, error) {
	p.mu.Lock()
	if p.dials == nil {
		p.mu.Unlock()
		return nil, errClosed
	}
	if len(p.idle) > 0 && p.admits(r.mayWait()) {
		defer p.mu.Unlock()
		return p.lend(&r.Settings, r.mayWait()), nil
	}
	w := &waiter{writes: r.mayWait(), gets: make(chan *conn, 1)}
	p.waiting = append(p.waiting, w)
	wait := takeWait
	switch {
	case p.usable():
	case p.failure == nil:
		wait += p.config.Server.ConnectTimeout // to tell why there is none
	case errors.Is(p.failure, context.DeadlineExceeded) && !p.config.Private:
		if wait = silentWait; !p.dialing.IsZero() {
			wait -= time.Since(p.dialing)
		}
	}
	p.serve()
	p.mu.Unlock()
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case c := <-w.gets:
		return c, w.err
	case <-ctx.Done():
	case <-timer.C:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.Index(p.waiting, w)
	if at < 0 {
		return <-w.gets, w.err
	}
	p.waiting = slices.Delete(p.waiting, at, at+1)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case p.failure != nil:
		return nil, p.failure
	}
	return nil, ErrNoneFree
}

// usable reports whether a connection may be given back that is worth waiting for. The caller holds mu.
func (p *Pool) usable() bool {
	return slices.ContainsFunc(p.open, func(c *conn) bool { return !c.retired })
}

// admits keeps one connection from writes, so that reads and the node's upkeep go on while writes wait for a lock or for the standby. The caller holds mu.
func (p *Pool) admits(writes bool) bool {
	return !writes || p.config.Private || p.writing < max(p.limit-1, 1)
}

// lend returns the idle connection that was used last, if possible with the same settings. The caller holds mu.
func (p *Pool) lend(s *Settings, writes bool) *conn {
	at := len(p.idle) - 1
	for i, c := range slices.Backward(p.idle) {
		if c.has(s) {
			at = i
			break
		}
	}
	c := p.idle[at]
	p.idle = slices.Delete(p.idle, at, at+1)
	if c.writes = writes; writes {
		p.writing++
	}
	return c
}

// serve gives idle connections to those who wait, in their order, and asks for another if that is not enough. The caller holds mu.
func (p *Pool) serve() {
	for i := 0; i < len(p.waiting) && len(p.idle) > 0; {
		if w := p.waiting[i]; p.admits(w.writes) {
			w.gets <- p.lend(nil, w.writes)
			p.waiting = slices.Delete(p.waiting, i, i+1)
		} else {
			i++
		}
	}
	if p.lacks() {
		wake.Notify(p.dials)
	}
}

// lacks reports whether somebody would get a connection that is opened now. The caller holds mu.
func (p *Pool) lacks() bool {
	return len(p.open) < p.limit && slices.ContainsFunc(p.waiting, func(w *waiter) bool { return p.admits(w.writes) })
}

// refuse ends the waiting of those for whom a connection was tried, or of all. The caller holds mu.
func (p *Pool) refuse(err error, all bool) {
	p.waiting = slices.DeleteFunc(p.waiting, func(w *waiter) bool {
		if all || w.tried {
			w.err = err
			w.gets <- nil
		}
		return all || w.tried
	})
}

// put takes a connection back. One that is lost or inside a transaction is closed.
func (p *Pool) put(c *conn) {
	p.mu.Lock()
	if c.writes {
		p.writing--
	}
	keep := !c.retired && !c.pg.IsClosed() && !c.pg.IsBusy() && !c.inTransaction()
	if keep {
		c.rested = p.clock.Load()
		p.idle = append(p.idle, c)
	} else {
		p.open = slices.DeleteFunc(p.open, func(other *conn) bool { return other == c })
	}
	p.serve()
	p.mu.Unlock()
	if !keep {
		c.close()
	}
}

func everyConn(*conn) bool { return true }

// retire closes connections: idle ones now, and the others when they are given back. which is called with mu held.
func (p *Pool) retire(which func(*conn) bool) {
	var closing []*conn
	p.mu.Lock()
	p.open = slices.DeleteFunc(p.open, func(c *conn) bool {
		c.retired = which(c) || c.retired
		if !c.retired || !slices.Contains(p.idle, c) {
			return false
		}
		closing = append(closing, c)
		return true
	})
	p.idle = slices.DeleteFunc(p.idle, func(c *conn) bool { return c.retired })
	p.serve()
	p.mu.Unlock()
	for _, c := range closing {
		c.close()
	}
}

// forget has all statements described and prepared again, on new connections.
func (p *Pool) forget() {
	p.statements.clear()
	p.retire(everyConn)
}
