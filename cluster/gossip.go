package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"

	"holon/cluster/internal/gossipnet"
	"holon/transport/runtime/peers/trust"
)

// gossip owns the memberlist instance. It opens the gossip port, queues broadcasts, and exchanges the full state with single peers.
type gossip struct {
	*nodeEnv
	contact    *peerContact
	lost       *lostPeers
	lookupHost func(ctx context.Context, host string) ([]string, error)
	broadcasts memberlist.TransmitLimitedQueue

	// The remaining fields are set by open, before any loop of this package starts.
	list      *memberlist.Memberlist
	transport memberlist.Transport
	addr      string
	startedAt time.Time
}

// open opens the gossip port and starts memberlist. ctx limits only this call. The connections that memberlist dials end with runCtx.
func (g *gossip) open(ctx, runCtx context.Context, d *delegate) (err error) {
	conf := g.memberlistConfig()
	conf.Delegate, conf.Events, conf.Merge, conf.Alive = d, d, d, d
	if err := g.listen(ctx, runCtx, conf); err != nil {
		return err
	}
	g.transport = conf.Transport
	if g.list, err = memberlist.Create(conf); err != nil {
		return fmt.Errorf("start gossip: %w", err)
	}
	g.addr, g.startedAt = g.list.LocalNode().Address(), time.Now()
	g.roster.setGossipAddr(g.addr)
	return nil
}

// memberlistConfig returns memberlist's configuration. The tuned timings detect a crash among 100 nodes within 4 s. In larger clusters
// they cost too much, so Params.Large selects memberlist's defaults for a LAN.
func (g *gossip) memberlistConfig() *memberlist.Config {
	m := memberlist.DefaultLANConfig()
	if !g.params.Large {
		m.ProbeInterval = 500 * time.Millisecond
		m.ProbeTimeout = 200 * time.Millisecond
		m.SuspicionMult = 3
		m.SuspicionMaxTimeoutMult = 3
		m.GossipInterval = 100 * time.Millisecond
		m.PushPullInterval = 10 * time.Second
		m.RetransmitMult = 6 // with 4, one change in ten misses one of five nodes while a crash is still undetected
	}
	m.GossipToTheDeadTime = time.Minute      // lets a short partition heal without a join
	m.TCPTimeout = 3 * time.Second           // short, because a join tries several addresses
	m.DeadNodeReclaimTime = 10 * time.Second // rarely matters, because names include the boot id
	m.UDPBufferSize = 1400
	m.EnableCompression = false // records are short and do not compress
	m.Name = g.gossipName
	m.Keyring = g.params.Keyring
	m.Logger = log.New(g.log, "", 0)
	return m
}

// listen opens the gossip port and sets the transport and addresses in conf. With Params.Transport it uses that transport instead.
func (g *gossip) listen(ctx, runCtx context.Context, conf *memberlist.Config) error {
	if g.params.Transport != nil {
		conf.Transport = g.params.Transport
		return nil
	}
	host, port, err := splitPort(g.params.Bind)
	if err != nil {
		return err
	}
	conf.BindAddr, conf.AdvertiseAddr = host, host
	var advertisedPort int
	if g.params.Advertise != "" {
		if conf.AdvertiseAddr, advertisedPort, err = g.resolveAdvertiseAddr(ctx); err != nil {
			return err
		}
	}
	t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{host}, BindPort: port, Logger: conf.Logger})
	if err != nil {
		return &BindError{Addr: g.params.Bind, Taken: strings.Contains(err.Error(), "address already in use"), Err: err}
	}
	conf.BindPort = t.GetAutoBindPort()
	conf.AdvertisePort = cmp.Or(advertisedPort, conf.BindPort)
	base := gossipnet.NewTransport(runCtx, t)
	conf.Transport = base
	if g.params.Trust != nil {
		conf.Transport = gossipnet.NewAuthTransport(base, g.params.Trust, g.roster, func(reason string, err error, from net.Addr) {
			g.reportRefusal(refusalError{reason, err.Error()}, from.String())
		})
		conf.UDPBufferSize -= trust.SealOverhead
	}
	return nil
}

// resolveAdvertiseAddr resolves Params.Advertise to an IP address, because gossip cannot carry host names. The port is 0 if the
// setting has none.
func (g *gossip) resolveAdvertiseAddr(ctx context.Context) (host string, port int, err error) {
	host = g.params.Advertise
	if h, p, err := splitPort(host); err == nil {
		host, port = h, p
	}
	host = strings.Trim(host, "[]")
	if net.ParseIP(host) != nil {
		return host, port, nil
	}
	ips, err := g.awaitDNS(ctx, host)
	if err != nil {
		return "", 0, err
	}
	if bound, _, err := splitPort(g.params.Bind); err == nil && net.ParseIP(bound).IsLoopback() {
		return ips[0], port, nil
	}
	// Skip loopback addresses: many machines list their own name in /etc/hosts as 127.0.1.1.
	outside := slices.IndexFunc(ips, func(ip string) bool { return !net.ParseIP(ip).IsLoopback() })
	if outside < 0 {
		return "", 0, fmt.Errorf("%q, the address for others, is %s on this machine, where no other machine finds it: use an IP address (--advertise IP)",
			host, ips[0])
	}
	return ips[outside], port, nil
}

// awaitDNS resolves the name that this node advertises, and retries until it succeeds. Platforms often publish the name only after the
// process has started.
func (g *gossip) awaitDNS(ctx context.Context, host string) ([]string, error) {
	logSometimes := rate.Sometimes{First: 1, Interval: 30 * time.Second}
	for {
		ips, err := g.lookupHost(ctx, host)
		if err == nil {
			return ips, nil
		}
		logSometimes.Do(func() {
			g.params.Log.Warn("waiting for DNS to have the name that this node advertises", "name", host, "err", err, "hint", "check --advertise, or use an IP address")
		})
		if err := g.life.wait(ctx, nil, searchInterval); err != nil {
			return nil, err
		}
	}
}

// join exchanges the full cluster state with the node at addr. It returns ErrOnlySelf if no peer has responded. That check is needed
// because memberlist reports success when a node joins itself.
func (g *gossip) join(addr string) error {
	err := g.checkJoinable(addr)
	if err == nil {
		_, err = g.list.Join([]string{addr})
	}
	if err == nil && !g.contact.joined() {
		err = ErrOnlySelf
	}
	if err != nil {
		g.params.Metrics.joins.WithLabelValues("failed").Inc()
		return firstError(err)
	}
	g.params.Metrics.joins.WithLabelValues("ok").Inc()
	return nil
}

var errPeerOnOtherMachine = errors.New("on another machine, which cannot reach this node on loopback: start this node with --listen auto")

// checkJoinable returns an error if the node at addr could not reach this node. That is the case if addr is on another machine and
// this node announces a loopback address.
func (g *gossip) checkJoinable(addr string) error {
	if g.params.Transport != nil || !isLoopback(g.addr) && !isLoopback(g.params.Addr) || isOnThisMachine(addr) {
		return nil
	}
	return fmt.Errorf("%s is %w", addr, errPeerOnOtherMachine)
}

// exchangeState exchanges the full state with the nodes at the given gossip addresses, in parallel. It returns the addresses that
// responded within exchangeTimeout.
func (g *gossip) exchangeState(addrs []string) (responded []string) {
	return g.exchangeStateWithin(context.Background(), exchangeTimeout, addrs)
}

// exchangeStateWithin exchanges the full state with the given nodes in parallel, and returns the addresses that responded before the
// timeout or the end of ctx. Unfinished exchanges continue in the background.
func (g *gossip) exchangeStateWithin(ctx context.Context, timeout time.Duration, addrs []string) (responded []string) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results := make(chan string, len(addrs))
	if !g.life.tryRegisterTasks(len(addrs)) {
		return nil
	}
	for _, addr := range addrs {
		go func() {
			defer g.life.group.Done()
			if g.join(addr) != nil { // join counts the failure in the metrics
				addr = ""
			}
			results <- addr
		}()
	}
	for range addrs {
		select {
		case addr := <-results:
			if addr != "" {
				responded = append(responded, addr)
			}
		case <-ctx.Done():
			return responded
		}
	}
	return responded
}

// currentAndLostPeerAddrs returns the gossip addresses of all peers, and of a few randomly chosen nodes that have vanished.
func (g *gossip) currentAndLostPeerAddrs() []string {
	return append(g.lost.pickRandom(lostBeforeJoin, time.Now()), g.roster.peerAddrs()...)
}

// sendToAll sends a message to each member over a separate connection, in the background. A member that misses the message gets its
// content with the next push/pull.
func (g *gossip) sendToAll(msg []byte) {
	if !g.life.tryRegisterTasks(1) {
		return
	}
	go func() {
		defer g.life.group.Done()
		var sends sync.WaitGroup
		for _, e := range g.roster.listPeers() {
			host, port, err := splitPort(e.gossipAddr)
			if err != nil {
				continue
			}
			to := &memberlist.Node{Name: gossipName(e.node, e.boot), Addr: net.ParseIP(host), Port: uint16(port)}
			sends.Go(func() { _ = g.list.SendReliable(to, msg) })
		}
		sends.Wait()
	}()
}

// broadcastModuleLists gossips the lists of modules that do not fit into a node's metadata, with one broadcast per list.
func (g *gossip) broadcastModuleLists(pages []moduleListPage) {
	for _, p := range pages {
		m := moduleLocationMessage{clusterID: g.roster.ownMember().clusterID, from: g.gossipName, pages: []moduleListPage{p}}
		g.broadcasts.QueueBroadcast(&broadcast{name: "modules " + strconv.Itoa(int(p.number)) + " " + p.gossipName, msg: m.encode()})
	}
}

// receiveModuleLists stores received lists of the modules that do not fit into a peer's metadata. It forwards the lists that were new.
func (g *gossip) receiveModuleLists(pages []moduleListPage) {
	if newPages := g.roster.mergeModuleListPages(pages); len(newPages) > 0 {
		g.viewOutdated.Send()
		g.broadcastModuleLists(newPages)
	}
}

// isOwnAddrInOtherIPVersion reports whether addr belongs to this machine, but has the IP version on which this node does not listen.
func (g *gossip) isOwnAddrInOtherIPVersion(addr string) bool {
	return strings.HasPrefix(addr, "[") != strings.HasPrefix(g.addr, "[") && isOnThisMachine(addr)
}

// broadcast is a gossip message in memberlist's queue. A newer broadcast with the same name replaces it in the queue.
type broadcast struct {
	name string
	msg  []byte
}

func (b *broadcast) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(*broadcast)
	return ok && o.name == b.name
}

func (b *broadcast) Name() string { return b.name }

func (b *broadcast) Message() []byte { return b.msg }

func (b *broadcast) Finished() {}

// firstError returns the first error of a multi-error from memberlist, whose own text would span several lines. A join with a single
// address yields only one error.
func firstError(err error) error {
	if list, ok := err.(interface{ WrappedErrors() []error }); ok {
		if errs := list.WrappedErrors(); len(errs) > 0 {
			return errs[0]
		}
	}
	return err
}

func splitPort(addr string) (host string, port int, err error) {
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, fmt.Errorf("gossip address %q: %w", addr, err)
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("gossip address %q: the port is not a number up to 65535", addr)
	}
	return host, int(n), nil
}

var _ memberlist.NamedBroadcast = (*broadcast)(nil)

// ping reports whether a member's process responds to one packet. Another process at the same address does not respond.
func (g *gossip) ping(e member) bool {
	addr, err := netip.ParseAddrPort(e.gossipAddr)
	if err == nil {
		_, err = g.list.Ping(gossipName(e.node, e.boot), net.UDPAddrFromAddrPort(addr))
	}
	return err == nil
}
