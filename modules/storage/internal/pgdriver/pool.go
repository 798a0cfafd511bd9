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
	// Without a limit of its own a pool takes one of serverShareDivisor of the server's connections, within these bounds.
	serverShareDivisor, minDefaultLimit, maxDefaultLimit = 6, 4, 16
	// acquireTimeout is how long a statement waits for a connection. unreachableTimeout replaces it after a connection attempt has timed out, and
	// counts from the start of the next attempt. If it counted for each statement, queued writes would miss their deadlines.
	acquireTimeout, unreachableTimeout = 5 * time.Second, time.Second
)

// Pool has connections to one database. It opens them when they are needed, and closes those that are not.
type Pool struct {
	config     Config
	dialer     dialer
	statements statementCache
	// clock counts the ticks of watch. Unlike the time, it stands still while the process is frozen. heard is the tick of the last answer.
	clock, lastResponseTick atomic.Int64

	// streams is how many connections are kept by results that their callers read at their own pace: see Stream.
	streams atomic.Int32

	// lifecycleMu is held while the first user comes or the last one leaves.
	lifecycleMu sync.Mutex
	users       int
	stop        context.CancelFunc
	goroutines  sync.WaitGroup

	mu sync.Mutex
	// dialRequests asks watch for another connection. It is nil while the pool is closed.
	dialRequests chan struct{}
	limit        int
	open         []*conn
	idle         []*conn
	waiters      []*waiter
	// writeConns is how many connections are taken for writes.
	writeConns int
	// dialErr is that of the last try to connect, nil when it went well.
	dialErr *ConnectError
	// dialStartedAt is when the current connection attempt began, and zero between attempts.
	dialStartedAt time.Time
}

// waiter waits for a connection. It gets nil if the server cannot be reached.
type waiter struct {
	forWrite bool
	// dialAttempted says that a try to connect has begun since it came. One that began earlier may fail for a reason that is over.
	dialAttempted bool
	result        chan *conn
	err           error
}

// NewPool returns a pool that is at work as long as one of its Connectors is open.
func NewPool(c Config) *Pool {
	p := &Pool{config: c, limit: cmp.Or(c.Limit, minDefaultLimit)}
	p.dialer.config = &p.config
	p.clock.Store(1)
	return p
}

// Open returns sessions of a role. The pool works until all that it has returned are closed.
func (p *Pool) Open(r Role) *sql.DB {
	p.addUser()
	return sql.OpenDB(&connector{p, r})
}

// Use returns how many connections are lent or waited for, and how many may be open.
func (p *Pool) Use() (used, limit int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open) - len(p.idle) + len(p.waiters), p.limit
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

func (p *Pool) addUser() {
	p.lifecycleMu.Lock()
	defer p.lifecycleMu.Unlock()
	if p.users++; p.users > 1 {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	requests := make(chan struct{}, 1)
	p.mu.Lock()
	p.stop, p.dialRequests, p.dialErr = stop, requests, nil
	p.mu.Unlock()
	p.goroutines.Go(func() { wake.Every(ctx, tickInterval, p.checkConns) })
	p.goroutines.Go(func() { p.dialLoop(ctx, requests) })
}

// removeUser closes all connections, as any may still show the name of who leaves. The last user closes the pool.
func (p *Pool) removeUser() {
	p.lifecycleMu.Lock()
	defer p.lifecycleMu.Unlock()
	if p.users--; p.users > 0 {
		p.retire(allConns)
		return
	}
	p.stop()
	p.goroutines.Wait()
	p.mu.Lock()
	p.dialRequests = nil
	p.failWaiters(errPoolClosed, true)
	p.mu.Unlock()
	p.retire(allConns)
	p.statements.clear()
}

// acquire returns a connection that the server has answered on lately.
func (p *Pool) acquire(ctx context.Context, r *Role) (*conn, error) {
	for {
		c, err := p.waitForConn(ctx, r)
		if err != nil || p.clock.Load()-c.idleSince <= ticks(time.Second) {
			return c, err
		}
		if err := c.run(ctx); err == nil {
			return c, nil
		}
		p.release(c)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
}

// waitForConn returns an idle connection, or the first that is given back or opened.
func (p *Pool) waitForConn(ctx context.Context, r *Role) (*conn, error) {
	p.mu.Lock()
	if p.dialRequests == nil {
		p.mu.Unlock()
		return nil, errPoolClosed
	}
	if len(p.idle) > 0 && p.mayLend(r.isModuleWrite()) {
		defer p.mu.Unlock()
		return p.lendIdle(&r.Settings, r.isModuleWrite()), nil
	}
	w := &waiter{forWrite: r.isModuleWrite(), result: make(chan *conn, 1)}
	p.waiters = append(p.waiters, w)
	timeout := acquireTimeout
	switch {
	case p.hasUsableConn():
	case p.dialErr == nil:
		timeout += p.config.Server.ConnectTimeout // to tell why there is none
	case errors.Is(p.dialErr, context.DeadlineExceeded) && !p.config.Private:
		if timeout = unreachableTimeout; !p.dialStartedAt.IsZero() {
			timeout -= time.Since(p.dialStartedAt)
		}
	}
	p.serveWaiters()
	p.mu.Unlock()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case c := <-w.result:
		return c, w.err
	case <-ctx.Done():
	case <-timer.C:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.Index(p.waiters, w)
	if at < 0 {
		return <-w.result, w.err
	}
	p.waiters = slices.Delete(p.waiters, at, at+1)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case p.dialErr != nil:
		return nil, p.dialErr
	}
	return nil, ErrNoneFree
}

// hasUsableConn reports whether a connection may be given back that is worth waiting for. The caller holds mu.
func (p *Pool) hasUsableConn() bool {
	return slices.ContainsFunc(p.open, func(c *conn) bool { return !c.retired })
}

// mayLend keeps one connection from writes, so that reads and the node's upkeep go on while writes wait for a lock or for the standby. The caller holds mu.
func (p *Pool) mayLend(forWrite bool) bool {
	return !forWrite || p.config.Private || p.writeConns < max(p.limit-1, 1)
}

// lendIdle returns the idle connection that was used last, if possible with the same settings. The caller holds mu.
func (p *Pool) lendIdle(s *Settings, forWrite bool) *conn {
	at := len(p.idle) - 1
	for i, c := range slices.Backward(p.idle) {
		if c.hasSettings(s) {
			at = i
			break
		}
	}
	c := p.idle[at]
	p.idle = slices.Delete(p.idle, at, at+1)
	if c.lentForWrite = forWrite; forWrite {
		p.writeConns++
	}
	return c
}

// serveWaiters gives idle connections to those who wait, in their order, and asks for another if that is not enough. The caller holds mu.
func (p *Pool) serveWaiters() {
	for i := 0; i < len(p.waiters) && len(p.idle) > 0; {
		if w := p.waiters[i]; p.mayLend(w.forWrite) {
			w.result <- p.lendIdle(nil, w.forWrite)
			p.waiters = slices.Delete(p.waiters, i, i+1)
		} else {
			i++
		}
	}
	if p.needsConn() {
		wake.Notify(p.dialRequests)
	}
}

// needsConn reports whether somebody would get a connection that is opened now. The caller holds mu.
func (p *Pool) needsConn() bool {
	return len(p.open) < p.limit && slices.ContainsFunc(p.waiters, func(w *waiter) bool { return p.mayLend(w.forWrite) })
}

// failWaiters ends the waiting of those for whom a connection was tried, or of all. The caller holds mu.
func (p *Pool) failWaiters(err error, all bool) {
	p.waiters = slices.DeleteFunc(p.waiters, func(w *waiter) bool {
		if all || w.dialAttempted {
			w.err = err
			w.result <- nil
		}
		return all || w.dialAttempted
	})
}

// release takes a connection back. One that is lost or inside a transaction is closed.
func (p *Pool) release(c *conn) {
	p.mu.Lock()
	if c.lentForWrite {
		p.writeConns--
	}
	keep := !c.retired && !c.pg.IsClosed() && !c.pg.IsBusy() && !c.inTransaction()
	if keep {
		c.idleSince = p.clock.Load()
		p.idle = append(p.idle, c)
	} else {
		p.open = slices.DeleteFunc(p.open, func(other *conn) bool { return other == c })
	}
	p.serveWaiters()
	p.mu.Unlock()
	if !keep {
		c.close()
	}
}

func allConns(*conn) bool { return true }

// retire closes connections: idle ones now, and the others when they are given back. which is called with mu held.
func (p *Pool) retire(matches func(*conn) bool) {
	var closing []*conn
	p.mu.Lock()
	p.open = slices.DeleteFunc(p.open, func(c *conn) bool {
		c.retired = matches(c) || c.retired
		if !c.retired || !slices.Contains(p.idle, c) {
			return false
		}
		closing = append(closing, c)
		return true
	})
	p.idle = slices.DeleteFunc(p.idle, func(c *conn) bool { return c.retired })
	p.serveWaiters()
	p.mu.Unlock()
	for _, c := range closing {
		c.close()
	}
}

// resetStatements has all statements described and prepared again, on new connections.
func (p *Pool) resetStatements() {
	p.statements.clear()
	p.retire(allConns)
}
