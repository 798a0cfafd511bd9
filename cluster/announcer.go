package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/wake"
)

// updateTimeout is how long to wait for memberlist to say that a change was sent, which takes 0.2 to 0.8 s among up to 100
// nodes. Sometimes it says so while nobody listens, and when 100 nodes start at once it takes seconds; the change is queued
// all the same and counts as sent then, because each new attempt would be one more message for everybody.
const updateTimeout = 2 * time.Second

// pushTimeout is how long Spread and Release wait for answers. A node that needs longer is still told, in the background.
const pushTimeout = 100 * time.Millisecond

// announcer gossips this node's own record whenever it changes.
type announcer struct {
	*nodeEnv
	gossip *gossip
	// group tracks the announcer's goroutine. It is separate from lifecycle.group, because the goroutine can block in memberlist until
	// this node has left.
	group sync.WaitGroup

	// changes counts the changes of the record, and sent is how many of them were sent. wake fires when either grows.
	changes, sentChanges atomic.Uint64
	progress             wake.Signal
}

// announce has the record sent in the background; changes that come meanwhile go together.
func (a *announcer) announce() {
	a.changes.Add(1)
	a.progress.Send()
	a.viewOutdated.Send()
}

// run may hang in memberlist until this node has left.
func (a *announcer) run(ctx context.Context) {
	for {
		if changed := a.progress.Next(); a.changes.Load() == a.sentChanges.Load() {
			if a.life.wait(ctx, changed, noTimeout) != nil {
				return
			}
			continue
		}
		// A node that joins adopts an id and claims its name at once; each message less counts when many join together.
		if a.life.wait(ctx, nil, coalesceDelay) != nil {
			return
		}
		changes := a.changes.Load()
		a.gossip.broadcastPages(a.roster.ownPages())
		err := a.gossip.list.UpdateNode(updateTimeout)
		if ctx.Err() != nil {
			return
		}
		if !a.roster.isMetadataApplied() {
			continue // it crossed a refutation, which memberlist lets win
		}
		if err != nil {
			a.log.Debug("announce", "the announcement of this node's state is delayed", "err", err.Error())
		}
		a.sentChanges.Store(changes)
		a.progress.Send()
	}
}

// flush waits until all changes that were made before the call have been sent.
func (a *announcer) flush(ctx context.Context) error {
	for want := a.changes.Load(); ; {
		sent, running := a.progress.Next(), a.life.isRunning()
		if a.sentChanges.Load() >= want {
			return nil
		}
		if !running {
			return ErrStopped
		}
		if err := a.life.wait(ctx, sent, noTimeout); err != nil {
			return err
		}
	}
}

// awaitAllSent waits until the last change was sent; that it was not is no reason to stay.
func (a *announcer) awaitAllSent(ctx context.Context) {
	for {
		sent := a.progress.Next()
		if a.sentChanges.Load() == a.changes.Load() || a.life.wait(ctx, sent, noTimeout) != nil {
			return
		}
	}
}

// pushState is Spread for the nodes at some gossip addresses.
func (a *announcer) pushState(ctx context.Context, addrs []string) {
	a.applyRecord()
	a.gossip.exchangeWithin(ctx, pushTimeout, addrs)
}

// applyRecord gives memberlist this node's present metadata, and does not wait until that was sent.
func (a *announcer) applyRecord() {
	if a.roster.copySelf().gossipAddr == "" || !a.life.beginTasks(1) { // memberlist must not leave meanwhile
		return
	}
	defer a.life.group.Done()
	// An update may cross a refutation, which wins. The announcer mends what three attempts do not.
	for try := 0; try < 3 && !a.roster.isMetadataApplied(); try++ {
		_ = a.gossip.list.UpdateNode(time.Nanosecond) // it always times out
	}
}

// updateKeys tells the others when packets to this node are to be sealed with another key.
func (a *announcer) updateKeys() {
	if a.params.Trust == nil {
		return
	}
	keys, own := a.params.Trust.Keys(), a.roster.copySelf()
	if slices.Equal(keys, own.keys()) {
		return
	}
	a.roster.editSelf(func(r *nodeRecord) { r.setKeys(keys) })
	a.announce()
}
