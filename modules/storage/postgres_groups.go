package storage

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/postgres"
)

const (
	// maxConcurrentGroups is how many group commits of a module are in flight at once. A group commit is one transaction with the
	// statements of many writes. With two, the node sends the next while the previous waits for the disk.
	maxConcurrentGroups = 2
	// groupLockTimeout limits the wait for a lock in a transaction that combines many writes, because all of them wait too. The
	// timeout also resolves deadlocks between such transactions.
	groupLockTimeout = 100 * time.Millisecond
	// maxGroupAttempts is how many times a transaction that combines many writes is tried. After that, each write runs in its own
	// transaction.
	maxGroupAttempts = 4
)

// groupCommitter commits a group of writes in one PostgreSQL transaction, with two round trips.
//
// The write functions have already returned. The driver has buffered their statements, and has given the functions guessed results.
// groupCommitter sends the statements write by write, and verifies every guess before the commit. So each function has seen exactly
// what it would have seen if the functions had run in that order.
type groupCommitter struct {
	module string
	pools  *postgresPools
	// commitSession checks the node's lease, and commits the session's transaction. It is postgresWriter.commit.
	commitSession func(ctx context.Context, session *pgdriver.Session, last []pgdriver.CommitStatement, writes int) error
	running       sync.WaitGroup

	mu      sync.Mutex
	waiting []*pendingWrite
	// senders is the number of goroutines that are committing groups of writes. mu guards senders, waiting and maxGroupSize.
	senders int
	// maxGroupSize is the current limit of writes in one transaction. A conflict or a lock timeout halves the limit. Any other outcome
	// adds 1, up to maxBatchSize.
	maxGroupSize int
}

// pendingWrite holds the buffered statements of a write function that has returned. They wait to be committed together with those of
// other writes.
type pendingWrite struct {
	statements       *pgdriver.DelayedStatements
	commitStatements []pgdriver.CommitStatement
	queuedAt         time.Time
	done             chan error
}

// commit commits the buffered statements of one write, in one transaction with the other waiting writes. If it returns
// pgdriver.ErrSpeculation, the write function must run again in its own transaction. If ctx ends before the statements are taken for
// sending, the write is withdrawn.
func (g *groupCommitter) commit(ctx context.Context, buffered *pgdriver.DelayedStatements, commitStatements []pgdriver.CommitStatement) error {
	w := &pendingWrite{statements: buffered, commitStatements: commitStatements, queuedAt: time.Now(), done: make(chan error, 1)}
	g.mu.Lock()
	g.waiting = append(g.waiting, w)
	if g.senders < g.maxSenders() {
		g.senders++
		g.running.Go(g.runSender)
	}
	g.mu.Unlock()
	select {
	case err := <-w.done:
		return err
	case <-ctx.Done():
	}
	g.mu.Lock()
	at := slices.Index(g.waiting, w)
	if at >= 0 {
		g.waiting = slices.Delete(g.waiting, at, at+1)
	}
	g.mu.Unlock()
	if at >= 0 {
		return writeNotBegunError(g.module, ctx.Err())
	}
	return <-w.done
}

// maxSenders returns how many transactions with groups of writes may be in flight. After a conflict the limit is 1, because the node's
// own transactions may be conflicting with each other. The caller holds mu.
func (g *groupCommitter) maxSenders() int {
	if g.maxGroupSize < maxBatchSize {
		return 1
	}
	return maxConcurrentGroups
}

// runSender is a goroutine that commits the waiting writes, one group per transaction, until none are left.
func (g *groupCommitter) runSender() {
	ctx := context.Background() // the server limits the duration of each statement
	for g.shouldSenderContinue() {
		var group []*pendingWrite
		err := withSession(ctx, g.pools.grouping, func(session *pgdriver.Session) (err error) {
			session.Begin(false, true)
			err = session.AcquireConn(ctx) // more writes can arrive while this waits for a connection
			if group = g.takeGroup(); err == nil && len(group) > 0 {
				group, err = g.commitGroup(ctx, session, group)
			}
			return err
		})
		for _, w := range group {
			w.done <- err
		}
	}
}

// shouldSenderContinue reports whether a runSender goroutine should commit another group of writes. If not, it decrements senders, and the
// goroutine must exit.
func (g *groupCommitter) shouldSenderContinue() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) == 0 || g.senders > g.maxSenders() {
		g.senders--
		return false
	}
	return true
}

// takeGroup removes the next group from the waiting writes. It fails the writes that have waited longer than retryTimeout.
func (g *groupCommitter) takeGroup() []*pendingWrite {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.waiting) > 0 && time.Since(g.waiting[0].queuedAt) > retryTimeout {
		g.waiting[0].done <- pgdriver.ErrNoFreeConn
		g.waiting = g.waiting[1:]
	}
	group := slices.Clone(g.waiting[:min(len(g.waiting), g.maxGroupSize)])
	g.waiting = slices.Delete(g.waiting, 0, len(group))
	return group
}

// commitGroup sends the buffered statements of several writes, and commits them in one transaction. It returns the writes that have no
// result yet, and the error that they all get.
//
// If the driver had guessed a write's results wrongly, that write leaves the group. The statements of the other writes are sent again,
// without running their functions again.
func (g *groupCommitter) commitGroup(ctx context.Context, session *pgdriver.Session, group []*pendingWrite) ([]*pendingWrite, error) {
	for try := 0; try < maxGroupAttempts && len(group) > 0; try++ {
		session.Begin(false, true)
		var commitStatements []pgdriver.CommitStatement
		for _, w := range group {
			session.AttachDelayedStatements(w.statements)
			commitStatements = append(commitStatements, w.commitStatements...)
		}
		err := session.Flush(ctx)
		flushed := err == nil
		if flushed {
			err = g.commitSession(ctx, session, commitStatements, len(group))
		}
		kind := postgres.KindOf(err)
		g.adjustGroupSize(kind == postgres.Conflict || kind == postgres.Busy)
		if _, unknown := errors.AsType[*unconfirmedCommitError](err); err == nil || unknown {
			return group, err
		}
		if rollbackErr := session.Rollback(ctx); kind == postgres.Unavailable {
			return group, err
		} else if rollbackErr != nil || flushed { // commit statements must not be sent twice
			break
		}
		if kind != postgres.Conflict {
			group = slices.DeleteFunc(group, func(w *pendingWrite) bool {
				wrong := session.HasWrongRowCountGuess(w.statements)
				if wrong {
					w.done <- pgdriver.ErrSpeculation
				}
				return wrong
			})
		}
	}
	return group, pgdriver.ErrSpeculation
}

// adjustGroupSize sets how many writes later transactions may combine. It halves the limit after a conflict, and otherwise adds 1.
func (g *groupCommitter) adjustGroupSize(hadConflict bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if hadConflict {
		g.maxGroupSize = max(g.maxGroupSize/2, 1)
	} else {
		g.maxGroupSize = min(g.maxGroupSize+1, maxBatchSize)
	}
}
