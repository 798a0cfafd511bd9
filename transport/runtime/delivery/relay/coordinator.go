package relay

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"uuid"

	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

const (
	// HeartbeatInterval is how often a node renews its lease in an event log on PostgreSQL, and leaseDuration is how long the lease
	// lasts.
	HeartbeatInterval = time.Second
	leaseDuration     = 3 * time.Second
	// tooOldDuration is how long a node leaves a subscriber to other nodes, after an event has needed a newer release of it.
	tooOldDuration = 10 * time.Minute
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
	// expectsMissingDeliveries reports whether another node may have published events without deliveries to a subscriber since the last
	// call, and this node is the one to create them.
	expectsMissingDeliveries(subscriber string) bool
	// obstacle says why no node delivers to a subscriber. It returns "" if a node does, or may.
	obstacle(subscriber string) string
	// replicas returns the nodes that deliver from the log. ok is false if they are not known now.
	replicas() (all leases, ok bool)
}

// singleNodeCoordinator is the coordinator for SQLite, where this node does everything.
type singleNodeCoordinator struct{ cfg *Config }

func (singleNodeCoordinator) newReader(base readerBase) reader {
	base.queue.behind = true // the log may have open deliveries from an earlier run
	return &cursorReader{readerBase: base}
}

func (singleNodeCoordinator) run(context.Context)                  {}
func (singleNodeCoordinator) isLeader() bool                       { return true }
func (singleNodeCoordinator) readsInlet(string) bool               { return true }
func (singleNodeCoordinator) nodesMissingFromBacklogEstimate() int { return 0 }
func (singleNodeCoordinator) expectsMissingDeliveries(string) bool { return false }
func (singleNodeCoordinator) replicas() (leases, bool)             { return nil, true }

func (c singleNodeCoordinator) obstacle(subscriber string) string {
	switch {
	case c.cfg.Topics[subscriber] == nil:
		return unknownReason(c.cfg.Module, subscriber)
	case !c.cfg.reaches(subscriber):
		return unreachableReason(c.cfg.Module, subscriber)
	default:
		return ""
	}
}

// leaseCoordinator divides a module's deliveries among the nodes that share its event log on PostgreSQL. Each node keeps a lease in
// the database, and computes its own share of the work from the list of all leases. So the nodes need not have joined each other.
//
// The name of a lease says which subscribers its node knows and reaches (leases.go), and changes when that does. Event keys are hashed
// into shards, and a subscriber's shards are divided among the nodes that can deliver the most of its events.
type leaseCoordinator struct {
	cfg      *Config
	draining *atomic.Bool
	// id begins the name of this node's lease.
	id string
	// subscribers and outlets are indexed by subscriber, and do not change once run has begun.
	subscribers map[string]*sharedSubscriber
	outlets     map[string]*outlet
	// name is the name of this node's lease, and offers are the offers in it. revision is the version that the event log had at the last
	// renewal, or nil before the first. Only the goroutine of leaseCoordinator.run uses these fields.
	name     string
	offers   []offer
	revision *model.Revision
	// leader is true while this node is the module's leader, which fires timers and deletes old events. The leader is the node that
	// owns shard 0 if the shards are divided among all nodes.
	leader atomic.Bool
	// applied has the leases by which this node divides the work. It is nil until the node takes part in that.
	applied atomic.Pointer[leases]
	// seen has the leases that the last heartbeat has returned. It is nil before the first heartbeat, and if the last has failed.
	seen atomic.Pointer[leases]
	// renewingSince is when the running heartbeat began, or nil. outage has the error of the last heartbeat.
	renewingSince atomic.Pointer[time.Time]
	outage        *model.OutageLogger
}

// sharedSubscriber is the state of one subscriber in a leaseCoordinator.
type sharedSubscriber struct {
	reader *pollReader
	// mayLackDeliveries is the next result of expectsMissingDeliveries.
	mayLackDeliveries atomic.Bool
}

func newLeaseCoordinator(cfg *Config, draining *atomic.Bool, outlets map[string]*outlet) *leaseCoordinator {
	return &leaseCoordinator{
		cfg: cfg, draining: draining, id: cmp.Or(cfg.Boot, uuid.NewV7().String()), subscribers: make(map[string]*sharedSubscriber), outlets: outlets,
		outage: model.NewOutageLogger(cfg.Log, "the event log is reachable again"),
	}
}

func (c *leaseCoordinator) newReader(base readerBase) reader {
	r := &pollReader{readerBase: base, inMemory: make(map[deliveryKey]bool), skippedKeys: make(map[string]bool)}
	c.subscribers[base.subscriber] = &sharedSubscriber{reader: r}
	return r
}

// run renews this node's lease every HeartbeatInterval until ctx ends. At each renewal, and once halfway between two, it checks
// whether other nodes have published events. All modules of the node do both at the same ticks, so that the store can combine their
// statements.
func (c *leaseCoordinator) run(ctx context.Context) {
	defer func() { c.endLease(ctx, c.name) }()
	for joining, together := true, false; ; {
		var halfway <-chan time.Time
		began := time.Now()
		next := wake.NextTick(began, HeartbeatInterval)
		h, all, err := c.renewLease(wake.Together(ctx, together))
		together = err == nil && time.Since(began) < wake.QuickRound
		if err == nil && joining && len(all) > 1 { // the other nodes deliver this node's shards until they notice it
			joining = false
			together = false
			next = began.Add(HeartbeatInterval)
		} else {
			c.outage.RecordResult(ctx, "the event log cannot be reached: events wait", err)
			if err == nil && c.applyHeartbeat(h, all) && next.Sub(began) > HeartbeatInterval/2 {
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

// renewLease renews this node's lease with its current offers, and returns the state of the log and all leases.
func (c *leaseCoordinator) renewLease(ctx context.Context) (model.Heartbeat, leases, error) {
	duration := leaseDuration
	if c.draining.Load() {
		duration = 0
	}
	previous := c.name
	c.offers = c.currentOffers()
	c.name = leaseName(c.id, c.offers)
	c.renewingSince.Store(new(time.Now()))
	h, err := c.cfg.Ports.Poller.Heartbeat(ctx, c.name, duration)
	c.renewingSince.Store(nil)
	if err != nil {
		c.seen.Store(nil)
		return h, nil, err
	}
	if previous != c.name && slices.Contains(h.Nodes, previous) { // only now, so that the node always has a lease
		c.endLease(ctx, previous)
	}
	h.Nodes = slices.DeleteFunc(h.Nodes, func(name string) bool { return name != c.name && strings.HasPrefix(name, c.id+",") })
	all := parseLeases(h.Nodes, c.name, c.offers)
	c.seen.Store(&all)
	return h, all, nil
}

// endLease ends a lease of this node. After an error, the lease expires a little later.
func (c *leaseCoordinator) endLease(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(wake.Together(context.WithoutCancel(ctx), false), HeartbeatInterval)
	defer cancel()
	_ = c.cfg.Ports.Poller.EndLease(ctx, name)
}

// currentOffers returns what this node can do now. Outlets and inlets come first, so that they fit into the name of the lease: an
// external system does not skip what a second node sends.
func (c *leaseCoordinator) currentOffers() []offer {
	var external, internal []offer
	for _, inlet := range c.cfg.Inlets {
		external = append(external, offer{name: inletMark + inlet, schemas: 1})
	}
	for _, s := range c.cfg.Subscribers {
		o := offer{name: s.Name, hasJobs: !jobs.LimitsOf(s).IsBatched(), isUnreachable: !c.cfg.reaches(s.Name)}
		if at := c.subscribers[s.Name].reader.queue.neededUpgradeAt.Load(); at != nil {
			o.isTooOld = time.Since(*at) < tooOldDuration
		}
		for _, topic := range s.Topics {
			if info := topic.Info(); info.Module() == c.cfg.Module {
				o.schemas += info.Schema
			}
		}
		if c.outlets[s.Name] != nil {
			external = append(external, o)
		} else {
			internal = append(internal, o)
		}
	}
	byName := func(a, b offer) int { return strings.Compare(a.name, b.name) }
	slices.SortFunc(external, byName)
	slices.SortFunc(internal, byName)
	return append(external, internal...)
}

// applyHeartbeat computes from the current leases which key shards this node delivers to each subscriber, and passes them to the
// subscriber's reader. It reports whether this node has any shards.
func (c *leaseCoordinator) applyHeartbeat(h model.Heartbeat, all leases) (hasShards bool) {
	revised := c.revision == nil || *c.revision != h.Revision
	c.revision = &h.Revision
	for name, s := range c.subscribers {
		shards := c.claimShards(name, all)
		s.reader.applyHeartbeat(h, shards, revised)
		hasShards = hasShards || len(shards) > 0
	}
	c.leader.Store(all.owner("shard", "0").id == c.id)
	c.applied.Store(&all)
	if !h.NextTimer.IsZero() {
		c.cfg.OnNextTimer(h.NextTimer)
	}
	return hasShards
}

// claimShards returns the shards that this node delivers to a subscriber, in order.
func (c *leaseCoordinator) claimShards(subscriber string, all leases) []int64 {
	shards := all.share(c.id, subscriber)
	if o := c.outlets[subscriber]; o != nil {
		o.setReplicaCounts(len(all.having(subscriber)), len(all))
		return shards // also during a pause, because one node must still catch up
	}
	if slices.Contains(shards, 0) {
		schemas := all.best(subscriber)[0].offers[subscriber].schemas
		if slices.ContainsFunc(all, func(l *lease) bool { return l.offers[subscriber].schemas < schemas }) {
			c.subscribers[subscriber].mayLackDeliveries.Store(true)
		}
	}
	return shards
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
	for _, s := range c.subscribers {
		s.reader.setLastID(id)
	}
}

func (c *leaseCoordinator) isLeader() bool { return c.leader.Load() }

func (c *leaseCoordinator) readsInlet(inlet string) bool {
	all := c.applied.Load()
	return all != nil && all.having(inletMark+inlet).owner("inlet", inlet).id == c.id
}

func (c *leaseCoordinator) nodesMissingFromBacklogEstimate() int {
	if all := c.applied.Load(); all != nil {
		return max(len(*all), 1)
	}
	return 1
}

func (c *leaseCoordinator) expectsMissingDeliveries(subscriber string) bool {
	return c.subscribers[subscriber].mayLackDeliveries.Swap(false)
}

func (c *leaseCoordinator) replicas() (leases, bool) {
	if all := c.seen.Load(); all != nil {
		return *all, true
	}
	return nil, false
}

func (c *leaseCoordinator) obstacle(subscriber string) string {
	if _, err := c.outage.LastError(); err != nil {
		return "this node cannot write to the event log: " + model.FirstLine(err.Error(), MaxPauseReasonLength)
	}
	if since := c.renewingSince.Load(); since != nil && time.Since(*since) > leaseDuration {
		return "this node cannot write to the event log: the database does not respond, as when its synchronous standby is down"
	}
	all, ok := c.replicas()
	switch {
	case !ok:
		return ""
	case len(all) == 0:
		return fmt.Sprintf("all nodes of %s are draining (holon undrain)", c.cfg.Module)
	case c.outlets[subscriber] != nil || strings.HasPrefix(subscriber, outletPrefix):
		return c.outletObstacle(subscriber, all)
	case slices.ContainsFunc(all, func(l *lease) bool { return l.mayDeliver(subscriber) }):
		return ""
	case len(all.best(subscriber)) == 0:
		return unknownReason(c.cfg.Module, subscriber)
	default:
		return unreachableReason(c.cfg.Module, subscriber)
	}
}

func (c *leaseCoordinator) outletObstacle(outlet string, all leases) string {
	switch having := len(all.having(outlet)); having {
	case 0:
		return unknownReason(c.cfg.Module, outlet)
	case len(all):
		return ""
	default:
		return outletPauseReason(having, len(all), c.cfg.Module)
	}
}
