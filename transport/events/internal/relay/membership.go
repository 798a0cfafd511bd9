package relay

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"holon/transport/events/internal/model"
	"holon/transport/rendezvous"
)

const (
	// HeartbeatInterval is how often a node renews its lease in a shared log, and leaseDuration is for how long.
	HeartbeatInterval = time.Second
	leaseDuration     = 3 * time.Second
	// maxNodeNameLength bounds a node's name in bytes, because it is the key of an index. Subscribers that do not fit are divided by shard.
	maxNodeNameLength = 2000
	// inletPrefix precedes an inlet in a node's name. No subscriber's name begins with it.
	inletPrefix = "#"
)

// coordinator decides which part of a module's work this node does. It is a singleNode or a membership.
type coordinator interface {
	// newReader returns the reader for a subscriber. It is called before run.
	newReader(base readerBase) reader
	// run keeps this node's part up to date until ctx ends.
	run(ctx context.Context)
	// Relay.IsLeader, Relay.ReadsInlet and Relay.UncountedWriters document these three.
	isLeader() bool
	readsInlet(inlet string) bool
	uncountedWriters() int
}

// singleNode is the coordinator for SQLite, where this node does everything.
type singleNode struct{}

func (singleNode) newReader(base readerBase) reader {
	base.queue.behind = true // the log may have open deliveries from an earlier run
	return &cursorReader{readerBase: base}
}

func (singleNode) run(context.Context)    {}
func (singleNode) isLeader() bool         { return true }
func (singleNode) readsInlet(string) bool { return true }
func (singleNode) uncountedWriters() int  { return 0 }

// membership is the coordinator for PostgreSQL. It keeps this node's lease in the shared log, and computes its shards from all leases.
//
// The nodes divide the shards by a hash of their names. But two nodes that deliver to one subscriber change the same rows, and roll back
// each other's transactions. So a node's name also lists subscribers, and all nodes that list a subscriber leave its shards to one of them.
// A node that does not list it keeps its own shards: an earlier release lists none, and no node lists a subscriber whose events are jobs.
type membership struct {
	cfg      *Config
	draining *atomic.Bool
	// node names this run of the relay. It consists of an id, subscribers and inlets, separated by commas.
	node string
	// readers and outlets are indexed by subscriber, and do not change once run has begun.
	readers map[string]*pollReader
	outlets map[string]*outlet
	// revision is that of the last heartbeat, and nil before the first. Only the goroutine of run uses it.
	revision *model.Revision
	// leader is true while this node owns the first shard.
	leader atomic.Bool
	// nodes are those that had a lease at the last heartbeat. It is nil before the first.
	nodes atomic.Pointer[[]string]
}

func newMembership(cfg *Config, draining *atomic.Bool, outlets map[string]*outlet) *membership {
	return &membership{cfg: cfg, draining: draining, node: nodeName(cfg), readers: make(map[string]*pollReader), outlets: outlets}
}

func (m *membership) newReader(base readerBase) reader {
	m.readers[base.subscriber] = &pollReader{readerBase: base, inMemory: make(map[deliveryKey]bool), separateKeys: make(map[string]bool)}
	return m.readers[base.subscriber]
}

// run sends heartbeats. With each of them, and once between two, it learns whether other nodes have published events.
func (m *membership) run(ctx context.Context) {
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), HeartbeatInterval)
		defer cancel()
		_, _, _ = m.cfg.Store.Poller.Enlist(ctx, m.node, 0) // ends the lease; after an error it expires a little later
	}()
	tick := time.NewTicker(HeartbeatInterval)
	defer tick.Stop()
	outage := model.NewOutage(m.cfg.Log, "the event log is reachable again")
	for joining := true; ; {
		lease := leaseDuration
		if m.draining.Load() {
			lease = 0
		}
		var halfway <-chan time.Time
		if h, err := m.cfg.Store.Poller.Heartbeat(ctx, m.node, lease); err == nil && joining && len(h.Nodes) > 1 {
			joining = false // the other nodes deliver this node's shards until they notice it
		} else {
			outage.Report(ctx, "the event log cannot be reached: events wait", err)
			if err == nil && m.applyHeartbeat(h) {
				halfway = time.After(HeartbeatInterval / 2)
			}
		}
		for due := false; !due; {
			select {
			case <-ctx.Done():
				return
			case <-halfway:
				m.checkLastID(ctx)
			case <-tick.C:
				due = true
			}
		}
	}
}

// applyHeartbeat gives each reader its shards, and reports whether this node has any.
func (m *membership) applyHeartbeat(h model.Heartbeat) (hasShards bool) {
	owners, revised := shardOwners(h.Nodes), m.revision == nil || *m.revision != h.Revision
	m.revision = &h.Revision
	for subscriber, reader := range m.readers {
		shards := shardsOf(m.node, subscriber, h.Nodes, owners)
		having := nodesListing(h.Nodes, subscriber)
		if o := m.outlets[subscriber]; o != nil && nameHasEntry(m.node, subscriber) && o.setReplicas(len(having), len(h.Nodes)) {
			shards = shardsOf(m.node, subscriber, having, shardOwners(having)) // one of these nodes must still catch up and trim
		}
		reader.applyHeartbeat(h, shards, revised)
		hasShards = hasShards || len(shards) > 0
	}
	m.leader.Store(owners[0] == m.node)
	m.nodes.Store(&h.Nodes)
	if !h.NextTimer.IsZero() {
		m.cfg.OnNextTimer(h.NextTimer)
	}
	return hasShards
}

// checkLastID wakes the readers if the log has new deliveries. One statement serves all subscribers, so an idle reader need not poll.
func (m *membership) checkLastID(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, HeartbeatInterval) // the next heartbeat waits for this
	defer cancel()
	id, err := m.cfg.Store.Poller.LastID(ctx)
	if err != nil {
		return // the next heartbeat logs the failure
	}
	for _, reader := range m.readers {
		reader.setLastID(id)
	}
}

func (m *membership) isLeader() bool { return m.leader.Load() }

func (m *membership) readsInlet(inlet string) bool {
	if !nameHasEntry(m.node, inletPrefix+inlet) {
		return m.isLeader()
	}
	nodes := m.nodes.Load()
	return nodes != nil && rendezvous.Owner("inlet", inlet, nodesListing(*nodes, inletPrefix+inlet)) == m.node
}

func (m *membership) uncountedWriters() int {
	if nodes := m.nodes.Load(); nodes != nil {
		return max(len(*nodes), 1)
	}
	return 1
}

// nodeName returns the name of this node's lease: an id, and then the subscribers and inlets that fit.
func nodeName(cfg *Config) string {
	var entries []string
	for _, s := range cfg.Subscribers {
		if model.ConcurrencyOf(s) == 0 {
			entries = append(entries, s.Name)
		}
	}
	slices.Sort(entries)
	for _, inlet := range cfg.Inlets {
		entries = append(entries, inletPrefix+inlet)
	}
	name := cmp.Or(cfg.Boot, model.NewID())
	for _, entry := range entries {
		if len(name)+len(entry) < maxNodeNameLength {
			name += "," + entry
		}
	}
	return name
}

// nameHasEntry reports whether a node's name lists a subscriber or an inlet.
func nameHasEntry(node, entry string) bool {
	return slices.Contains(strings.Split(node, ",")[1:], entry)
}

// nodesListing returns the nodes whose names list a subscriber or an inlet.
func nodesListing(nodes []string, entry string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !nameHasEntry(node, entry) })
}

// shardOwners returns the node that the hash assigns to each shard.
func shardOwners(nodes []string) (owners [model.Shards]string) {
	for shard := range owners {
		owners[shard] = rendezvous.Owner("shard", strconv.Itoa(shard), nodes)
	}
	return owners
}

// shardsOf returns the shards that a node delivers to a subscriber. The choice among the nodes that list the subscriber depends only on
// their ids, so the logs of several modules choose the same node.
func shardsOf(node, subscriber string, nodes []string, owners [model.Shards]string) (shards []int64) {
	listing, byID := nodesListing(nodes, subscriber), make(map[string]string)
	for _, name := range listing {
		id, _, _ := strings.Cut(name, ",")
		byID[id] = name
	}
	chosen := byID[rendezvous.Owner("subscriber", subscriber, slices.Collect(maps.Keys(byID)))]
	for shard, owner := range owners {
		if slices.Contains(listing, owner) {
			owner = chosen
		}
		if owner == node {
			shards = append(shards, int64(shard))
		}
	}
	return shards
}
