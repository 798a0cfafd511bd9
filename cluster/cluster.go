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
	"holon/transport/wake"
)

// Cluster is this node's part in the cluster. Alone it is a cluster of one.
type Cluster struct {
	*nodeEnv

	// Membership.
	gossip    *gossip
	delegate  *delegate
	contact   *peerContact
	announcer *announcer
	joiner    *joiner
	loopback  *loopbackPeers
	nameGuard *nameGuard
	views     *viewPublisher

	// Homes.
	homes     *homeTable
	ownHomes  *ownHomes
	claimer   *claimer
	homeGuard *homeGuard

	files *stateFiles
}

// New checks the parameters. It opens nothing and starts nothing.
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
	return assemble(env, seeds), nil
}

// assemble creates the parts of a Cluster. Each part depends only on parts that are created before it.
func assemble(env *nodeEnv, seeds []seed) *Cluster {
	c := &Cluster{nodeEnv: env, contact: &peerContact{stateChanged: &env.stateChanged}, homes: newHomeTable(&env.stateChanged)}
	lost, feed := newLostPeers(), newViewFeed(env.roster.view())
	c.gossip = &gossip{nodeEnv: env, contact: c.contact, lost: lost, lookupHost: net.DefaultResolver.LookupHost,
		broadcasts: memberlist.TransmitLimitedQueue{NumNodes: func() int { return env.roster.peerCount() + 1 }, RetransmitMult: 4}}
	c.announcer = &announcer{nodeEnv: env, gossip: c.gossip}
	admission := &admission{nodeEnv: env, contact: c.contact, announcer: c.announcer}
	c.joiner = &joiner{nodeEnv: env, gossip: c.gossip, contact: c.contact, admission: admission, lost: lost, seeds: seeds,
		inProgress: make(map[string]bool), joined: make(map[string]bool)}
	c.loopback = &loopbackPeers{nodeEnv: env, gossip: c.gossip, confirmed: make(map[string]bool), unconfirmed: make(map[string]member)}
	c.views = &viewPublisher{nodeEnv: env, homes: c.homes, lost: lost, feed: feed,
		stale: staleNodes{gone: make(map[string]goneNode)}, instancers: make(map[string]*instancer)}

	homeGossip := &homeGossip{nodeEnv: env, gossip: c.gossip, homes: c.homes}
	c.files = &stateFiles{nodeEnv: env, admission: admission, homeGossip: homeGossip, homes: c.homes, lost: lost, feed: feed}
	c.ownHomes = &ownHomes{life: env.life, homeGossip: homeGossip, homes: c.homes,
		markGen: markGenerator{releaseMarks: make(map[string]string)}, held: make(map[string]Home), lostHomes: make(map[string]*TakenError)}
	c.claimer = &claimer{nodeEnv: env, gossip: c.gossip, contact: c.contact, joiner: c.joiner,
		homeGossip: homeGossip, homes: c.homes, ownHomes: c.ownHomes, files: c.files}
	c.homeGuard = &homeGuard{nodeEnv: env, gossip: c.gossip, announcer: c.announcer, homes: c.homes, ownHomes: c.ownHomes}
	c.nameGuard = &nameGuard{nodeEnv: env, gossip: c.gossip, contact: c.contact, announcer: c.announcer, homes: c.homes, ownHomes: c.ownHomes}

	c.delegate = &delegate{nodeEnv: env, gossip: c.gossip, contact: c.contact, admission: admission, loopback: c.loopback, homeGossip: homeGossip}
	return c
}

// SetAddr says where others call this node, host:port of the node port, which is open by now. It comes before Start.
func (c *Cluster) SetAddr(addr string) error {
	if err := validateAddr(addr); err != nil {
		return fmt.Errorf("node address: %w", err)
	}
	c.params.Addr = addr
	c.roster.editSelf(func(r *nodeRecord) { r.addr = addr })
	return nil
}

// SetBind has Start listen at another address, ip:port, before it is called or after a *BindError.
func (c *Cluster) SetBind(addr string) error {
	if err := c.params.validateBind(addr); err != nil {
		return err
	}
	c.params.Bind = addr
	return nil
}

// Start opens the gossip port and begins to join; it returns before that is done. It takes no context for longer than it
// runs. A port that is taken is a *BindError.
func (c *Cluster) Start(ctx context.Context) (err error) {
	if c.params.Addr == "" {
		return errors.New("start: no node address is set")
	}
	if !c.life.startOnce() {
		return fmt.Errorf("start: %w", ErrStopped)
	}
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	c.life.cancel = cancel
	defer func() {
		if _, isBindError := errors.AsType[*BindError](err); isBindError { // nothing runs yet: SetBind and another try may help
			cancel()
			c.life.setStage(stageNew)
			return
		}
		if err != nil {
			c.life.setStage(stageStopping)
			c.shutdown()
			close(c.life.stopped)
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
		c.views.run, c.joiner.run, c.nameGuard.run, c.homeGuard.run,
		c.files.run, c.homeGuard.stalls.run, c.loopback.run,
	} {
		c.life.group.Go(func() { loop(runCtx) })
	}
	c.announcer.group.Go(func() { c.announcer.run(runCtx) })
	c.log.Start()
	return nil
}

// Addr returns the address that others send gossip to, once Start has returned.
func (c *Cluster) Addr() string { return c.gossip.addr }

// Fault returns what makes it wrong for this node to go on: *DoubleError, *SupersededError, *ForeignError, and for a home
// that was lost *TakenError. The process should end.
func (c *Cluster) Fault() <-chan error { return c.life.faults }

// View returns the present view.
func (c *Cluster) View() *View { return c.views.feed.view() }

// Watch returns a channel with the present view and each newer one, and a function that ends it. Who reads slowly gets the
// newest view and misses those before. The channel is closed when it is ended and when the cluster is left.
func (c *Cluster) Watch() (<-chan *View, func()) { return c.views.feed.watch() }

// Instancer returns the instances of a module for go-kit, as strings of the form node~boot@addr;state. A module that restarts in a
// running node stays among them, as draining: callers then find out by themselves that it is back, however late gossip says so.
func (c *Cluster) Instancer(module string) sd.Instancer { return c.views.instancer(module) }

// AwaitMembers waits until this node knows who has the modules that are shared: with seeds for a peer's answer, and for the view that
// has the nodes of that answer. It does not wait where the seeds name no other node, and 15 s at most where none answers.
func (c *Cluster) AwaitMembers(ctx context.Context) error {
	start := time.Now()
	err := c.waitUntil(ctx, func() bool {
		if c.Joined() {
			return c.roster.copySelf().nameClaimed && (c.contact.receivedHomes() || c.joiner.attempted())
		}
		return c.Alone() || c.joiner.waitedLongEnough(start)
	})
	if err != nil {
		return err
	}
	return c.waitUntil(ctx, func() bool { return len(c.View().Nodes) >= len(c.roster.view().Nodes) })
}

// Joined reports whether a peer has answered since the start. A node without seeds may never be asked by one.
func (c *Cluster) Joined() bool { return c.contact.joined() }

// JoinError returns why the last attempt to join came to nothing; nil once this node has joined.
func (c *Cluster) JoinError() error { return c.contact.joinError() }

// JoinAttempted reports whether all that this node knew of at its start were asked once.
func (c *Cluster) JoinAttempted() bool { return c.joiner.attempted() }

// Seeded reports whether the node was told where to join; else it looks for peers of its last run only.
func (c *Cluster) Seeded() bool { return c.params.hasSeeds() }

// Alone reports whether no peer has answered and the seeds name none: there are no seeds, or they lead only to this node, or their names
// do not resolve. It is false until Tried.
func (c *Cluster) Alone() bool { return !c.Joined() && c.joiner.outcome() >= seedsUnresolved }

// Missing returns the gossip addresses of nodes that were lost in the last hour, or that an earlier run knew and this one has not met, in
// random order.
func (c *Cluster) Missing() []string { return c.gossip.lost.pickRandom(maxLostPeers, time.Now()) }

// UncertifiedNodes returns the nodes that have no certificate of this one's cluster, by name.
func (c *Cluster) UncertifiedNodes() []string {
	if c.params.Trust == nil {
		return nil
	}
	return c.roster.peersWithoutKey(c.params.Trust.Has)
}

// SetState changes the state of this node and tells the others soon; Announce waits until they were told.
func (c *Cluster) SetState(s State) {
	c.roster.editSelf(func(r *nodeRecord) { r.state = knownState(s) })
	c.announcer.announce()
}

// SetModule changes the state of one module of this node. It returns an error when the module is not placed here.
func (c *Cluster) SetModule(name string, s State) error {
	found := false
	c.roster.editSelf(func(r *nodeRecord) {
		if m := r.module(name); m != nil {
			m.state, found = knownState(s), true
		}
	})
	if !found {
		return fmt.Errorf("module %q is not placed on this node", name)
	}
	c.announcer.announce()
	return nil
}

// Place adds a module to this running node, in the state Starting. A module that is placed already keeps its state.
func (c *Cluster) Place(m Module) error {
	r, err := m.record()
	if err == nil {
		err = c.roster.placeModule(m.Name, r)
	}
	if err != nil {
		return err
	}
	c.announcer.announce()
	c.announcer.applyRecord() // whoever hears that this node is the module's home must know that it has the module
	return nil
}

// Unplace removes a module from this running node. It does nothing for a module that is not placed.
func (c *Cluster) Unplace(name string) {
	c.roster.editSelf(func(r *nodeRecord) {
		if m := r.module(name); m != nil {
			m.removed = true
		}
	})
	c.announcer.announce()
}

// Announce waits until the last change of this node's or its modules' state was sent to the others.
func (c *Cluster) Announce(ctx context.Context) error { return c.announcer.flush(ctx) }

// PushState tells all nodes now what this node knows: its modules, their states and the homes. Gossip needs some tenths of a second for
// that. Spread returns when all have answered, and after 100 ms at the latest.
func (c *Cluster) PushState(ctx context.Context) { c.announcer.pushState(ctx, c.roster.peerAddrs()) }

const (
	// finalAnnounceTimeout is how long a last change of state may take, leaveTimeout how long the message that this node goes.
	finalAnnounceTimeout, leaveTimeout = time.Second, 2 * time.Second
	// lingerAfterLeave is how long a node that has left still answers probes, so that nobody suspects it meanwhile.
	lingerAfterLeave = 500 * time.Millisecond
)

// Leave tells the others that this node goes, answers them a little longer and closes the gossip port. It returns when all
// goroutines have ended; ctx cuts the polite part short. A cluster that was left cannot be started again.
func (c *Cluster) Leave(ctx context.Context) error {
	if !c.life.stopOnce(c.views.feed.close) {
		<-c.life.stopped
		return nil
	}
	defer close(c.life.stopped)
	err := c.leaveGossip(ctx)
	c.shutdown()
	return err
}

// Stop closes the gossip port without a word. To the others it looks like a crash. It returns when all goroutines have
// ended.
func (c *Cluster) Stop() {
	if !c.life.stopOnce(c.views.feed.close) {
		<-c.life.stopped
		return
	}
	defer close(c.life.stopped)
	c.shutdown()
}

// leaveGossip announces that this node is draining, so that the others know it goes on purpose, and then that it is gone.
func (c *Cluster) leaveGossip(ctx context.Context) error {
	if c.roster.copySelf().state != Draining {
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

// stopLoops ends this package's goroutines; memberlist still answers.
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

// shutdown closes the port. The announcer may still wait for a message to be sent; one that says that this node has left takes
// its place, and reaches nobody when the port is closed.
func (c *Cluster) shutdown() {
	c.stopLoops()
	if c.gossip.transport != nil {
		_ = c.gossip.transport.Shutdown()
	}
	if c.gossip.list != nil {
		_ = c.gossip.list.Leave(time.Millisecond) // nobody hears it
		c.announcer.group.Wait()
		_ = c.gossip.list.Shutdown()
	}
	c.log.Stop()
}
