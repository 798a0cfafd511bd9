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

	"holon/transport/events/internal/jobs"
	"holon/transport/events/internal/model"
	"holon/transport/rendezvous"
	"holon/transport/wake"
)

const (
	// HeartbeatInterval is how often a node renews its lease in an event log on PostgreSQL, and leaseDuration is how long the lease
	// lasts.
	HeartbeatInterval = time.Second
	leaseDuration     = 3 * time.Second
	// maxNodeNameLength bounds the name of a node's lease, in bytes, because a database index has that name as its key. The name
	// includes a list of subscribers, so that all events for each subscriber can be sent by one node. For a subscriber that does not
	// fit into the list, several nodes share the sending.
	maxNodeNameLength = 2000
	// inletPrefix distinguishes external message sources (inlets) from subscribers in the list that a node stores as its lease name.
	// No subscriber's name begins with this prefix.
	inletPrefix = "#"
)

// coordinator decides which of a module's deliveries and background tasks this node is responsible for. It is a singleNodeCoordinator on SQLite,
// and a leaseCoordinator on PostgreSQL.
type coordinator interface {
	// newReader returns the reader that fills one subscriber's queue from the event log. It is called before run.
	newReader(base readerBase) reader
	// run keeps track of which work belongs to this node as other nodes come and go, until ctx ends.
	run(ctx context.Context)
	// isLeader reports whether this node is the module's leader, which fires timers and deletes old events. readsInlet reports whether
	// this node is chosen to read an external message source. nodesMissingFromBacklogEstimate returns how many nodes add deliveries without updating
	// this node's estimate of the backlog.
	isLeader() bool
	readsInlet(inlet string) bool
	nodesMissingFromBacklogEstimate() int
}

// singleNodeCoordinator is the coordinator for SQLite, where this node does everything.
type singleNodeCoordinator struct{}

func (singleNodeCoordinator) newReader(base readerBase) reader {
	base.queue.behind = true // the log may have open deliveries from an earlier run
	return &cursorReader{readerBase: base}
}

func (singleNodeCoordinator) run(context.Context)                  {}
func (singleNodeCoordinator) isLeader() bool                       { return true }
func (singleNodeCoordinator) readsInlet(string) bool               { return true }
func (singleNodeCoordinator) nodesMissingFromBacklogEstimate() int { return 0 }

// leaseCoordinator divides a module's deliveries among the nodes that share its event log on PostgreSQL. Each node keeps a lease in
// the database, and computes its own share of the work from the list of all leases. Gossip is not involved.
//
// Event keys are hashed into shards, and the shards are assigned to nodes by a hash of the lease names. But two nodes that deliver to
// one subscriber change the same rows, and roll back each other's transactions. To avoid that, each node lists subscribers in the name
// of its lease. Among the nodes that list a subscriber, one is chosen to deliver the shards of them all to that subscriber.
//
// A node that does not list the subscriber delivers its own shards. Nodes of earlier releases list no subscribers. No node lists a
// subscriber with long-running handlers (jobs).
type leaseCoordinator struct {
	cfg      *Config
	draining *atomic.Bool
	// node is the name under which this node holds its lease in the database. It is a comma-separated list. The first entry is an id
	// that is new at each start of the node. The names of subscribers and of external message sources (inlets) follow.
	node string
	// readers and outlets are indexed by subscriber, and do not change once run has begun.
	readers map[string]*pollReader
	outlets map[string]*outlet
	// revision is the version that the event log had at the last lease renewal. It is nil before the first renewal. Only the goroutine
	// of leaseCoordinator.run uses it.
	revision *model.Revision
	// leader is true while this node is the module's leader, which fires timers and deletes old events. The leader is the node that
	// owns the first hash partition of the event keys (shard 0).
	leader atomic.Bool
	// nodes has the names of the nodes that had a lease at the last heartbeat. It is nil before the first heartbeat.
	nodes atomic.Pointer[[]string]
}

func newLeaseCoordinator(cfg *Config, draining *atomic.Bool, outlets map[string]*outlet) *leaseCoordinator {
	return &leaseCoordinator{cfg: cfg, draining: draining, node: leaseName(cfg), readers: make(map[string]*pollReader), outlets: outlets}
}

func (c *leaseCoordinator) newReader(base readerBase) reader {
	c.readers[base.subscriber] = &pollReader{readerBase: base, inMemory: make(map[deliveryKey]bool), skippedKeys: make(map[string]bool)}
	return c.readers[base.subscriber]
}

// run renews this node's lease every HeartbeatInterval until ctx ends. At each renewal, and once halfway between two, it checks
// whether other nodes have published events. All modules of the node do both at the same ticks, so that the store can combine their
// statements.
func (c *leaseCoordinator) run(ctx context.Context) {
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), HeartbeatInterval)
		defer cancel()
		_, _, _ = c.cfg.Ports.Poller.Enlist(ctx, c.node, 0) // ends the lease; after an error it expires a little later
	}()
	outage := model.NewOutageLogger(c.cfg.Log, "the event log is reachable again")
	for joining, together := true, false; ; {
		lease := leaseDuration
		if c.draining.Load() {
			lease = 0
		}
		var halfway <-chan time.Time
		began := time.Now()
		next := wake.NextTick(began, HeartbeatInterval)
		h, err := c.cfg.Ports.Poller.Heartbeat(wake.Together(ctx, together), c.node, lease)
		together = err == nil && time.Since(began) < wake.QuickRound
		if err == nil && joining && len(h.Nodes) > 1 { // the other nodes deliver this node's shards until they notice it
			joining = false
			together = false
			next = began.Add(HeartbeatInterval)
		} else {
			outage.RecordResult(ctx, "the event log cannot be reached: events wait", err)
			if err == nil && c.applyHeartbeat(h) && next.Sub(began) > HeartbeatInterval/2 {
				halfway = time.After(time.Until(next) - HeartbeatInterval/2)
			}
		}
		for due := false; !due; {
			select {
			case <-ctx.Done():
				return
			case <-halfway:
				polledAt := time.Now()
				c.checkForNewDeliveries(wake.Together(ctx, together))
				together = together && time.Since(polledAt) < wake.QuickRound
			case <-time.After(time.Until(next)):
				due = true
			}
		}
	}
}

// applyHeartbeat computes from the current leases which key shards this node delivers to each subscriber, and passes them to the
// subscriber's reader. It reports whether this node has any shards.
func (c *leaseCoordinator) applyHeartbeat(h model.Heartbeat) (hasShards bool) {
	owners, revised := shardOwners(h.Nodes), c.revision == nil || *c.revision != h.Revision
	c.revision = &h.Revision
	for subscriber, reader := range c.readers {
		shards := shardsForNode(c.node, subscriber, h.Nodes, owners)
		having := nodesWithLeaseEntry(h.Nodes, subscriber)
		if o := c.outlets[subscriber]; o != nil && leaseNameIncludes(c.node, subscriber) && o.setReplicaCounts(len(having), len(h.Nodes)) {
			shards = shardsForNode(c.node, subscriber, having, shardOwners(having)) // one of these nodes must still catch up and trim
		}
		reader.applyHeartbeat(h, shards, revised)
		hasShards = hasShards || len(shards) > 0
	}
	c.leader.Store(owners[0] == c.node)
	c.nodes.Store(&h.Nodes)
	if !h.NextTimer.IsZero() {
		c.cfg.OnNextTimer(h.NextTimer)
	}
	return hasShards
}

// checkForNewDeliveries wakes all subscribers' readers if the log has new deliveries. One query serves all subscribers, so idle readers need not
// poll.
func (c *leaseCoordinator) checkForNewDeliveries(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, HeartbeatInterval) // the next heartbeat waits for this
	defer cancel()
	id, err := c.cfg.Ports.Poller.LastID(ctx)
	if err != nil {
		return // the next heartbeat logs the failure
	}
	for _, reader := range c.readers {
		reader.setLastID(id)
	}
}

func (c *leaseCoordinator) isLeader() bool { return c.leader.Load() }

func (c *leaseCoordinator) readsInlet(inlet string) bool {
	if !leaseNameIncludes(c.node, inletPrefix+inlet) {
		return c.isLeader()
	}
	nodes := c.nodes.Load()
	return nodes != nil && rendezvous.Owner("inlet", inlet, nodesWithLeaseEntry(*nodes, inletPrefix+inlet)) == c.node
}

func (c *leaseCoordinator) nodesMissingFromBacklogEstimate() int {
	if nodes := c.nodes.Load(); nodes != nil {
		return max(len(*nodes), 1)
	}
	return 1
}

// leaseName returns the name under which this node holds its lease in the database. The name is a comma-separated list: an id of the
// node, followed by as many subscribers and external message sources (inlets) as fit.
func leaseName(cfg *Config) string {
	var entries []string
	for _, s := range cfg.Subscribers {
		if jobs.LimitsOf(s).IsBatched() {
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

// leaseNameIncludes reports whether a node's lease name, a comma-separated list, includes the given subscriber or message source.
func leaseNameIncludes(node, entry string) bool {
	return slices.Contains(strings.Split(node, ",")[1:], entry)
}

// nodesWithLeaseEntry returns the nodes that list the given subscriber or message source. Each element of nodes is the name of a
// node's lease, which contains such a list.
func nodesWithLeaseEntry(nodes []string, entry string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !leaseNameIncludes(node, entry) })
}

// shardOwners assigns each key shard to one of the nodes, by rendezvous hashing.
func shardOwners(nodes []string) (owners [model.Shards]string) {
	for shard := range owners {
		owners[shard] = rendezvous.Owner("shard", strconv.Itoa(shard), nodes)
	}
	return owners
}

// shardsForNode returns the hash partitions of event keys (shards) that a node delivers to a subscriber.
//
// owners gives each shard's normal owner. If that owner lists the subscriber in its lease name, the shard goes to one node that is
// chosen for this subscriber instead. The choice depends only on the nodes' ids, so all modules choose the same node.
func shardsForNode(node, subscriber string, nodes []string, owners [model.Shards]string) (shards []int64) {
	listing, byID := nodesWithLeaseEntry(nodes, subscriber), make(map[string]string)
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
