package core

import (
	"context"
	"slices"
	"time"

	"holon/modules/registry"
	"holon/modules/registry/internal/catalog"
	"holon/transport/runtime/wake"
)

const (
	// changesPageSize is how many changes go into one reply. An instance has at most 10 KB, and a reply holds 4 MiB.
	changesPageSize = 250
	// batchDelay is how long a long poll waits for further changes after the first change, before it replies.
	batchDelay = 50 * time.Millisecond
)

// Changes returns the changes after the request's position. If there are none, it waits until one occurs, the requested time has
// passed, or the module stops.
func (c *Core) Changes(ctx context.Context, r registry.ChangesRequest) (registry.ChangesReply, error) {
	if r.Recall != nil {
		c.restoreCachedLeases(r.Recall.Records)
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
		_ = wake.Sleep(ctx, batchDelay) // The next iteration checks ctx.
	}
}

// restoreCachedLeases restores leases that the registry lost in a restart, from a gateway's cache. All readers then see the instances
// to which the gateway still routes.
//
// It accepts the leases only shortly after this node's start. A gateway that calls later was disconnected for a while, and may have
// leases that were deleted in that time.
func (c *Core) restoreCachedLeases(records []registry.Record) {
	if !c.coverage.mayLackLeases() {
		return
	}
	records = slices.DeleteFunc(slices.Clone(records), func(r registry.Record) bool {
		return c.catalog.IsDeleted(r.Service, r.ID) || c.params.View.IsModule(r.Service)
	})
	c.table.RestoreFromCache(records, time.Duration(c.coverage.coveredSeconds())*time.Second)
}

func (c *Core) changesReply(changes catalog.Changes) registry.ChangesReply {
	return registry.ChangesReply{
		Node: c.params.Node, Boot: c.params.Boot, Seq: changes.Seq, Snapshot: changes.Snapshot, More: changes.More, Changes: changes.List,
		Recalled: c.table.RestoredLeaseTimes(changes.List), Learning: c.coverage.mayLackLeases(), Hears: c.coverage.coveredSeconds(),
	}
}
