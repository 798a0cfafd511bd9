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
	// maxConcurrentGroups limits a module's concurrent group commits. A group commit is one transaction with the statements of many
	// writes. With a limit of two, the node can send one group while the previous group waits for the disk.
	maxConcurrentGroups = 2
	// groupLockTimeout limits the wait for a lock in a transaction that combines many writes. The limit is short, because the wait
	// delays all of those writes. It also resolves deadlocks between such transactions.
	groupLockTimeout = 100 * time.Millisecond
	// maxGroupAttempts is how many times a transaction that combines many writes is tried. After that, each write runs in its own
	// transaction.
	maxGroupAttempts = 4
)

// groupCommitter commits many writes in one PostgreSQL transaction, with only two round trips.
//
// The write functions have already returned, but their statements have not been sent. The driver has buffered each statement, and has
// reported a guessed result: one changed row. groupCommitter sends the statements write by write, and verifies every guess before the
// commit. So the outcome is the same as if the functions had run one after another.
type groupCommitter struct {
	module string
	pools  *postgresPools
	// commitSession commits the session's transaction, provided that this node's lease on the schema is still valid. It is set to
	// postgresWriter.commit.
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

// pendingWrite is a write that waits to be committed in one transaction with other writes. Its function has returned, and its SQL
// statements are buffered but not yet sent.
type pendingWrite struct {
	statements       *pgdriver.DelayedStatements
	commitStatements []pgdriver.CommitStatement
	queuedAt         time.Time
	done             chan error
}

// commit queues the buffered statements of one write, and waits until they are committed together with other writes.
// pgdriver.ErrSpeculation means that this has failed, and the write function must run again in its own transaction. If ctx ends while
// the write is still queued, the write is withdrawn.
func (g *groupCommitter) commit(ctx context.Context, buffered *pgdriver.DelayedStatements, commitStatements []pgdriver.CommitStatement) error {
	w := &pendingWrite{statements: buffered, commitStatements: commitStatements, queuedAt: time.Now(), done: make(chan error, 1)}
	g.mu.Lock()
	g.waiting = append(g.waiting, w)
	if g.senders < g.maxConcurrentCommits() {
		g.senders++
		g.running.Go(g.commitWaitingWrites)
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

// maxConcurrentCommits returns how many goroutines may commit groups of writes at once. After a conflict the limit is 1, because this
// node's own transactions may be conflicting with each other. It stays 1 until maxGroupSize has grown back to maxBatchSize. The caller
// holds mu.
func (g *groupCommitter) maxConcurrentCommits() int {
	if g.maxGroupSize < maxBatchSize {
		return 1
	}
	return maxConcurrentGroups
}

// commitWaitingWrites is a goroutine that commits the waiting writes, one group per transaction, until none are left.
func (g *groupCommitter) commitWaitingWrites() {
	ctx := context.Background() // the server limits the duration of each statement
	for g.shouldCommitNextGroup() {
		var group []*pendingWrite
		err := withSession(ctx, g.pools.grouping, func(session *pgdriver.Session) (err error) {
			session.Begin(false, true)
			err = session.AcquireConn(ctx) // more writes can arrive while this waits for a connection
			if group = g.dequeueWriteGroup(); err == nil && len(group) > 0 {
				group, err = g.commitGroup(ctx, session, group)
			}
			return err
		})
		for _, w := range group {
			w.done <- err
		}
	}
}

// shouldCommitNextGroup reports whether the calling goroutine should commit another group of writes. If not, the goroutine is no
// longer counted in senders, and must exit.
func (g *groupCommitter) shouldCommitNextGroup() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) == 0 || g.senders > g.maxConcurrentCommits() {
		g.senders--
		return false
	}
	return true
}

// dequeueWriteGroup removes from the queue the writes to commit in the next transaction. Writes that have waited longer than retryTimeout get
// an error instead.
func (g *groupCommitter) dequeueWriteGroup() []*pendingWrite {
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

// commitGroup sends the buffered statements of several writes, and commits them in one transaction. It returns the writes whose
// callers are still waiting, and the result to give them.
//
// Each write function was told that its statements had changed one row each. If that proves wrong for a write, the write is removed
// from the group. The statements of the other writes are then sent again, but their functions do not run again.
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

// adjustGroupSize sets how many writes later transactions may combine. It halves the limit after a conflict or a lock timeout, and
// otherwise adds 1, up to maxBatchSize.
func (g *groupCommitter) adjustGroupSize(hadConflict bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if hadConflict {
		g.maxGroupSize = max(g.maxGroupSize/2, 1)
	} else {
		g.maxGroupSize = min(g.maxGroupSize+1, maxBatchSize)
	}
}
