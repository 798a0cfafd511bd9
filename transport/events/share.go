package events

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"holon/transport/rendezvous"
)

// The nodes of a shared log divide its shards by a hash of their names. But two nodes that deliver to one subscriber change the same rows,
// and roll back each other's transactions. So a node's name also lists subscribers, and all nodes that list one leave its shards to one of
// them. A node that does not list it keeps its own: an earlier release lists none, and no node lists a subscriber whose events are jobs.

const (
	// enlistEvery is how often a node says that it delivers, and enlisted for how long that holds.
	enlistEvery = time.Second
	enlisted    = 3 * time.Second
	// maxName bounds a node's name in bytes, as it is the key of an index. Subscribers that do not fit are divided by shard.
	maxName = 2000
)

// share is an outbox's part in a shared log.
type share struct {
	log PolledLog
	// node names this run of the outbox: an id, subscribers and inlets, with commas between them.
	node string
	// leads says that this node has the first shard, which stands for work that one node is to do.
	leads atomic.Bool
	// nodes are those that delivered at the last heartbeat, nil before the first.
	nodes atomic.Pointer[[]string]
	// revision is the log's at the last heartbeat, nil before the first.
	revision atomic.Pointer[Revision]
}

// newShare returns nil for a log that no other node delivers from.
func newShare(o *Outbox) *share {
	if o.store.shared == nil {
		return nil
	}
	s := &share{log: o.store.polled}
	if s.log == nil {
		s.log = paged{SharedLog: o.store.shared, epoch: o.epoch, known: func() Revision { return *s.revision.Load() }}
	}
	return s
}

// nameOf returns the name under which a node delivers to the subscribers of some lines.
func nameOf(id string, lines map[string]*line) string {
	if id == "" {
		id = uuid.Must(uuid.NewV7()).String()
	}
	for _, subscriber := range slices.Sorted(maps.Keys(lines)) {
		if lines[subscriber].spread == nil && len(id)+len(subscriber) < maxName {
			id += "," + subscriber
		}
	}
	return id
}

// lists reports whether a node's name has a subscriber.
func lists(node, subscriber string) bool {
	return slices.Contains(strings.Split(node, ",")[1:], subscriber)
}

// shardOwners returns the node that the hash gives each shard to.
func shardOwners(nodes []string) (owners [Shards]string) {
	for shard := range owners {
		owners[shard] = rendezvous.Owner("shard", strconv.Itoa(shard), nodes)
	}
	return owners
}

// shardsOf returns the shards that a node delivers to a subscriber. Only ids decide which of the nodes that list the subscriber does, so
// the logs of several modules choose the same one.
func shardsOf(node, subscriber string, nodes []string, owners [Shards]string) (mine []int64) {
	listing := make(map[string]bool)
	byID := make(map[string]string)
	for _, name := range nodes {
		if lists(name, subscriber) {
			id, _, _ := strings.Cut(name, ",")
			listing[name], byID[id] = true, name
		}
	}
	chosen := byID[rendezvous.Owner("subscriber", subscriber, slices.Collect(maps.Keys(byID)))]
	for shard, owner := range owners {
		if listing[owner] {
			owner = chosen
		}
		if owner == node {
			mine = append(mine, int64(shard))
		}
	}
	return mine
}

// leads reports whether work is this node's that one node is to do, as it always is where nobody shares the log.
func (o *Outbox) leads() bool { return o.share == nil || o.share.leads.Load() }

// Leads reports whether this node is the one that does what is to be done once for all nodes that run the module. For some seconds after
// one of them has died or was frozen there may be none, or two.
func (o *Outbox) Leads() bool { return o.leads() }

// keepShare says that this node delivers until ctx ends, and finds out which part is its own. With each heartbeat, and once between two,
// it learns whether other nodes have announced anything.
func (o *Outbox) keepShare(ctx context.Context) {
	s := o.share
	last := context.WithoutCancel(ctx)
	defer func() {
		ctx, cancel := context.WithTimeout(last, enlistEvery)
		defer cancel()
		_, _, _ = s.log.Enlist(ctx, s.node, 0) // or the others take over a little later
	}()
	tick := time.NewTicker(enlistEvery)
	defer tick.Stop()
	first := true
	var failing trouble
	for {
		during := enlisted
		if o.draining.Load() {
			during = 0
		}
		var between <-chan time.Time
		switch h, err := s.log.Heartbeat(ctx, s.node, during); {
		case err == nil && first && len(h.Nodes) > 1:
			first = false // the others deliver for this node's part until they notice it
		case err == nil:
			if lasted, tell := failing.over(); tell {
				o.log.Info("the event log is reached again", "after", lasted)
			}
			if o.follow(h) {
				between = time.After(enlistEvery / 2)
			}
		case ctx.Err() == nil && failing.again(err):
			o.log.Error("the event log cannot be reached: events wait", "err", err)
		}
		for beat := false; !beat; {
			select {
			case <-ctx.Done():
				return
			case <-between:
				o.probe(ctx)
			case <-tick.C:
				beat = true
			}
		}
	}
}

// follow tells lines and timers of a heartbeat, and reports whether this node delivers anything.
func (o *Outbox) follow(h Heartbeat) (delivers bool) {
	s, owners := o.share, shardOwners(h.Nodes)
	was := s.revision.Swap(&h.Revision)
	for name, l := range o.lines {
		shards := shardsOf(s.node, name, h.Nodes, owners)
		if l.outlet != nil && lists(s.node, name) {
			having := slices.DeleteFunc(slices.Clone(h.Nodes), func(node string) bool { return !lists(node, name) })
			if l.noteReplicas(len(having), len(h.Nodes)); len(having) < len(h.Nodes) { // one of them must still catch up and trim
				shards = shardsOf(s.node, name, having, shardOwners(having))
			}
		}
		l.follow(h, shards, was == nil || *was != h.Revision)
		delivers = delivers || len(shards) > 0
	}
	s.leads.Store(owners[0] == s.node)
	s.nodes.Store(&h.Nodes)
	if !h.NextTimer.IsZero() && h.NextTimer.Sub(o.clock.now()) < 2*enlistEvery {
		o.timers.now() // another node may have set it
	}
	return delivers
}

// probe wakes the lines if a delivery was made. One statement serves all subscribers, so an idle line need not poll.
func (o *Outbox) probe(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, enlistEvery) // the next heartbeat waits
	defer cancel()
	id, err := o.share.log.LastID(ctx)
	if err != nil {
		return // the heartbeat reports it
	}
	for _, l := range o.lines {
		l.noteLastID(id)
	}
}
