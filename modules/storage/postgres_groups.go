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
	// groupsAtOnce is how many groups of a module are under way: one is sent while the other waits for the disk.
	groupsAtOnce = 2
	// groupLockTimeout is how long one write may keep its group waiting for a lock. It also ends a deadlock between groups.
	groupLockTimeout = 100 * time.Millisecond
	// groupTries is how often the statements of a group are sent before each write is left to itself.
	groupTries = 4
)

// groups commits the statements of write functions that have returned, many in one transaction and with two messages. They run one write
// after the other, and each guess is checked before the commit: so each function has seen what it would have seen in that order.
type groups struct {
	module string
	pools  *sessions
	// commitSession is postgresWriter.commit.
	commitSession func(ctx context.Context, session *pgdriver.Session, last []pgdriver.Last, writes int) error
	running       sync.WaitGroup

	mu      sync.Mutex
	waiting []*heldWrite
	// senders is how many goroutines commit groups.
	senders int
	// size is how many writes a group has at most. A conflict halves it, and each commit raises it by one.
	size int
}

// heldWrite is a write that waits for its group.
type heldWrite struct {
	held  *pgdriver.Held
	last  []pgdriver.Last
	since time.Time
	done  chan error
}

// commit commits a write with those that wait at the same time. pgdriver.ErrGuess says that it needs a transaction of its own.
func (g *groups) commit(ctx context.Context, held *pgdriver.Held, last []pgdriver.Last) error {
	w := &heldWrite{held: held, last: last, since: time.Now(), done: make(chan error, 1)}
	g.mu.Lock()
	g.waiting = append(g.waiting, w)
	if g.senders < g.mostSenders() {
		g.senders++
		g.running.Go(g.send)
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
		return left(g.module, ctx.Err())
	}
	return <-w.done
}

// mostSenders is one after a conflict, as the node's own groups may be in each other's way. The caller holds mu.
func (g *groups) mostSenders() int {
	if g.size < batchLimit {
		return 1
	}
	return groupsAtOnce
}

// send commits groups as long as writes wait.
func (g *groups) send() {
	ctx := context.Background() // the server bounds the time of each step
	for g.needed() {
		var group []*heldWrite
		err := withSession(ctx, g.pools.grouping, func(session *pgdriver.Session) (err error) {
			session.Begin(false, true)
			err = session.Reserve(ctx) // more writes come meanwhile
			if group = g.next(); err == nil && len(group) > 0 {
				group, err = g.commitGroup(ctx, session, group)
			}
			return err
		})
		for _, w := range group {
			w.done <- err
		}
	}
}

// needed reports whether a sender goes on.
func (g *groups) needed() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) == 0 || g.senders > g.mostSenders() {
		g.senders--
		return false
	}
	return true
}

// next returns the next group. It refuses writes that have waited too long.
func (g *groups) next() []*heldWrite {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.waiting) > 0 && time.Since(g.waiting[0].since) > patience {
		g.waiting[0].done <- pgdriver.ErrNoneFree
		g.waiting = g.waiting[1:]
	}
	group := slices.Clone(g.waiting[:min(len(g.waiting), g.size)])
	g.waiting = slices.Delete(g.waiting, 0, len(group))
	return group
}

// commitGroup returns the writes that it has not answered, and their outcome. A write whose guess was wrong leaves the group, and the
// statements of the others are sent again: their functions need not run for that.
func (g *groups) commitGroup(ctx context.Context, session *pgdriver.Session, group []*heldWrite) ([]*heldWrite, error) {
	for try := 0; try < groupTries && len(group) > 0; try++ {
		session.Begin(false, true)
		var last []pgdriver.Last
		for _, w := range group {
			session.Attach(w.held)
			last = append(last, w.last...)
		}
		err := session.Flush(ctx)
		flushed := err == nil
		if flushed {
			err = g.commitSession(ctx, session, last, len(group))
		}
		kind := postgres.KindOf(err)
		g.adapt(kind == postgres.Again || kind == postgres.Busy)
		if _, unknown := errors.AsType[*unknownError](err); err == nil || unknown {
			return group, err
		}
		if lost := session.Rollback(ctx); kind == postgres.Away {
			return group, err
		} else if lost != nil || flushed { // the last statements run once at most
			break
		}
		if kind != postgres.Again {
			group = slices.DeleteFunc(group, func(w *heldWrite) bool {
				wrong := session.Wrong(w.held)
				if wrong {
					w.done <- pgdriver.ErrGuess
				}
				return wrong
			})
		}
	}
	return group, pgdriver.ErrGuess
}

// adapt sets the size of the next groups by what became of one.
func (g *groups) adapt(conflict bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if conflict {
		g.size = max(g.size/2, 1)
	} else {
		g.size = min(g.size+1, batchLimit)
	}
}
