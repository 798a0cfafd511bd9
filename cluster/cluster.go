package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/go-kit/kit/sd"
	"github.com/hashicorp/memberlist"

	"holon/cluster/internal/gossiplog"
	"holon/transport/runtime/wake"
)

// Cluster is this node's membership in the cluster. A node without peers forms a cluster of one. The methods that decide which node
// serves a module from its own disk are in cluster_homes.go.
type Cluster struct {
	*nodeEnv

	// These components keep track of the cluster's members.
	gossip     *gossip
	delegate   *delegate
	contact    *peerContact
	announcer  *metadataAnnouncer
	joiner     *joiner
	lost       *lostPeers
	loopback   *loopbackPeers
	duplicates *duplicateNodeDetector
	views      *viewPublisher

	// These components track which node has each module's data on its disk.
	homes     *moduleLocationTable
	served    *servedModules
	claimer   *moduleClaimer
	takeovers *takeoverDetector

	files *stateFiles
}

// New validates the parameters and returns a Cluster. It opens no port and starts no goroutine.
func New(p Params) (*Cluster, error) {
	if err := p.validateAndSetDefaults(); err != nil {
		return nil, err
	}
	names, err := p.moduleNamesByHash()
	if err != nil {
		return nil, err
	}
	ownRecord, err := p.initialRecord()
	if err != nil {
		return nil, err
	}
	seeds, err := parseSeeds(p.Seeds)
	if err != nil {
		return nil, err
	}
	env := &nodeEnv{params: p, gossipName: gossipName(p.Node, p.Boot), life: newLifecycle(),
		roster: newRoster(member{nodeRecord: ownRecord, node: p.Node, boot: p.Boot}, names),
		log:    gossiplog.New(p.Log, func() { p.Metrics.refused.WithLabelValues(reasonGarbage).Inc() })}
	return assembleCluster(env, seeds), nil
}

// assembleCluster creates the components of a Cluster. Each component depends only on components that are created before it.
func assembleCluster(env *nodeEnv, seeds []seed) *Cluster {
	c := &Cluster{nodeEnv: env, contact: &peerContact{stateChanged: &env.stateChanged}, lost: newLostPeers(), homes: newModuleLocationTable(&env.stateChanged)}
	feed := newViewFeed(env.roster.view())
	c.gossip = &gossip{nodeEnv: env, contact: c.contact, lost: c.lost, lookupHost: net.DefaultResolver.LookupHost,
		broadcasts: memberlist.TransmitLimitedQueue{NumNodes: func() int { return env.roster.peerCount() + 1 }, RetransmitMult: 4}}
	c.announcer = &metadataAnnouncer{nodeEnv: env, gossip: c.gossip}
	admission := &clusterAdmission{nodeEnv: env, contact: c.contact, announcer: c.announcer}
	c.joiner = &joiner{nodeEnv: env, gossip: c.gossip, contact: c.contact, admission: admission, lost: c.lost, seeds: seeds,
		inProgress: make(map[string]bool), joined: make(map[string]bool)}
	c.loopback = &loopbackPeers{nodeEnv: env, gossip: c.gossip, confirmed: make(map[string]bool), unconfirmed: make(map[string]member)}
	c.views = &viewPublisher{nodeEnv: env, homes: c.homes, lost: c.lost, feed: feed,
		stale: vanishedPeers{gone: make(map[string]goneNode)}, instancers: make(map[string]*instancer)}

	locationGossip := &moduleLocationGossip{nodeEnv: env, gossip: c.gossip, homes: c.homes}
	c.files = &stateFiles{nodeEnv: env, admission: admission, locationGossip: locationGossip, homes: c.homes, lost: c.lost, feed: feed}
	c.served = &servedModules{life: env.life, locationGossip: locationGossip, homes: c.homes,
		versionIDs: versionIDGenerator{handOverIDs: make(map[string]string)}, held: make(map[string]Home), lostHomes: make(map[string]*TakenError)}
	c.claimer = &moduleClaimer{nodeEnv: env, gossip: c.gossip, contact: c.contact, joiner: c.joiner,
		locationGossip: locationGossip, homes: c.homes, served: c.served, files: c.files}
	c.takeovers = &takeoverDetector{nodeEnv: env, gossip: c.gossip, announcer: c.announcer, homes: c.homes, served: c.served}
	c.duplicates = &duplicateNodeDetector{nodeEnv: env, gossip: c.gossip, contact: c.contact, announcer: c.announcer, homes: c.homes, served: c.served}

	c.delegate = &delegate{nodeEnv: env, gossip: c.gossip, contact: c.contact, admission: admission, loopback: c.loopback, locationGossip: locationGossip, homes: c.homes}
	return c
}

// SetAddr sets the host:port at which other nodes call this node. Call it once that port is open, and before Start.
func (c *Cluster) SetAddr(addr string) error {
	if err := validateAddr(addr); err != nil {
		return fmt.Errorf("node address: %w", err)
	}
	c.params.Addr = addr
	c.roster.editOwnRecord(func(r *nodeRecord) { r.addr = addr })
	return nil
}

// SetBind sets the ip:port at which Start listens for gossip. Call it before Start, or after Start has returned a *BindError.
func (c *Cluster) SetBind(addr string) error {
	if err := c.params.validateBind(addr); err != nil {
		return err
	}
	c.params.Bind = addr
	return nil
}

// Start opens the gossip port and starts joining in the background. ctx limits only the call itself. If the port cannot be opened,
// Start returns a *BindError and may be called again.
func (c *Cluster) Start(ctx context.Context) (err error) {
	if c.params.Addr == "" {
		return errors.New("start: no node address is set")
	}
	if !c.life.tryBeginStart() {
		return fmt.Errorf("start: %w", ErrStopped)
	}
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	c.life.cancel = cancel
	defer func() {
		if _, isBindError := errors.AsType[*BindError](err); isBindError { // nothing runs yet, so the caller may retry after SetBind
			cancel()
			c.life.undoStart()
			return
		}
		if err != nil {
			c.Stop()
		}
	}()
	if err := c.files.load(); err != nil {
		return err
	}
	if err := c.gossip.open(ctx, runCtx, c.delegate); err != nil {
		return err
	}
	c.views.publish(time.Now())
	for _, loop := range [...]func(context.Context){
		c.views.run, c.joiner.run, c.duplicates.run, c.takeovers.run,
		c.files.run, c.takeovers.stalls.run, c.loopback.run,
	} {
		c.life.group.Go(func() { loop(runCtx) })
	}
	c.announcer.group.Go(func() { c.announcer.run(runCtx) })
	c.log.Start()
	return nil
}

// Addr returns the address to which other nodes send gossip. It is set once Start has returned.
func (c *Cluster) Addr() string { return c.gossip.addr }

// Fault returns a channel of errors after which the process should exit:
//   - *DuplicateNodeError or *SupersededError if another process has this node's name,
//   - *ClusterIDConflictError if the data folder belongs to another cluster,
//   - *TakenError if another node has taken over one of this node's modules.
func (c *Cluster) Fault() <-chan error { return c.life.faults }

// View returns the current snapshot of the cluster's nodes and modules.
func (c *Cluster) View() *View { return c.views.feed.view() }

// Watch returns a channel that delivers the current view and each later one, and a function that ends the watch. A slow reader skips
// views and gets the newest. The channel is closed when the watch ends or the cluster stops.
func (c *Cluster) Watch() (<-chan *View, func()) { return c.views.feed.watch() }

// Instancer returns a go-kit instancer that lists the nodes at which a module can be called. Each entry has the form
// node~boot@addr;state. A module that restarts inside a running node stays listed as draining, so that callers notice its return
// without waiting for gossip.
func (c *Cluster) Instancer(module string) sd.Instancer { return c.views.instancer(module) }

// AwaitMembers waits until the View lists the cluster's other nodes. Callers can then find the modules that run on several nodes
// ([Module.Shared]).
//
// A node with seed addresses waits for the response of a peer, and then for a View that includes the nodes in that response. It does
// not wait if the seeds lead to no other node. If no seed responds, AwaitMembers returns nil after 15 s, or with Params.StartAlone
// after the first attempt to join.
func (c *Cluster) AwaitMembers(ctx context.Context) error {
	start := time.Now()
	err := c.waitUntil(ctx, func() bool {
		if c.Joined() {
			return c.roster.ownMember().nameClaimed && (c.contact.hasReceivedModuleLocations() || c.joiner.hasTriedSeeds())
		}
		return c.Alone() || c.joiner.mayProceedWithoutPeers(start)
	})
	if err != nil {
		return err
	}
	return c.waitUntil(ctx, func() bool { return len(c.View().Nodes) >= len(c.roster.view().Nodes) })
}

// Joined reports whether this node has exchanged state with a peer since Start. For a node without seeds it may stay false forever.
func (c *Cluster) Joined() bool { return c.contact.joined() }

// JoinError returns why the last attempt to join failed. It returns nil once this node has joined.
func (c *Cluster) JoinError() error { return c.contact.joinError() }

// JoinAttempted reports whether this node has tried at least once to join its seed addresses and the peers that it knew before its
// restart.
func (c *Cluster) JoinAttempted() bool { return c.joiner.hasTriedSeeds() }

// HasSeeds reports whether the node has configured addresses to join. A node without them searches only for the peers that it knew
// before its restart.
func (c *Cluster) HasSeeds() bool { return c.params.hasSeeds() }

// Alone reports whether no peer has responded and none is expected. That is the case if the seed addresses are absent, lead only to
// this node, or do not resolve. Alone is false until the first attempt to join has finished.
func (c *Cluster) Alone() bool { return !c.Joined() && c.joiner.lastSeedOutcome() >= seedsUnresolved }

// LostPeerAddrs returns, in random order, the gossip addresses of the nodes that vanished in the last hour. This includes peers from
// before this node's restart that have not responded since.
func (c *Cluster) LostPeerAddrs() []string { return c.lost.pickRandom(maxLostPeers, time.Now()) }

// UncertifiedNodes returns the sorted names of the members that have no certificate of this node's cluster. It recognizes such a
// member by the lack of a gossip key in common with this node.
func (c *Cluster) UncertifiedNodes() []string {
	if c.params.Trust == nil {
		return nil
	}
	return c.roster.peersWithoutSharedKey(c.params.Trust.HasGossipKey)
}

// SetState changes the state of this node and gossips it in the background. Call Announce to wait until the change was sent. This node's
// own View has the new state when SetState returns.
func (c *Cluster) SetState(s State) {
	c.roster.editOwnRecord(func(r *nodeRecord) { r.state = knownStateOrStarting(s) })
	c.views.publish(time.Now())
	c.announcer.announce()
}

// SetModule changes the state of one module of this node. It returns an error if this node does not have the module.
func (c *Cluster) SetModule(name string, s State) error {
	found := false
	c.roster.editOwnRecord(func(r *nodeRecord) {
		if m := r.module(name); m != nil {
			m.state, found = knownStateOrStarting(s), true
		}
	})
	if !found {
		return fmt.Errorf("module %q is not placed on this node", name)
	}
	c.announcer.announce()
	return nil
}

// Place adds a module to the modules that this running node announces, in the state Starting. If the node already has the module, its
// state stays unchanged.
func (c *Cluster) Place(m Module) error {
	r, err := m.record()
	if err == nil {
		err = c.roster.addOwnModule(m.Name, r)
	}
	if err != nil {
		return err
	}
	c.announcer.announce()
	c.announcer.updateMemberlistMetadata() // a peer that receives the module's new home must also see the module on this node
	return nil
}

// Unplace removes a module from the modules that this running node announces. It does nothing if the node does not have the module.
func (c *Cluster) Unplace(name string) {
	c.roster.editOwnRecord(func(r *nodeRecord) {
		if m := r.module(name); m != nil {
			m.removed = true
		}
	})
	c.announcer.announce()
}

// Announce waits until all earlier state changes of this node and its modules have been gossiped.
func (c *Cluster) Announce(ctx context.Context) error { return c.announcer.flush(ctx) }

// PushState sends this node's cluster state, including its modules and their states, directly to all members. That is faster than
// gossip by some tenths of a second. It returns when all members have responded, or after 100 ms.
func (c *Cluster) PushState(ctx context.Context) { c.announcer.pushState(ctx, c.roster.peerAddrs()) }

const (
	// finalAnnounceTimeout limits how long Leave waits to send the last change of state. leaveTimeout limits how long it waits to send
	// the leave message.
	finalAnnounceTimeout, leaveTimeout = time.Second, 2 * time.Second
	// lingerAfterLeave is how long a node still responds to probes after it has left, so that no peer suspects a crash in the
	// meantime.
	lingerAfterLeave = 500 * time.Millisecond
)

// Leave notifies the other nodes that this node leaves, responds to them a little longer, and closes the gossip port. It returns when
// all goroutines have ended. If ctx ends, Leave skips the remaining waits for peers. The Cluster cannot be started again.
func (c *Cluster) Leave(ctx context.Context) (err error) {
	if c.life.tryBeginStop(c.views.feed.close) {
		err = c.leaveGossip(ctx)
		c.shutdown()
	}
	<-c.life.stopped
	return err
}

// Stop closes the gossip port without notifying the other nodes, which see a crash. It returns when all goroutines have ended.
func (c *Cluster) Stop() {
	if c.life.tryBeginStop(c.views.feed.close) {
		c.shutdown()
	}
	<-c.life.stopped
}

// leaveGossip first announces the state Draining, so that peers know that this node leaves on purpose. It then sends memberlist's
// leave message.
func (c *Cluster) leaveGossip(ctx context.Context) error {
	if c.roster.ownMember().state != Draining {
		c.SetState(Draining)
	}
	sendCtx, cancel := context.WithTimeout(ctx, finalAnnounceTimeout)
	c.announcer.awaitAllSent(sendCtx)
	cancel()
	c.stopLoops()
	if c.roster.peerCount() == 0 {
		return nil
	}
	timeout := leaveTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(min(timeout, time.Until(deadline)), time.Millisecond)
	}
	err := c.gossip.list.Leave(timeout)
	_ = wake.Sleep(ctx, lingerAfterLeave)
	if err != nil {
		return fmt.Errorf("leave the cluster: %w", err)
	}
	return nil
}

// stopLoops ends this package's background goroutines, except for the goroutine that gossips this node's metadata. memberlist keeps
// responding to peers. A second call does nothing.
func (c *Cluster) stopLoops() {
	select {
	case <-c.life.stopping:
		return
	default:
	}
	close(c.life.stopping)
	c.life.cancel()
	c.views.feed.close()
	c.life.group.Wait()
	c.views.waitForInstancers()
}

// shutdown closes the gossip port and stops memberlist. The announcer's goroutine may still be blocked until memberlist has sent a
// metadata update. A leave message replaces that update, and so unblocks the goroutine.
func (c *Cluster) shutdown() {
	defer close(c.life.stopped)
	c.stopLoops()
	if c.gossip.transport != nil {
		_ = c.gossip.transport.Shutdown()
	}
	if c.gossip.list != nil {
		_ = c.gossip.list.Leave(time.Millisecond) // reaches no peer, because the port is closed
		c.announcer.group.Wait()
		_ = c.gossip.list.Shutdown()
	}
	c.log.Stop()
}
