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
	// maxConcurrentGroups is how many groups of a module are in flight at once: one is sent while the other waits for the disk.
	maxConcurrentGroups = 2
	// groupLockTimeout is how long one write may make its group wait for a lock. It also resolves deadlocks between groups.
	groupLockTimeout = 100 * time.Millisecond
	// maxGroupAttempts is how often a group's statements are sent before each write falls back to its own transaction.
	maxGroupAttempts = 4
)

// groupCommitter commits many speculative writes in one transaction, with two round trips. The write functions have already returned,
// and their statements were held back. The statements run write by write, and every speculated result is verified before the commit.
// So each function has seen exactly what it would have seen if the functions had run in that order.
type groupCommitter struct {
	module string
	pools  *postgresPools
	// commitSession is the method postgresWriter.commit.
	commitSession func(ctx context.Context, session *pgdriver.Session, last []pgdriver.CommitStatement, writes int) error
	running       sync.WaitGroup

	mu      sync.Mutex
	waiting []*pendingWrite
	// senders is the number of goroutines that are committing groups. Like waiting and maxGroupSize, it is guarded by mu.
	senders int
	// maxGroupSize is the current limit of writes in a group. A conflict or a lock timeout halves it. Any other outcome raises it by
	// one, up to maxBatchSize.
	maxGroupSize int
}

// pendingWrite is a write that waits to be committed in a group.
type pendingWrite struct {
	statements       *pgdriver.HeldStatements
	commitStatements []pgdriver.CommitStatement
	queuedAt         time.Time
	done             chan error
}

// commit commits the statements of one write, together with the other waiting writes. If it returns pgdriver.ErrSpeculation, the write must
// run again in its own transaction. If ctx ends, the write is withdrawn, unless a group has already taken it.
func (g *groupCommitter) commit(ctx context.Context, held *pgdriver.HeldStatements, commitStatements []pgdriver.CommitStatement) error {
	w := &pendingWrite{statements: held, commitStatements: commitStatements, queuedAt: time.Now(), done: make(chan error, 1)}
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
		return notBegunError(g.module, ctx.Err())
	}
	return <-w.done
}

// maxSenders returns how many groups may be in flight. After a conflict that is only one, because the node's own groups may be
// conflicting with each other. The caller holds mu.
func (g *groupCommitter) maxSenders() int {
	if g.maxGroupSize < maxBatchSize {
		return 1
	}
	return maxConcurrentGroups
}

// runSender commits groups as long as writes wait.
func (g *groupCommitter) runSender() {
	ctx := context.Background() // the server limits the duration of each statement
	for g.keepSending() {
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

// keepSending reports whether the calling sender should commit another group. If not, it removes the sender from the count.
func (g *groupCommitter) keepSending() bool {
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

// commitGroup sends and commits a group. It returns the writes that have no result yet, and the error that they all get. A write whose
// speculation was wrong leaves the group. The statements of the others are then sent again, without running their functions again.
func (g *groupCommitter) commitGroup(ctx context.Context, session *pgdriver.Session, group []*pendingWrite) ([]*pendingWrite, error) {
	for try := 0; try < maxGroupAttempts && len(group) > 0; try++ {
		session.Begin(false, true)
		var commitStatements []pgdriver.CommitStatement
		for _, w := range group {
			session.Attach(w.statements)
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
				wrong := session.Mispredicted(w.statements)
				if wrong {
					w.done <- pgdriver.ErrSpeculation
				}
				return wrong
			})
		}
	}
	return group, pgdriver.ErrSpeculation
}

// adjustGroupSize adapts the size of later groups to the outcome of one attempt.
func (g *groupCommitter) adjustGroupSize(conflict bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if conflict {
		g.maxGroupSize = max(g.maxGroupSize/2, 1)
	} else {
		g.maxGroupSize = min(g.maxGroupSize+1, maxBatchSize)
	}
}
