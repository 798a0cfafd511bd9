// Package core is what a registry node answers. It joins what gossip tells of modules with the leases of services outside,
// and says who may lease what.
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
	"holon/modules/user"
	"holon/transport/check"
	"holon/transport/wake"
)

const (
	// learnTimeout is how long a start may take in which others are looked for and asked for all they know.
	learnTimeout = 2 * time.Second
	// learnRetryDelay is the time between two attempts at that.
	learnRetryDelay = 20 * time.Millisecond
	// sweepInterval is the time between two looks for leases whose time is over.
	sweepInterval = time.Second
)

// View is what this node knows of modules and nodes.
type View interface {
	// Services are the modules' instances by name, in any order.
	Services() map[string][]registry.Instance
	// Nodes are all nodes, sorted by name.
	Nodes() []registry.Node
	// IsModule reports whether a name is a module's.
	IsModule(name string) bool
	// Peers are the other registry nodes that take calls.
	Peers() []replication.Peer
	// ExpectsPeers reports whether this node may yet meet another one that can tell it something. One goroutine asks.
	ExpectsPeers() bool
	// Watch returns a channel that has something whenever the view may be another one, and a function that ends it.
	Watch() (<-chan struct{}, func())
}

// Params are what a core needs.
type Params struct {
	// Node is the name of this node, and Boot the id of this run.
	Node, Boot string
	View       View
	Sync       func(ctx context.Context, node string, r registry.SyncRequest) (registry.SyncReply, error)
	Fetch      func(ctx context.Context, node string, r registry.FetchRequest) (registry.FetchReply, error)
	// FindRevoked tells which API keys and accounts are there no more; nil where nobody can.
	FindRevoked func(ctx context.Context, r user.GoneRequest) (user.GoneReply, error)
	// Withdrawn returns a channel that is closed when the module takes no more calls, so that long polls end. It may be nil.
	Withdrawn func() <-chan struct{}
	// MaxLeases is how many there may be, GuardMin how many must be silent for the guard to hold.
	MaxLeases, GuardMin int
	// Control may refuse to check an address, and Roots are whose certificates are good there; nil refuses none, and is the system's.
	Control check.Control
	Roots   *x509.CertPool
	Log     *slog.Logger
	Now     func() time.Time
}

// Core is the module.
type Core struct {
	params     Params
	catalog    *catalog.Catalog
	table      *lease.Table
	checker    *check.Checker[lease.Key, registry.Stamp]
	replicator *replication.Replicator
	mirror     *viewMirror
	coverage   coverage

	group  sync.WaitGroup
	cancel context.CancelFunc
	// stopping is closed when the module is to stop: nobody is kept waiting then.
	stopping chan struct{}
}

// New returns the module's rules over a view.
func New(p Params) *Core {
	c := &Core{params: p, catalog: catalog.New(), stopping: make(chan struct{})}
	c.mirror = &viewMirror{node: p.Node, view: p.View, catalog: c.catalog}
	c.table = lease.New(lease.Params{
		Node: p.Node + "~" + p.Boot, Now: p.Now, MaxLeases: p.MaxLeases, GuardMin: p.GuardMin, OnChange: c.onLeaseChange, OnGuardChange: c.logGuardChange, OnExpire: c.logExpired,
	})
	c.checker = check.New(check.Params[lease.Key, registry.Stamp]{
		Mine: c.mirror.isAssignedHere, Control: p.Control, Roots: p.Roots, Found: func(k lease.Key, stamp registry.Stamp, h check.Health) {
			c.table.SetHealth(k, stamp, registry.Health(h))
		},
	})
	c.replicator = replication.New(replication.Params{Table: c.table, Peers: p.View.Peers, Sync: p.Sync, Fetch: p.Fetch, Log: p.Log})
	c.mirror.refresh()
	return c
}

// Start learns what the others know, as far as there are any, and begins to follow gossip, to check and to tell.
func (c *Core) Start(ctx context.Context) error {
	c.coverage.set(0)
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

// Stop tells the others what they do not know yet, and ends.
func (c *Core) Stop() {
	close(c.stopping)
	c.cancel()
	c.group.Wait()
	c.checker.Stop()
	c.replicator.Stop()
}

// loadFromPeers asks the others for all they know. A node that is alone, or meets nobody in time, knows nothing but what it is told
// from then on, and says so (see isLearning).
func (c *Core) loadFromPeers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	for ctx.Err() == nil && (c.params.View.ExpectsPeers() || len(c.params.View.Peers()) > 0) {
		coverageSeconds, loaded, retry := c.replicator.Load(ctx)
		if loaded {
			c.coverage.adopt(coverageSeconds)
		}
		if !retry {
			return
		}
		_ = wake.Sleep(ctx, learnRetryDelay) // the loop checks ctx
	}
}

// List returns services.
func (c *Core) List(_ context.Context, r registry.ListRequest) (registry.ListReply, error) {
	c.mirror.refresh()
	reply := c.catalog.List(r)
	reply.Learning = c.coverage.isLearning()
	return reply, nil
}

// Get returns one service.
func (c *Core) Get(_ context.Context, r registry.GetRequest) (registry.Listing, error) {
	c.mirror.refresh()
	return c.catalog.Get(r)
}

// Nodes returns the nodes.
func (c *Core) Nodes(context.Context, registry.NodesRequest) (registry.NodesReply, error) {
	return registry.NodesReply{Nodes: c.params.View.Nodes()}, nil
}

// Graph returns who depends on whom.
func (c *Core) Graph(context.Context, registry.GraphRequest) (registry.GraphReply, error) {
	c.mirror.refresh()
	return c.catalog.Graph(), nil
}

// State looks at how it is.
func (c *Core) State() registry.State {
	g := c.table.Guard()
	s := registry.State{
		Leases: g.Total, Overdue: g.Overdue, Guard: g.Holding, Seq: c.catalog.Seq(), Learning: c.coverage.isLearning(), Peers: c.replicator.States(),
	}
	if g.Holding {
		s.Since = g.Since.Format(time.RFC3339)
	}
	return s
}
