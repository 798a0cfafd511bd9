package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/wake"
)

// updateTimeout is how long the announcer waits for memberlist to confirm that a change was sent. That takes 0.2 to 0.8 s with up to
// 100 nodes, but seconds when 100 nodes start at once, and sometimes the confirmation gets lost. After a timeout the change is still
// queued and counts as sent, because each retry would be one more message to every node.
const updateTimeout = 2 * time.Second

// pushTimeout is how long PushState and Release wait for responses. The exchange with a slower node continues in the background.
const pushTimeout = 100 * time.Millisecond

// announcer gossips this node's description of itself, such as its modules and their states, whenever that changes.
type announcer struct {
	*nodeEnv
	gossip *gossip
	// group tracks the announcer's goroutine. It is separate from lifecycle.group, because the goroutine can block in memberlist until
	// this node has left.
	group sync.WaitGroup

	// changes counts the changes of this node's description, and sentChanges is how many of them were gossiped. progress fires when
	// either grows.
	changes, sentChanges atomic.Uint64
	progress             wake.Signal
}

// announce schedules gossip about this node's changed description, and a new View. Changes that follow within a short time are sent
// together.
func (a *announcer) announce() {
	a.changes.Add(1)
	a.progress.Send()
	a.viewOutdated.Send()
}

// run gossips this node's description after each change, until ctx ends. It can block in memberlist until this node has left.
func (a *announcer) run(ctx context.Context) {
	for {
		if changed := a.progress.Next(); a.changes.Load() == a.sentChanges.Load() {
			if a.life.wait(ctx, changed, noTimeout) != nil {
				return
			}
			continue
		}
		// Wait for further changes. A joining node adopts an id and claims its name almost at once, and each saved message matters
		// when many nodes join together.
		if a.life.wait(ctx, nil, coalesceDelay) != nil {
			return
		}
		changes := a.changes.Load()
		a.gossip.broadcastModuleLists(a.roster.ownModuleListPages())
		err := a.gossip.list.UpdateNode(updateTimeout)
		if ctx.Err() != nil {
			return
		}
		if !a.roster.isMetadataApplied() {
			continue // the update raced with memberlist's refutation of a suspicion, and lost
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

// awaitAllSent waits until no change is left to send, or until ctx ends. Unlike flush it works during the shutdown. It returns no
// error, because the node leaves in either case.
func (a *announcer) awaitAllSent(ctx context.Context) {
	for {
		sent := a.progress.Next()
		if a.sentChanges.Load() == a.changes.Load() || a.life.wait(ctx, sent, noTimeout) != nil {
			return
		}
	}
}

// pushState exchanges the full state, including this node's current record, with the nodes at the given gossip addresses.
func (a *announcer) pushState(ctx context.Context, addrs []string) {
	a.updateMemberlistMetadata()
	a.gossip.exchangeStateWithin(ctx, pushTimeout, addrs)
}

// updateMemberlistMetadata passes this node's current metadata to memberlist, without waiting until memberlist has sent it.
func (a *announcer) updateMemberlistMetadata() {
	if a.roster.copySelf().gossipAddr == "" || !a.life.beginTasks(1) { // the task keeps memberlist from leaving during the update
		return
	}
	defer a.life.group.Done()
	// An update can race with memberlist's refutation of a suspicion, and lose. If three attempts fail, the run loop applies the
	// record later.
	for try := 0; try < 3 && !a.roster.isMetadataApplied(); try++ {
		_ = a.gossip.list.UpdateNode(time.Nanosecond) // always times out, but applies the metadata first
	}
}

// updateKeys announces this node's gossip keys if they have changed, so that peers seal their packets with a key that the node
// accepts.
func (a *announcer) updateKeys() {
	if a.params.Trust == nil {
		return
	}
	if keys := a.params.Trust.Keys(); !slices.Equal(keys, a.roster.copySelf().keys) {
		a.roster.editSelf(func(r *nodeRecord) { r.keys = keys })
		a.announce()
	}
}
