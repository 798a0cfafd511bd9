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

// spreadWithin is how long Spread and Release wait for answers. A node that needs longer is still told, in the background.
const spreadWithin = 100 * time.Millisecond

// announcer gossips this node's own record whenever it changes.
type announcer struct {
	*nodeEnv
	gossip *gossip
	// group tracks the announcer's goroutine. It is separate from lifecycle.group, because the goroutine can block in memberlist until
	// this node has left.
	group sync.WaitGroup

	// want counts the changes of the record, and sent is how many of them were sent. wake fires when either grows.
	want, sent atomic.Uint64
	wake       wake.Signal
}

// announce has the record sent in the background; changes that come meanwhile go together.
func (c *announcer) announce() {
	c.want.Add(1)
	c.wake.Send()
	c.news.Send()
}

// announceChanges may hang in memberlist until this node has left.
func (c *announcer) announceChanges(ctx context.Context) {
	for {
		if changed := c.wake.Next(); c.want.Load() == c.sent.Load() {
			if c.life.pause(ctx, changed, never) != nil {
				return
			}
			continue
		}
		// A node that joins adopts an id and claims its name at once; each message less counts when many join together.
		if c.life.pause(ctx, nil, coalesce) != nil {
			return
		}
		want := c.want.Load()
		c.gossip.tellPages(c.roster.ownPages())
		err := c.gossip.list.UpdateNode(updateTimeout)
		if ctx.Err() != nil {
			return
		}
		if !c.roster.applied() {
			continue // it crossed a refutation, which memberlist lets win
		}
		if err != nil {
			c.lines.Debug("announce", "other nodes learn of this node's state late", "err", err.Error())
		}
		c.sent.Store(want)
		c.wake.Send()
	}
}

// flush waits until all changes that were made before the call have been sent.
func (c *announcer) flush(ctx context.Context) error {
	for want := c.want.Load(); ; {
		sent, running := c.wake.Next(), c.life.isRunning()
		if c.sent.Load() >= want {
			return nil
		}
		if !running {
			return ErrStopped
		}
		if err := c.life.pause(ctx, sent, never); err != nil {
			return err
		}
	}
}

// awaitSent waits until the last change was sent; that it was not is no reason to stay.
func (c *announcer) awaitSent(ctx context.Context) {
	for {
		sent := c.wake.Next()
		if c.sent.Load() == c.want.Load() || c.life.pause(ctx, sent, never) != nil {
			return
		}
	}
}

// push is Spread for the nodes at some gossip addresses.
func (c *announcer) push(ctx context.Context, addrs []string) {
	c.applyRecord()
	c.gossip.exchangeWithin(ctx, spreadWithin, addrs)
}

// applyRecord gives memberlist this node's present metadata, and does not wait until that was sent.
func (c *announcer) applyRecord() {
	if c.roster.own().gossip == "" || !c.life.beginTasks(1) { // memberlist must not leave meanwhile
		return
	}
	defer c.life.group.Done()
	// An update may cross a refutation, which wins. The announcer mends what three attempts do not.
	for try := 0; try < 3 && !c.roster.applied(); try++ {
		_ = c.gossip.list.UpdateNode(time.Nanosecond) // it always times out
	}
}

// renewKey tells the others when packets to this node are to be sealed with another key.
func (c *announcer) renewKey() {
	if c.p.Trust == nil {
		return
	}
	keys, own := c.p.Trust.Keys(), c.roster.own()
	if slices.Equal(keys, own.keys()) {
		return
	}
	c.roster.edit(func(r *record) { r.setKeys(keys) })
	c.announce()
}
