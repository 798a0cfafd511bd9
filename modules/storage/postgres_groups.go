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
	// maxConcurrentGroups is how many groups of a module are under way: one is sent while the other waits for the disk.
	maxConcurrentGroups = 2
	// groupLockTimeout is how long one write may keep its group waiting for a lock. It also ends a deadlock between groups.
	groupLockTimeout = 100 * time.Millisecond
	// maxGroupAttempts is how often the statements of a group are sent before each write is left to itself.
	maxGroupAttempts = 4
)

// groupCommitter commits the statements of write functions that have returned, many in one transaction and with two messages. They run one write
// after the other, and each guess is checked before the commit: so each function has seen what it would have seen in that order.
type groupCommitter struct {
	module string
	pools  *postgresPools
	// commitSession is postgresWriter.commit.
	commitSession func(ctx context.Context, session *pgdriver.Session, last []pgdriver.Last, writes int) error
	running       sync.WaitGroup

	mu      sync.Mutex
	waiting []*pendingWrite
	// senders is how many goroutines commit groups.
	senders int
	// maxGroupSize is how many writes a group has at most. A conflict halves it, and each commit raises it by one.
	maxGroupSize int
}

// pendingWrite is a write that waits for its group.
type pendingWrite struct {
	statements       *pgdriver.Held
	commitStatements []pgdriver.Last
	queuedAt         time.Time
	done             chan error
}

// commit commits a write with those that wait at the same time. pgdriver.ErrGuess says that it needs a transaction of its own.
func (g *groupCommitter) commit(ctx context.Context, held *pgdriver.Held, last []pgdriver.Last) error {
	w := &pendingWrite{statements: held, commitStatements: last, queuedAt: time.Now(), done: make(chan error, 1)}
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

// maxSenders is one after a conflict, as the node's own groups may be in each other's way. The caller holds mu.
func (g *groupCommitter) maxSenders() int {
	if g.maxGroupSize < maxBatchSize {
		return 1
	}
	return maxConcurrentGroups
}

// runSender commits groups as long as writes wait.
func (g *groupCommitter) runSender() {
	ctx := context.Background() // the server bounds the time of each step
	for g.keepSending() {
		var group []*pendingWrite
		err := withSession(ctx, g.pools.grouping, func(session *pgdriver.Session) (err error) {
			session.Begin(false, true)
			err = session.Reserve(ctx) // more writes come meanwhile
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

// keepSending reports whether a sender goes on.
func (g *groupCommitter) keepSending() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) == 0 || g.senders > g.maxSenders() {
		g.senders--
		return false
	}
	return true
}

// takeGroup returns the next group. It refuses writes that have waited too long.
func (g *groupCommitter) takeGroup() []*pendingWrite {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.waiting) > 0 && time.Since(g.waiting[0].queuedAt) > retryTimeout {
		g.waiting[0].done <- pgdriver.ErrNoneFree
		g.waiting = g.waiting[1:]
	}
	group := slices.Clone(g.waiting[:min(len(g.waiting), g.maxGroupSize)])
	g.waiting = slices.Delete(g.waiting, 0, len(group))
	return group
}

// commitGroup returns the writes that it has not answered, and their outcome. A write whose guess was wrong leaves the group, and the
// statements of the others are sent again: their functions need not run for that.
func (g *groupCommitter) commitGroup(ctx context.Context, session *pgdriver.Session, group []*pendingWrite) ([]*pendingWrite, error) {
	for try := 0; try < maxGroupAttempts && len(group) > 0; try++ {
		session.Begin(false, true)
		var last []pgdriver.Last
		for _, w := range group {
			session.Attach(w.statements)
			last = append(last, w.commitStatements...)
		}
		err := session.Flush(ctx)
		flushed := err == nil
		if flushed {
			err = g.commitSession(ctx, session, last, len(group))
		}
		kind := postgres.KindOf(err)
		g.adjustGroupSize(kind == postgres.Again || kind == postgres.Busy)
		if _, unknown := errors.AsType[*unconfirmedCommitError](err); err == nil || unknown {
			return group, err
		}
		if rollbackErr := session.Rollback(ctx); kind == postgres.Away {
			return group, err
		} else if rollbackErr != nil || flushed { // the last statements run once at most
			break
		}
		if kind != postgres.Again {
			group = slices.DeleteFunc(group, func(w *pendingWrite) bool {
				wrong := session.Wrong(w.statements)
				if wrong {
					w.done <- pgdriver.ErrGuess
				}
				return wrong
			})
		}
	}
	return group, pgdriver.ErrGuess
}

// adjustGroupSize sets the size of the next groups by what became of one.
func (g *groupCommitter) adjustGroupSize(conflict bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if conflict {
		g.maxGroupSize = max(g.maxGroupSize/2, 1)
	} else {
		g.maxGroupSize = min(g.maxGroupSize+1, maxBatchSize)
	}
}
