package core

import (
	"context"
	"slices"
	"time"

	"holon/modules/registry"
	"holon/modules/registry/internal/catalog"
	"holon/transport/wake"
)

const (
	// changesPageSize is how many changes go in one reply: an instance has 10 KB at the most, a reply 4 MiB.
	changesPageSize = 250
	// batchDelay is how long others may join the first change that somebody waits for.
	batchDelay = 50 * time.Millisecond
)

// Changes returns what has changed beyond a mark, and waits for something.
func (c *Core) Changes(ctx context.Context, r registry.ChangesRequest) (registry.ChangesReply, error) {
	if r.Recall != nil {
		c.recall(r.Recall.Records)
	}
	seq := r.Seq
	if r.Boot != c.params.Boot {
		seq = 0
	}
	timeout := time.NewTimer(time.Duration(min(max(r.Wait, 0), registry.MaxWait)) * time.Millisecond)
	defer timeout.Stop()
	var withdrawn <-chan struct{}
	if c.params.Withdrawn != nil {
		withdrawn = c.params.Withdrawn()
	}
	for {
		changes, changed := c.catalog.Since(seq, changesPageSize)
		if len(changes.List) > 0 || changes.Snapshot || r.Wait <= 0 {
			return c.changesReply(changes), nil
		}
		select {
		case <-changed:
		case <-timeout.C:
			return c.changesReply(catalog.Changes{Seq: changes.Seq}), nil
		case <-c.stopping:
			return c.changesReply(catalog.Changes{Seq: changes.Seq}), nil
		case <-withdrawn:
			return c.changesReply(catalog.Changes{Seq: changes.Seq}), nil
		case <-ctx.Done():
			return registry.ChangesReply{}, ctx.Err()
		}
		_ = wake.Sleep(ctx, batchDelay) // the next round checks ctx
	}
}

// recall takes the leases that this node cannot have heard of yet, so that all readers see the instances that a gateway still routes to.
// A gateway that comes after the node has learnt was cut off for a while, so it may know leases that were deleted in that time.
func (c *Core) recall(records []registry.Record) {
	if !c.coverage.isLearning() {
		return
	}
	records = slices.DeleteFunc(slices.Clone(records), func(r registry.Record) bool {
		return c.catalog.IsDeleted(r.Service, r.ID) || c.params.View.IsModule(r.Service)
	})
	c.table.Recall(records, time.Duration(c.coverage.seconds())*time.Second)
}

func (c *Core) changesReply(changes catalog.Changes) registry.ChangesReply {
	return registry.ChangesReply{
		Node: c.params.Node, Boot: c.params.Boot, Seq: changes.Seq, Snapshot: changes.Snapshot, More: changes.More, Changes: changes.List,
		Recalled: c.table.Recalled(changes.List), Learning: c.coverage.isLearning(), Hears: c.coverage.seconds(),
	}
}
