package pgdriver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// minWatchedAge is the age from which a transaction makes the lockGuard ask the server.
	minWatchedAge = 2 * tickInterval
	// harmfulFill is the share of the server's predicate locks at which a transaction is stopped. The fill counts as it will be after
	// checksAhead further checks, at its present growth.
	harmfulFill, checksAhead = 0.75, 2
	// harmfulGrowth is the share that must have piled up during a transaction, to stop it although an older one is open.
	harmfulGrowth = 0.5
	// lockCheckTimeout limits one check.
	lockCheckTimeout = 5 * time.Second
)

// ErrHarmfulTransaction is wrapped in the error of a transaction that was stopped for the sake of the others. It is neither a conflict
// nor an outage, because an immediate retry would do the same harm.
var ErrHarmfulTransaction = errors.New("a long SERIALIZABLE transaction was rolled back")

func newHarmfulTransactionError(age time.Duration) error {
	return fmt.Errorf("%w after %s, because it was using up the database server's predicate locks, which all other writes need: "+
		"read with BeginTx and ReadOnly, choose a lower level with storage.TransactAt, or work in smaller batches",
		ErrHarmfulTransaction, age.Round(time.Second/10))
}

// lockGuard stops a pool's long SERIALIZABLE transaction before it makes other transactions fail.
//
// While such a transaction is open, PostgreSQL keeps the predicate locks of all that have finished since it began. They share a table of
// fixed size for the whole server, and each SERIALIZABLE statement fails once that is full. That may take a second or a day, depending
// on everybody's traffic. So the guard sets no time limit, and asks the server instead, but only while a transaction is old.
//
// The server's list of read/write conflicts can fill up too, if several long transactions have read a busy table. No view shows that
// list. The guard therefore acts on the first error that a connection of its own pool gets.
//
// A read-only transaction is not watched, because PostgreSQL releases the others' locks in spite of it.
type lockGuard struct {
	pool *Pool
	// requests asks run for a check.
	requests chan struct{}
	// serverRanOut is set if a statement has failed for lack of predicate locks or conflicts since the last check.
	serverRanOut atomic.Bool
	// watched, lastFill and checkedAt are the transactions, the result and the time of the last check. Only the goroutine of run uses them.
	watched   []watchedTx
	lastFill  float64
	checkedAt time.Time
}

// watchedTx is an old transaction of the pool.
type watchedTx struct {
	trackedTx
	conn *conn
	// lowestFill is the lowest fill that a check has found during the transaction.
	lowestFill float64
}

// noteError records the error of a round trip. The server's messages are localized, so only the source file identifies a shortage.
func (g *lockGuard) noteError(err error) {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == codeOutOfMemory && e.File == "predicate.c" {
		g.serverRanOut.Store(true)
	}
}

// run makes a check for each request, until ctx ends.
func (g *lockGuard) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.requests:
			g.check(ctx)
		}
	}
}

// check stops the transactions that do harm.
func (g *lockGuard) check(ctx context.Context) {
	serverRanOut := g.serverRanOut.Swap(false)
	old, continuesWatch := g.findOldTransactions()
	if len(old) == 0 {
		g.watched = nil
		return
	}
	usage, err := readLockUsage(ctx, g.pool)
	if err != nil { // the next check tries again, and the transactions' own statements report an outage
		return
	}
	expectedFill := usage.fill
	if continuesWatch {
		ticks := max(float64(time.Since(g.checkedAt))/float64(tickInterval), 1) // more than one after a slow or failed check
		expectedFill += checksAhead * max(usage.fill-g.lastFill, 0) / ticks
	}
	g.checkedAt = time.Now()
	for i := range old {
		old[i].lowestFill = min(old[i].lowestFill, usage.fill)
	}
	g.watched, g.lastFill = old, usage.fill
	if expectedFill < harmfulFill && !serverRanOut {
		return
	}
	for _, tx := range usage.culpritsAmong(old, expectedFill) {
		g.pool.closeConnsWhenIdle(func(c *conn) bool { return c == tx.conn })
		tx.conn.transactions.stop(ctx, tx.conn, tx.trackedTx, newHarmfulTransactionError(time.Since(tx.began)))
	}
}

// findOldTransactions returns the transactions to watch, oldest first. continuesWatch is true if the last check has seen one of them.
func (g *lockGuard) findOldTransactions() (old []watchedTx, continuesWatch bool) {
	g.pool.mu.Lock()
	conns := slices.Clone(g.pool.open)
	g.pool.mu.Unlock()
	for _, c := range conns {
		tx, ok := c.transactions.current()
		if !ok || time.Since(tx.began) < minWatchedAge {
			continue
		}
		found := watchedTx{trackedTx: tx, conn: c, lowestFill: 1}
		if at := slices.IndexFunc(g.watched, func(w watchedTx) bool { return w.conn == c && w.began.Equal(tx.began) }); at >= 0 {
			found.lowestFill = g.watched[at].lowestFill
			continuesWatch = true
		}
		old = append(old, found)
	}
	slices.SortFunc(old, func(a, b watchedTx) int { return a.began.Compare(b.began) })
	return old, continuesWatch
}

// lockUsage is the state of the server's predicate locks. A holder is an open transaction that has such a lock.
type lockUsage struct {
	// fill is the share of the locks that is in use.
	fill float64
	// holders has the process IDs of the holders.
	holders []uint32
	// oldestHolderBegan is by this node's clock, and knows only the holders whose start the role may see.
	oldestHolderBegan time.Time
	// hasOlderHiddenHolder is true if another holder has an older snapshot than all sessions that the role may see.
	hasOlderHiddenHolder bool
}

// culpritsAmong returns the transactions that keep the server's locks from being released. old is sorted by age.
//
// The oldest transaction keeps all of them. Stopping a later one would free nothing, so that is a culprit only if it would soon be
// harmful by itself.
func (u *lockUsage) culpritsAmong(old []watchedTx, expectedFill float64) (culprits []watchedTx) {
	oldestBegan := u.oldestHolderBegan
	for _, tx := range old {
		if tx.mayDiffer && !slices.Contains(u.holders, tx.conn.pg.PID()) { // only its locks would prove its level
			continue
		}
		if tx.began.Before(oldestBegan) {
			oldestBegan = tx.began
		}
		isOldest := !u.hasOlderHiddenHolder && tx.began.Sub(oldestBegan) < tickInterval
		if isOldest || expectedFill-tx.lowestFill >= harmfulGrowth {
			culprits = append(culprits, tx)
		}
	}
	return culprits
}

// selectLockUsage reads a lockUsage. For each process that it may start, the server has room for max_pred_locks_per_transaction locked
// objects, and for twice as many locks. The lock of a finished transaction still has its process ID, so holders are found by their
// virtual transaction ID. pg_stat_activity shows every role's backend_xmin, but not its xact_start.
var selectLockUsage = newInternalStatement(`WITH locks AS MATERIALIZED (SELECT * FROM pg_catalog.pg_locks),
	predicate AS (SELECT * FROM locks WHERE mode = 'SIReadLock'),
	sessions AS (SELECT pid, xact_start, age(backend_xmin) AS snapshot_age FROM pg_catalog.pg_stat_activity),
	holders AS (SELECT * FROM sessions WHERE pid IN (
		SELECT pid FROM locks WHERE mode = 'ExclusiveLock' AND virtualxid IN (SELECT virtualtransaction FROM predicate)))
	SELECT greatest((SELECT count(*) FROM (SELECT DISTINCT database, relation, page, tuple FROM predicate) AS objects),
			(SELECT count(*) / 2 FROM predicate))::float8
		/ current_setting('max_pred_locks_per_transaction')::int
		/ (current_setting('max_connections')::int + current_setting('max_prepared_transactions')::int
			+ current_setting('max_worker_processes')::int + current_setting('max_wal_senders')::int),
		ARRAY(SELECT pid FROM holders),
		coalesce((SELECT extract(epoch FROM clock_timestamp() - min(xact_start)) FROM holders), 0)::float8,
		EXISTS (SELECT FROM holders WHERE snapshot_age > (SELECT max(snapshot_age) FROM sessions WHERE xact_start IS NOT NULL))`)

// lockCheckConfig has the priority of holon's bookkeeping, and may use the connection that writes must leave free.
var lockCheckConfig = SessionConfig{
	Settings: Settings{ApplicationName: poolApplicationName, StatementTimeout: lockCheckTimeout}, ReadOnly: true, ReadCommitted: true,
}

func readLockUsage(ctx context.Context, pool *Pool) (u lockUsage, err error) {
	ctx, cancel := context.WithTimeout(ctx, lockCheckTimeout)
	defer cancel()
	s := &Session{pool: pool, sessionConfig: &lockCheckConfig}
	defer s.End()
	var seconds float64
	st := &pipelineStep{statement: selectLockUsage, onRow: func(scan func(...any) error) error {
		return scan(&u.fill, &u.holders, &seconds, &u.hasOlderHiddenHolder)
	}}
	err = s.execute(ctx, st)
	u.oldestHolderBegan = time.Now().Add(-time.Duration(seconds * float64(time.Second)))
	return u, errors.Join(err, st.rowErr)
}
