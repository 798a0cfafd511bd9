package pgdriver

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"holon/transport/runtime/wake"
)

// Config configures a [Pool].
type Config struct {
	Server *pgx.ConnConfig
	// BeforeConnect may change the settings of a new connection.
	BeforeConnect func(context.Context, *pgx.ConnConfig) error
	// OnError is called with the error of each statement that fails.
	OnError func(context.Context, error)
	// MaxConns is the maximum number of open connections. With 0, the pool uses a share of the server's limit.
	MaxConns int
	// ResponseTimeout is how long a connection may wait without data from the server. 0 means no timeout.
	ResponseTimeout time.Duration
	// Dedicated makes each session keep one connection for its whole life, instead of borrowing one for each transaction.
	Dedicated bool
}

const (
	// If Config.MaxConns is 0, the pool's limit is the server's limit divided by serverShareDivisor, within these bounds.
	serverShareDivisor, minDefaultLimit, maxDefaultLimit = 6, 4, 16
	// acquireTimeout is how long a statement waits for a connection.
	//
	// The shorter unreachableTimeout applies after a connection attempt has timed out. All statements then share one deadline, counted
	// from the start of the next attempt. Otherwise queued writes would wait one after another, and miss their own deadlines.
	acquireTimeout, unreachableTimeout = 5 * time.Second, time.Second
)

// Pool holds the connections to one database. It opens them on demand, lends them to sessions, and closes idle ones.
type Pool struct {
	config     Config
	dialer     dialer
	statements statementCache
	lockGuard  lockGuard
	// clock measures time in ticks of the pool's periodic health check. It stands still while the process is frozen, so a freeze
	// causes no timeouts. lastResponseTick is the tick at which the server last responded.
	clock, lastResponseTick atomic.Int64

	// streams is the number of connections that are occupied by large results which callers are still reading. ReserveStreamingConn limits
	// it.
	streams atomic.Int32

	// lifecycleMu serializes registerDB and unregisterDB, and is locked before mu. openDBs is the number of open sql.DBs from Open.
	lifecycleMu sync.Mutex
	openDBs     int
	stop        context.CancelFunc
	goroutines  sync.WaitGroup
	// batches has the goroutines of startBatch.
	batches sync.WaitGroup

	mu sync.Mutex
	// dialRequests wakes dialLoop. It is nil while the pool is closed. mu guards this field and all below it.
	dialRequests chan struct{}
	limit        int
	open         []*conn
	idle         []*conn
	waiters      []*connWaiter
	// These fields count the lent connections, by the fields of their connPurpose.
	writeConns, priorityConns, pinnedConns, jobConns int
	// pinClosedAt is the tick at which the last Pin was closed.
	pinClosedAt int64
	// dialErr is the error of the last connection attempt, or nil if that attempt succeeded.
	dialErr *ConnectError
	// dialStartedAt is when the current connection attempt began, and zero between attempts.
	dialStartedAt time.Time
}

// connPurpose says what a connection is borrowed for.
type connPurpose struct {
	// write is true for a module's own write transaction.
	write bool
	// priority is true for event handlers, and for holon's bookkeeping, which includes the delivery of events.
	priority bool
	// pinned is true for a [Pin].
	pinned bool
	// job is true for the statements of a job.
	job bool
}

// ShareOfJobs returns how many of a number of connections or sessions jobs may use. The rest keeps requests going, and renews the jobs' own
// claims.
func ShareOfJobs(all int) int { return all - all/4 }

// connWaiter is a session that waits for a connection. It receives the connection on result, or nil after err was set.
type connWaiter struct {
	connPurpose
	// dialAttempted is true if a connection attempt has begun since this session started to wait. Until then, a failed attempt does
	// not fail this session, because the server may have recovered after that attempt began.
	dialAttempted bool
	result        chan *conn
	err           error
}

// NewPool returns a pool. The pool runs only while at least one sql.DB from [Pool.Open] is open.
func NewPool(c Config) *Pool {
	p := &Pool{config: c, limit: cmp.Or(c.MaxConns, minDefaultLimit)}
	p.dialer.config = &p.config
	p.lockGuard.pool = p
	p.lockGuard.requests = make(chan struct{}, 1)
	p.clock.Store(1)
	return p
}

// Open returns a sql.DB that borrows its connections from the pool. sessionConfig sets its schema, isolation level and timeouts. The caller
// must close the sql.DB.
func (p *Pool) Open(sessionConfig SessionConfig) *sql.DB {
	p.registerDB()
	return sql.OpenDB(&connector{p, sessionConfig})
}

// Usage returns the number of lent connections plus the number of waiting sessions, and the pool's capacity.
func (p *Pool) Usage() (used, limit int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open) - len(p.idle) + len(p.waiters), p.capacity()
}

// ReserveStreamingConn requests permission to keep a connection while a caller reads a large result. db must come from [Pool.Open]. If
// reserved is true, the caller must call done afterwards. Such results may occupy at most half of the pool, so that the node's other
// work can continue.
func ReserveStreamingConn(db *sql.DB) (done func(), reserved bool) {
	p := db.Driver().(*connector).pool
	_, limit := p.Usage()
	done = func() { p.streams.Add(-1) }
	if int(p.streams.Add(1)) > limit/2 {
		done()
		return nil, false
	}
	return done, true
}

// registerDB records that one more sql.DB uses the pool. For the first sql.DB, it starts the pool's goroutines.
func (p *Pool) registerDB() {
	p.lifecycleMu.Lock()
	defer p.lifecycleMu.Unlock()
	if p.openDBs++; p.openDBs > 1 {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	requests := make(chan struct{}, 1)
	p.mu.Lock()
	p.stop, p.dialRequests, p.dialErr = stop, requests, nil
	p.mu.Unlock()
	p.goroutines.Go(func() { wake.Every(ctx, tickInterval, p.checkConns) })
	p.goroutines.Go(func() { p.dialLoop(ctx, requests) })
	if !p.config.Dedicated { // migrations and copies have no limits
		p.goroutines.Go(func() { p.lockGuard.run(ctx) })
	}
}

// unregisterDB records that one of the sql.DBs that share the pool has closed. The pool's current connections are not reused
// afterwards, because they may still show that sql.DB's name in pg_stat_activity. When the last sql.DB closes, the pool closes too.
func (p *Pool) unregisterDB() {
	p.lifecycleMu.Lock()
	defer p.lifecycleMu.Unlock()
	if p.openDBs--; p.openDBs > 0 {
		p.closeConnsWhenIdle(matchAllConns)
		return
	}
	p.mu.Lock()
	p.dialRequests = nil
	p.failWaiters(errPoolClosed, true)
	p.mu.Unlock()
	p.batches.Wait() // while the health check can still end a hung one
	p.stop()
	p.goroutines.Wait()
	p.closeConnsWhenIdle(matchAllConns)
	p.statements.clear()
}

// startBatch runs a batch of reads in a goroutine that the pool waits for when it closes. It returns false if the pool is closed.
func (p *Pool) startBatch(run func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dialRequests != nil {
		p.batches.Go(run)
	}
	return p.dialRequests != nil
}

// acquire borrows a connection from the pool. It prefers a connection that already has the requested PostgreSQL settings. If the
// connection has been idle for more than a second, acquire pings it first.
func (p *Pool) acquire(ctx context.Context, settings *Settings, purpose connPurpose) (*conn, error) {
	for {
		c, err := p.waitForConn(ctx, settings, purpose)
		if err != nil || p.clock.Load()-c.idleSince <= durationToTicks(time.Second) {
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

// waitForConn returns an idle connection, or waits until one is released or opened.
func (p *Pool) waitForConn(ctx context.Context, settings *Settings, purpose connPurpose) (*conn, error) {
	p.mu.Lock()
	if p.dialRequests == nil {
		p.mu.Unlock()
		return nil, errPoolClosed
	}
	if len(p.idle) > 0 && p.mayLendConn(purpose) {
		defer p.mu.Unlock()
		return p.lendIdleConn(settings, purpose), nil
	}
	w := &connWaiter{connPurpose: purpose, result: make(chan *conn, 1)}
	p.waiters = append(p.waiters, w)
	timeout := acquireTimeout
	switch {
	case p.hasUsableConn():
		if deadline, ok := ctx.Deadline(); ok && purpose.job { // no client waits, and a failure would repeat the job from its start
			timeout = max(timeout, time.Until(deadline)-time.Second) // before the deadline, which would count as a failed attempt
		}
	case p.dialErr == nil:
		timeout += p.config.Server.ConnectTimeout // wait for the attempt, so that the caller gets its error
	case errors.Is(p.dialErr, context.DeadlineExceeded) && !p.config.Dedicated:
		if timeout = unreachableTimeout; !p.dialStartedAt.IsZero() {
			timeout -= time.Since(p.dialStartedAt)
		}
	}
	p.lendConnsToWaiters()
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
	case purpose.pinned:
		return nil, fmt.Errorf("each db.Conn keeps a connection, and %d are open: %w", p.pinnedConns, ErrNoFreeConn)
	}
	return nil, ErrNoFreeConn
}

// hasUsableConn reports whether the pool has a connection that is not marked for closing, and so is worth waiting for. The caller
// holds mu.
func (p *Pool) hasUsableConn() bool {
	return slices.ContainsFunc(p.open, func(c *conn) bool { return !c.retired })
}

// mayLendConn reports whether the pool may lend another connection. Writes may not take the last connection, unless the pool has only
// one. So reads and the node's internal work can continue while writes wait for a lock or for the standby. The caller holds mu.
func (p *Pool) mayLendConn(purpose connPurpose) bool {
	if purpose.pinned && !p.mayPinConn() {
		return false
	}
	if purpose.job && p.jobConns >= ShareOfJobs(p.limit) {
		return false
	}
	return !purpose.write || p.config.Dedicated || p.writeConns < max(p.capacity()-1, 1)
}

// mayPinConn reports whether another Pin may get a connection. Pins get half of the pool, because their callers may need further
// connections to finish. If none has been closed for a while, waiting seems useless, and further Pins get extra connections. The caller
// holds mu.
func (p *Pool) mayPinConn() bool {
	if 2*p.pinnedConns < p.limit {
		return true
	}
	mayGrow := p.config.MaxConns == 0 && p.pinnedConns < 2*p.limit
	waitingSeemsUseless := p.clock.Load()-p.pinClosedAt > 1
	return mayGrow && waitingSeemsUseless
}

// capacity returns the pool's limit, plus the extra connections of Pins. The caller holds mu.
func (p *Pool) capacity() int { return p.limit + max(p.pinnedConns-(p.limit+1)/2, 0) }

// lendIdleConn lends the most recently used idle connection, preferring a connection that already has the given settings. The caller holds
// mu.
func (p *Pool) lendIdleConn(settings *Settings, purpose connPurpose) *conn {
	at := len(p.idle) - 1
	isForAllModules := settings != nil && settings.Schema == ""
	for i, c := range slices.Backward(p.idle) {
		mayHavePlanned := isForAllModules && c.hasSeries
		if c.hasSettings(settings) || mayHavePlanned {
			at = i
			break
		}
	}
	c := p.idle[at]
	p.idle = slices.Delete(p.idle, at, at+1)
	c.lentFor = purpose
	p.countLentConn(purpose, 1)
	return c
}

// countLentConn adds delta to the counters of a purpose. The caller holds mu.
func (p *Pool) countLentConn(purpose connPurpose, delta int) {
	if purpose.write {
		p.writeConns += delta
	}
	if purpose.priority {
		p.priorityConns += delta
	}
	if purpose.pinned {
		p.pinnedConns += delta
	}
	if purpose.job {
		p.jobConns += delta
	}
}

// nextWaiter returns the index of the waiter that gets the next connection, or -1 if none may have one. Waiters are served in order of
// arrival, but those with priority come first until they hold half of the pool. So requests cannot starve the delivery of events, and
// a backlog of events cannot starve requests. The caller holds mu.
func (p *Pool) nextWaiter() int {
	if 2*p.priorityConns < p.limit {
		if at := slices.IndexFunc(p.waiters, func(w *connWaiter) bool { return w.priority && p.mayLendConn(w.connPurpose) }); at >= 0 {
			return at
		}
	}
	return slices.IndexFunc(p.waiters, func(w *connWaiter) bool { return p.mayLendConn(w.connPurpose) })
}

// lendConnsToWaiters lends idle connections to the waiters, and wakes dialLoop if more are needed. The caller holds mu.
func (p *Pool) lendConnsToWaiters() {
	for len(p.idle) > 0 {
		at := p.nextWaiter()
		if at < 0 {
			break
		}
		p.waiters[at].result <- p.lendIdleConn(nil, p.waiters[at].connPurpose)
		p.waiters = slices.Delete(p.waiters, at, at+1)
	}
	if p.shouldOpenConn() {
		wake.Notify(p.dialRequests)
	}
}

// shouldOpenConn reports whether the pool is below its limit and has a waiter that could use a new connection. The caller holds mu.
func (p *Pool) shouldOpenConn() bool {
	return len(p.open) < p.capacity() && p.nextWaiter() >= 0
}

// failWaiters returns err to the sessions that are waiting for a connection. Unless failAll is set, it spares the sessions that began
// to wait after the last connection attempt started. The caller holds mu.
func (p *Pool) failWaiters(err error, failAll bool) {
	p.waiters = slices.DeleteFunc(p.waiters, func(w *connWaiter) bool {
		if failAll || w.dialAttempted {
			w.err = err
			w.result <- nil
		}
		return failAll || w.dialAttempted
	})
}

// release returns a connection to its [Pin], or else to the pool. It closes the connection instead if that is marked for closing, lost,
// busy or still in a transaction, if its session cannot be cleaned, or if the pool is above its capacity.
func (p *Pool) release(c *conn) {
	c.state.forgetTransaction()
	if c.pin != nil {
		c.pin.release()
		return
	}
	usable := !c.pg.IsClosed() && !c.pg.IsBusy() && !c.inTransaction()
	if usable && c.state.isChanged() { // the end of a transaction cleans the session
		usable = c.run(context.Background(), newStep(beginReadCommitted), newStep(rollbackCommand)) == nil
	}
	p.mu.Lock()
	p.countLentConn(c.lentFor, -1)
	if c.lentFor.pinned {
		p.pinClosedAt = p.clock.Load()
	}
	keep := usable && !c.retired && len(p.open) <= p.capacity()
	if keep {
		c.idleSince = p.clock.Load()
		p.idle = append(p.idle, c)
	} else {
		p.open = slices.DeleteFunc(p.open, func(other *conn) bool { return other == c })
	}
	p.lendConnsToWaiters()
	p.mu.Unlock()
	if !keep {
		c.close()
	}
}

func matchAllConns(*conn) bool { return true }

// closeConnsWhenIdle closes the matching connections: idle ones at once, and lent ones when they are released. It calls matches with mu held.
func (p *Pool) closeConnsWhenIdle(matches func(*conn) bool) {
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
	p.lendConnsToWaiters()
	p.mu.Unlock()
	for _, c := range closing {
		c.close()
	}
}
