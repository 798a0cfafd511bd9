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
	// groupTimeout limits the time for the statements of a group, because one slow statement delays all writes behind it. After that
	// time, the writes of the group and those behind it are sent alone.
	groupTimeout = 250 * time.Millisecond
)

var (
	// errSendAlone means that a write's statements must be sent again, in a transaction of their own.
	errSendAlone = errors.New("the write has left its group")
	// errGroupNotCommitted means that the write function must run again, because its commit statements must not be sent twice.
	errGroupNotCommitted = errors.New("the server has refused the commit of a group")
)

// groupCommitter commits many writes in one PostgreSQL transaction, with only two round trips. Only a module that shares commits uses it.
//
// The write functions have already returned, but the driver has delayed their statements. groupCommitter sends the statements write by
// write, and commits only if none has failed.
type groupCommitter struct {
	module string
	pools  *postgresPools
	// commitSession commits the session's transaction, provided that this node's lease on the schema is still valid. It is set to
	// postgresWriter.commit.
	commitSession func(ctx context.Context, session *pgdriver.Session, last []pgdriver.CommitStatement, writes int) error
	running       sync.WaitGroup
	// timeout is groupTimeout, except in tests.
	timeout time.Duration

	mu      sync.Mutex
	waiting []*pendingWrite
	// senders is the number of goroutines that are committing groups of writes. mu guards waiting and all fields below it.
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
// All callers must pass the same options. If ctx ends while the write is still queued, the write is withdrawn.
func (g *groupCommitter) commit(ctx context.Context, o pgdriver.TxOptions, buffered *pgdriver.DelayedStatements, commitStatements []pgdriver.CommitStatement) error {
	w := &pendingWrite{statements: buffered, commitStatements: commitStatements, queuedAt: time.Now(), done: make(chan error, 1)}
	g.mu.Lock()
	g.waiting = append(g.waiting, w)
	if g.senders < g.maxConcurrentCommits() {
		g.senders++
		g.running.Go(func() { g.commitWaitingWrites(o) })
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
func (g *groupCommitter) commitWaitingWrites(o pgdriver.TxOptions) {
	ctx := context.Background() // the server limits the duration of each statement
	for g.shouldCommitNextGroup() {
		var group []*pendingWrite
		err := withSession(ctx, g.pools.grouping, func(session *pgdriver.Session) (err error) {
			session.Begin(o)
			err = session.AcquireConn(ctx) // more writes can arrive while this waits for a connection
			if group = g.dequeueWriteGroup(); err == nil && len(group) > 0 {
				group, err = g.commitGroup(ctx, session, o, group)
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
// A write whose statement fails leaves the group, because the failure may depend on writes that are not committed. The statements of
// the other writes are then sent again, but their functions do not run again.
func (g *groupCommitter) commitGroup(ctx context.Context, session *pgdriver.Session, o pgdriver.TxOptions, group []*pendingWrite) ([]*pendingWrite, error) {
	for try := 0; try < maxGroupAttempts && len(group) > 0; try++ {
		session.Begin(o)
		var commitStatements []pgdriver.CommitStatement
		for _, w := range group {
			session.AttachDelayedStatements(w.statements)
			commitStatements = append(commitStatements, w.commitStatements...)
		}
		err := g.flush(ctx, session)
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
		} else if flushed {
			return group, errGroupNotCommitted
		} else if rollbackErr != nil || errors.Is(err, errSendAlone) {
			break
		}
		if kind != postgres.Conflict {
			group = slices.DeleteFunc(group, func(w *pendingWrite) bool {
				failed := session.HasFailed(w.statements)
				if failed {
					w.done <- errSendAlone
				}
				return failed
			})
		}
	}
	return group, errSendAlone
}

// flush sends the statements of a group. It returns errSendAlone if they are slow.
func (g *groupCommitter) flush(ctx context.Context, session *pgdriver.Session) error {
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	if err := session.Flush(ctx); err == nil || ctx.Err() == nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, w := range g.waiting {
		w.done <- errSendAlone
	}
	g.waiting = nil
	return errSendAlone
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
