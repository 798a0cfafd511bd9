// Package core implements the methods of one registry node. It is internal machinery.
//
// [Core] connects the parts: a lease.Table holds the leases of external services, a replication.Replicator exchanges them with other
// registry nodes, and a check.Checker runs their health checks. A moduleInstanceMirror adds the modules known from gossip. Leases and
// modules meet in a catalog.Catalog, which serves all reads.
//
// Each instance is checked by one registry node. All nodes compute the same assignment, with package transport/runtime/peers/rendezvous.
//
// A lease names its owner and the API key that renewed it last. Every 2 s, each registry node calls the user module (user.Census) to find
// out whether these still exist, and removes the leases of those that do not. While the user module is unreachable, the leases stay.
//
// core.go has the life cycle and the reads, leases.go the writes and their authorization, and changes.go the long poll for followers.
package core

import (
	"context"
	"crypto/x509"
	"log/slog"
	"sync"
	"time"

	"holon/modules/registry"
	"holon/modules/registry/internal/catalog"
	"holon/modules/registry/internal/lease"
	"holon/modules/registry/internal/replication"
	"holon/modules/registry/runtime/registryadmin"
	"holon/modules/user"
	"holon/transport/runtime/http/check"
	"holon/transport/runtime/wake"
)

const (
	// learnTimeout limits how long Start searches for other registry nodes and loads their leases.
	learnTimeout = 2 * time.Second
	// learnRetryDelay is the pause between two attempts to load the leases of other nodes.
	learnRetryDelay = 20 * time.Millisecond
	// sweepInterval is how often the table is checked for expired leases.
	sweepInterval = time.Second
)

// View provides this node's knowledge of the cluster's modules and nodes.
type View interface {
	// Services returns the instances of each module, in any order.
	Services() map[string][]registry.Instance
	// Nodes returns all nodes, sorted by name.
	Nodes() []registry.Node
	// IsModule reports whether the name belongs to a module.
	IsModule(name string) bool
	// Peers returns the other registry nodes that accept calls.
	Peers() []replication.Peer
	// ExpectsPeers reports whether another registry node, from which this node could load leases, may still appear. Only one goroutine
	// calls it.
	ExpectsPeers() bool
	// Watch returns a channel that receives a value whenever the view may have changed, and a function that stops watching.
	Watch() (<-chan struct{}, func())
}

// Params holds the dependencies and settings of a Core.
type Params struct {
	// Node is the name of this node. Boot is an id that is new for each start of the registry module.
	Node, Boot string
	View       View
	Sync       func(ctx context.Context, node string, r registry.SyncRequest) (registry.SyncReply, error)
	Fetch      func(ctx context.Context, node string, r registry.FetchRequest) (registry.FetchReply, error)
	// FindRevoked returns which of the given API keys and accounts no longer exist. It is nil if no user module can provide that.
	FindRevoked func(ctx context.Context, r user.GoneRequest) (user.GoneReply, error)
	// Withdrawn returns a channel that is closed when the module stops accepting calls, so that long polls end. It may be nil.
	Withdrawn func() <-chan struct{}
	// MaxLeases limits the number of leases. GuardMin is how many leases must miss their heartbeats before the registry suspects a
	// network fault and keeps expired leases.
	MaxLeases, GuardMin int
	// Control is the dialer's hook that can refuse the address of a health check. If it is nil, all addresses are allowed. Roots are
	// the CAs for health checks over TLS. If it is nil, the system's CAs are used.
	Control check.Control
	Roots   *x509.CertPool
	Log     *slog.Logger
}

// Core implements the registry's methods on one node.
type Core struct {
	params     Params
	catalog    *catalog.Catalog
	table      *lease.Table
	checker    *check.Checker[lease.Key, registry.Stamp]
	replicator *replication.Replicator
	mirror     *moduleInstanceMirror
	coverage   leaseSyncProgress

	group  sync.WaitGroup
	cancel context.CancelFunc
	// stopping is closed when Stop begins, which ends all long polls.
	stopping chan struct{}
}

// New returns a Core that is ready for Start.
func New(p Params) *Core {
	c := &Core{params: p, catalog: catalog.New(), stopping: make(chan struct{})}
	c.mirror = &moduleInstanceMirror{node: p.Node, view: p.View, catalog: c.catalog}
	c.table = lease.New(lease.Params{
		Node: p.Node + "~" + p.Boot, MaxLeases: p.MaxLeases, GuardMin: p.GuardMin, OnChange: c.onLeaseChange, OnGuardChange: c.logExpirySuspension, OnExpire: c.logExpired,
	})
	c.checker = check.New(check.Params[lease.Key, registry.Stamp]{
		Mine: c.mirror.isHealthCheckedHere, Control: p.Control, Roots: p.Roots, Found: func(k lease.Key, stamp registry.Stamp, h check.Health) {
			c.table.SetHealth(k, stamp, registry.Health(h))
		},
	})
	c.replicator = replication.New(replication.Params{Table: c.table, Peers: p.View.Peers, Sync: p.Sync, Fetch: p.Fetch, Log: p.Log})
	c.mirror.refresh()
	return c
}

// Start loads the leases of other registry nodes, if there are any. It then starts the background work: following gossip, health
// checks, replication, and the removal of expired and revoked leases.
func (c *Core) Start(ctx context.Context) error {
	c.coverage.setCoveredSeconds(0)
	c.loadFromPeers(ctx)
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.checker.Start(ctx)
	c.replicator.Start(ctx)
	c.group.Go(func() { c.mirror.run(ctx) })
	c.group.Go(func() { wake.Every(ctx, sweepInterval, func(context.Context) { c.table.Sweep() }) })
	if c.params.FindRevoked != nil {
		c.group.Go(func() { wake.Every(ctx, revocationInterval, c.removeRevokedLeases) })
	}
	return nil
}

// Stop ends the background work, and sends pending changes to the other registry nodes.
func (c *Core) Stop() {
	close(c.stopping)
	c.cancel()
	c.group.Wait()
	c.checker.Stop()
	c.replicator.Stop()
}

// loadFromPeers loads all leases from another registry node. If no node responds in time, this node learns of each lease at its next
// renewal. Until then its replies say that they may be incomplete.
func (c *Core) loadFromPeers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	for ctx.Err() == nil && (c.params.View.ExpectsPeers() || len(c.params.View.Peers()) > 0) {
		coverageSeconds, loaded, retry := c.replicator.Load(ctx)
		if loaded {
			c.coverage.copyFromPeer(coverageSeconds)
		}
		if !retry {
			return
		}
		_ = wake.Sleep(ctx, learnRetryDelay) // The loop's condition checks ctx.
	}
}

// List returns a page of services.
func (c *Core) List(_ context.Context, r registry.ListRequest) (registry.ListReply, error) {
	c.mirror.refresh()
	reply := c.catalog.List(r)
	reply.Learning = c.coverage.mayLackLeases()
	return reply, nil
}

// Get returns one service.
func (c *Core) Get(_ context.Context, r registry.GetRequest) (registry.Listing, error) {
	c.mirror.refresh()
	return c.catalog.Get(r)
}

// Nodes returns the nodes of the cluster.
func (c *Core) Nodes(context.Context, registry.NodesRequest) (registry.NodesReply, error) {
	return registry.NodesReply{Nodes: c.params.View.Nodes()}, nil
}

// Graph returns the dependencies between services.
func (c *Core) Graph(context.Context, registry.GraphRequest) (registry.GraphReply, error) {
	c.mirror.refresh()
	return c.catalog.Graph(), nil
}

// State returns the status of this registry node for operators.
func (c *Core) State() registryadmin.State {
	g := c.table.ExpiryGuardState()
	s := registryadmin.State{
		Leases: g.Total, Overdue: g.Overdue, Guard: g.Holding, Seq: c.catalog.Seq(), Learning: c.coverage.mayLackLeases(), Peers: c.replicator.States(),
	}
	if g.Holding {
		s.Since = g.Since.Format(time.RFC3339)
	}
	return s
}
