package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/wake"
)

// updateTimeout is how long the announcer waits for memberlist to confirm that a change was sent. That takes 0.2 to 0.8 s with up to
// 100 nodes, but seconds when 100 nodes start at once. The confirmation can also get lost.
//
// After a timeout the change stays queued and counts as sent. It is not retried, because each retry would be one more message to every
// node.
const updateTimeout = 2 * time.Second

// pushTimeout is how long PushState and Release wait for responses. The exchange with a slower node continues in the background.
const pushTimeout = 100 * time.Millisecond

// metadataAnnouncer gossips this node's description of itself, such as its modules and their states, whenever that changes.
type metadataAnnouncer struct {
	*nodeEnv
	gossip *gossip
	// group tracks the announcer's goroutine. The shutdown waits for it separately from the other goroutines, because it can block in
	// memberlist until this node has left the cluster.
	group sync.WaitGroup

	// changes counts how often this node's gossiped metadata has changed. sentChanges is how many of those changes were sent. progress
	// fires when either counter grows.
	changes, sentChanges atomic.Uint64
	progress             wake.Signal
}

// announce schedules gossip about a change of this node's state or modules, and a rebuild of the View. Changes that follow within a
// short time are sent together.
func (a *metadataAnnouncer) announce() {
	a.changes.Add(1)
	a.progress.Send()
	a.viewOutdated.Send()
}

// run gossips this node's metadata after each change, until ctx ends. It can block in memberlist until this node has left the cluster.
func (a *metadataAnnouncer) run(ctx context.Context) {
	for {
		if changed := a.progress.Next(); a.changes.Load() == a.sentChanges.Load() {
			if a.life.wait(ctx, changed, noTimeout) != nil {
				return
			}
			continue
		}
		// Wait briefly, so that further changes go into the same message. A joining node changes its metadata twice in quick
		// succession, and every message counts when many nodes join together.
		if a.life.wait(ctx, nil, coalesceDelay) != nil {
			return
		}
		changes := a.changes.Load()
		a.gossip.broadcastModuleLists(a.roster.ownModuleListPages())
		err := a.gossip.list.UpdateNode(updateTimeout)
		if ctx.Err() != nil {
			return
		}
		if !a.roster.memberlistHasCurrentMetadata() {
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
func (a *metadataAnnouncer) flush(ctx context.Context) error {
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

// awaitAllSent waits until all changes of this node's metadata have been gossiped, or until ctx ends. Unlike flush it works during the
// shutdown. It returns no error, because the node leaves in either case.
func (a *metadataAnnouncer) awaitAllSent(ctx context.Context) {
	for {
		sent := a.progress.Next()
		if a.sentChanges.Load() == a.changes.Load() || a.life.wait(ctx, sent, noTimeout) != nil {
			return
		}
	}
}

// pushState sends this node's current metadata directly to the given gossip addresses, by exchanging the full cluster state with each.
func (a *metadataAnnouncer) pushState(ctx context.Context, addrs []string) {
	a.updateMemberlistMetadata()
	a.gossip.exchangeStateWithin(ctx, pushTimeout, addrs)
}

// updateMemberlistMetadata passes this node's current metadata to memberlist, without waiting until memberlist has sent it.
func (a *metadataAnnouncer) updateMemberlistMetadata() {
	if a.roster.ownMember().gossipAddr == "" || !a.life.tryRegisterTasks(1) { // the task keeps memberlist from leaving during the update
		return
	}
	defer a.life.group.Done()
	// memberlist may overwrite the update while it is refuting a rumor that this node is dead, so check and retry. If three attempts
	// fail, the announcer's background loop repeats the update later.
	for try := 0; try < 3 && !a.roster.memberlistHasCurrentMetadata(); try++ {
		_ = a.gossip.list.UpdateNode(time.Nanosecond) // always times out, but applies the metadata first
	}
}

// announceChangedKeys announces the ids of this node's gossip encryption keys if they have changed. Peers then encrypt their packets with a key
// that this node accepts.
func (a *metadataAnnouncer) announceChangedKeys() {
	if a.params.Trust == nil {
		return
	}
	if keys := a.params.Trust.Keys(); !slices.Equal(keys, a.roster.ownMember().keys) {
		a.roster.editOwnRecord(func(r *nodeRecord) { r.keys = keys })
		a.announce()
	}
}
