package events

import (
	"context"
	"hash/fnv"
	"slices"
	"time"
)

// SharedLog is a Log that a server keeps, where several nodes announce and deliver at once. Each delivers for a part of the keys. That
// two take the same part for theirs, as while one has just come or was frozen, costs double work and nothing else: receipts tell what was
// handled, and each hands a key's events over in their order.
type SharedLog interface {
	// Shared reports whether that is so; without it the log is as any other.
	Shared() bool
	// Enlist says that a node delivers for some time from now on, and returns all that do, sorted, and how often an operator has changed
	// deliveries. No time takes the node off the list.
	Enlist(ctx context.Context, node string, during time.Duration) (nodes []string, changes int64, err error)
	// Mine returns a page of the open deliveries to a subscriber whose keys are in some of the shards.
	Mine(ctx context.Context, subscriber string, shards []int64, after int64, limit int) (Page, error)
	// Next returns the first open deliveries to a subscriber of some keys.
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
}

// Page is what SharedLog.Mine has found: deliveries with ids above the one asked for, and of each of their keys all that are open and come
// before, as far as they were committed.
type Page struct {
	Open []Delivery
	// Last is the highest id that was looked at, and More says that there are further ones.
	Last int64
	More bool
	// Deep are keys with more open deliveries than were returned.
	Deep []string
}

// Shards is how many parts a SharedLog divides the keys into. It is in the data: each delivery names its shard.
const Shards = 64

// ShardOf returns the part that a key belongs to.
func ShardOf(key string) int64 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(key)) // which does not fail
	return int64(h.Sum32() % Shards)
}

// PolledLog is a SharedLog that knows up to which id all deliveries are committed, so that a relay reads each of them once.
type PolledLog interface {
	SharedLog
	// Heartbeat is Enlist, and returns all that a relay checks every second.
	Heartbeat(ctx context.Context, node string, during time.Duration) (Heartbeat, error)
	// LastID returns the highest id that was given to a delivery, committed or not.
	LastID(ctx context.Context) (int64, error)
	// Poll returns the first open deliveries that p takes, by id, and the log's revision, both from one snapshot.
	Poll(ctx context.Context, p Poll) ([]Delivery, Revision, error)
}

// Revision changes whenever what a relay has read from a shared log may no longer be true.
type Revision struct {
	// Epoch is that of Checkpointed, and Changes counts how often an operator has changed deliveries.
	Epoch   string
	Changes int64
}

// Heartbeat is the state of a shared log.
type Heartbeat struct {
	Revision
	// Nodes are those that deliver, sorted.
	Nodes []string
	// LastID is that of PolledLog. Every delivery with an id up to Horizon is committed, or never will be in this epoch.
	LastID, Horizon int64
	// NextTimer is when the first timer is due, zero for none.
	NextTimer time.Time
}

// Poll selects open deliveries to a subscriber.
type Poll struct {
	Subscriber string
	Shards     []int64
	// After is the id above which it begins. Deliveries with SkipIDs or SkipKeys are left out.
	After    int64
	SkipIDs  []int64
	SkipKeys []string
	Limit    int
	// Events asks for the deliveries' events too. Large ones may still be left to Load.
	Events bool
}

// paged is a PolledLog over a SharedLog that is none. It has no horizon, so each poll reads from the start.
type paged struct {
	SharedLog
	epoch func(context.Context) (string, error)
	// known returns the revision of the last heartbeat.
	known func() Revision
}

func (l paged) Heartbeat(ctx context.Context, node string, during time.Duration) (h Heartbeat, err error) {
	if h.Nodes, h.Changes, err = l.Enlist(ctx, node, during); err != nil {
		return h, err
	}
	h.LastID, h.NextTimer = 1, time.Unix(0, 0) // there may always be deliveries and timers
	h.Epoch, err = l.epoch(ctx)
	return h, err
}

func (paged) LastID(context.Context) (int64, error) { return 1, nil }

func (l paged) Poll(ctx context.Context, p Poll) (open []Delivery, _ Revision, err error) {
	revision, skip := l.known(), make(map[int64]bool, len(p.SkipIDs))
	for _, id := range p.SkipIDs {
		skip[id] = true
	}
	for page := (Page{Last: p.After, More: true}); page.More && len(open) < p.Limit; {
		if page, err = l.Mine(ctx, p.Subscriber, p.Shards, page.Last, p.Limit); err != nil {
			return nil, revision, err
		}
		for _, d := range page.Open {
			if !skip[d.ID] && !slices.Contains(p.SkipKeys, d.Key) {
				skip[d.ID], open = true, append(open, d)
			}
		}
	}
	return open, revision, nil
}
