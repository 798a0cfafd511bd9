package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"

	"holon/cluster/internal/gossipnet"
	"holon/transport/trust"
)

// gossip owns the memberlist instance. It opens the gossip port, queues broadcasts, and exchanges the full state with single peers.
type gossip struct {
	*nodeEnv
	contact *peerContact
	lost    *lost
	lookup  func(ctx context.Context, host string) ([]string, error)
	queue   memberlist.TransmitLimitedQueue

	// The remaining fields are set by open, before any loop of this package starts.
	list      *memberlist.Memberlist
	transport memberlist.Transport
	addr      string
	startedAt time.Time
}

// open opens the gossip port and starts memberlist. ctx limits only this call; the connections that memberlist dials end with run.
func (c *gossip) open(ctx, run context.Context, d *delegate) (err error) {
	conf := c.settings()
	conf.Delegate, conf.Events, conf.Merge, conf.Alive = d, d, d, d
	if err := c.listen(ctx, run, conf); err != nil {
		return err
	}
	c.transport = conf.Transport
	if c.list, err = memberlist.Create(conf); err != nil {
		return fmt.Errorf("start gossip: %w", err)
	}
	c.addr, c.startedAt = c.list.LocalNode().Address(), time.Now()
	c.roster.setGossipAddr(c.addr)
	return nil
}

// settings chooses memberlist's timings. The tuned ones see a crash among 100 nodes in 4 s; beyond that they cost more than
// they bring, and the usual ones for a local network take over.
func (c *gossip) settings() *memberlist.Config {
	m := memberlist.DefaultLANConfig()
	if !c.p.Large {
		m.ProbeInterval = 500 * time.Millisecond
		m.ProbeTimeout = 200 * time.Millisecond
		m.SuspicionMult = 3
		m.SuspicionMaxTimeoutMult = 3
		m.GossipInterval = 100 * time.Millisecond
		m.PushPullInterval = 10 * time.Second
		m.RetransmitMult = 6 // with 4, one change in ten misses one of five nodes while another is dead and not yet known to be
	}
	m.GossipToTheDeadTime = time.Minute      // so that a short partition ends by itself
	m.TCPTimeout = 3 * time.Second           // a join tries several addresses
	m.DeadNodeReclaimTime = 10 * time.Second // names carry the boot, so this hardly ever matters
	m.UDPBufferSize = 1400
	m.EnableCompression = false // records are short and do not compress
	m.Name = c.name
	m.Keyring = c.p.Keyring
	m.Logger = log.New(c.lines, "", 0)
	return m
}

// listen opens the gossip port, unless a transport was given, and fills in the addresses.
func (c *gossip) listen(ctx, run context.Context, conf *memberlist.Config) error {
	if c.p.Transport != nil {
		conf.Transport = c.p.Transport
		return nil
	}
	host, port, err := splitPort(c.p.Bind)
	if err != nil {
		return err
	}
	conf.BindAddr, conf.AdvertiseAddr = host, host
	var advertised int
	if c.p.Advertise != "" {
		if conf.AdvertiseAddr, advertised, err = c.advertised(ctx); err != nil {
			return err
		}
	}
	t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{host}, BindPort: port, Logger: conf.Logger})
	if err != nil {
		return &BindError{Addr: c.p.Bind, Taken: strings.Contains(err.Error(), "address already in use"), Err: err}
	}
	conf.BindPort = t.GetAutoBindPort()
	conf.AdvertisePort = cmp.Or(advertised, conf.BindPort)
	open := gossipnet.NewTransport(run, t)
	conf.Transport = open
	if c.p.Trust != nil {
		conf.Transport = gossipnet.NewAuthTransport(open, c.p.Trust, c.roster, func(reason string, err error, from net.Addr) {
			c.refuse(refusal{reason, err.Error()}, from.String())
		})
		conf.UDPBufferSize -= trust.SealedRoom
	}
	return nil
}

// advertised resolves the address for others, because gossip carries numbers only.
func (c *gossip) advertised(ctx context.Context) (host string, port int, err error) {
	host = c.p.Advertise
	if h, p, err := splitPort(host); err == nil {
		host, port = h, p
	}
	host = strings.Trim(host, "[]")
	if net.ParseIP(host) != nil {
		return host, port, nil
	}
	ips, err := c.awaitName(ctx, host)
	if err != nil {
		return "", 0, err
	}
	if bound, _, err := splitPort(c.p.Bind); err == nil && net.ParseIP(bound).IsLoopback() {
		return ips[0], port, nil
	}
	// Many machines have their own name in /etc/hosts as 127.0.1.1.
	outside := slices.IndexFunc(ips, func(ip string) bool { return !net.ParseIP(ip).IsLoopback() })
	if outside < 0 {
		return "", 0, fmt.Errorf("%q, the address for others, is %s on this machine, where no other machine finds it: use an IP address (--advertise IP)",
			host, ips[0])
	}
	return ips[outside], port, nil
}

// awaitName resolves this node's name for others. Platforms often publish it only after the process has started.
func (c *gossip) awaitName(ctx context.Context, host string) ([]string, error) {
	say := rate.Sometimes{First: 1, Interval: 30 * time.Second}
	for {
		ips, err := c.lookup(ctx, host)
		if err == nil {
			return ips, nil
		}
		say.Do(func() {
			c.p.Log.Warn("waiting for DNS to have the name that this node advertises", "name", host, "err", err, "hint", "check --advertise, or use an IP address")
		})
		if err := c.life.pause(ctx, nil, searchEvery); err != nil {
			return nil, err
		}
	}
}

// join exchanges all state with the node at an address. Only what memberlist then tells the delegate says whether that
// was a peer.
func (c *gossip) join(addr string) error {
	err := c.mayJoin(addr)
	if err == nil {
		_, err = c.list.Join([]string{addr})
	}
	if err == nil && !c.contact.joined() {
		err = ErrOnlySelf
	}
	if err != nil {
		c.p.Metrics.joins.WithLabelValues("failed").Inc()
		return first(err)
	}
	c.p.Metrics.joins.WithLabelValues("ok").Inc()
	return nil
}

var errElsewhere = errors.New("on another machine, which cannot reach this node on loopback: start this node with --listen auto")

// mayJoin keeps a node that announces loopback from telling another machine so.
func (c *gossip) mayJoin(addr string) error {
	if c.p.Transport != nil || !onLoopback(c.addr) && !onLoopback(c.p.Addr) || onThisMachine(addr) {
		return nil
	}
	return fmt.Errorf("%s is %w", addr, errElsewhere)
}

// exchange tells the nodes at some gossip addresses what this node knows, and learns what they know. It returns those that have answered
// within a second.
func (c *gossip) exchange(addrs []string) (answered []string) {
	return c.exchangeWithin(context.Background(), askWithin, addrs)
}

// exchangeWithin is like exchange, but waits until the timeout or the end of ctx. The exchanges that have not ended by then go on.
func (c *gossip) exchangeWithin(ctx context.Context, timeout time.Duration, addrs []string) (answered []string) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answers := make(chan string, len(addrs))
	if !c.life.beginTasks(len(addrs)) {
		return nil
	}
	for _, addr := range addrs {
		go func() {
			defer c.life.group.Done()
			if c.join(addr) != nil { // counted there
				addr = ""
			}
			answers <- addr
		}()
	}
	for range addrs {
		select {
		case addr := <-answers:
			if addr != "" {
				answered = append(answered, addr)
			}
		case <-ctx.Done():
			return answered
		}
	}
	return answered
}

// others returns the gossip addresses of all other nodes, some that were lost among them.
func (c *gossip) others() []string {
	return append(c.lost.pick(firstLost, time.Now()), c.roster.present()...)
}

// sendToAll gives each member a message on a connection of its own, in the background. Whoever misses it has it from the next push/pull.
func (c *gossip) sendToAll(msg []byte) {
	if !c.life.beginTasks(1) {
		return
	}
	go func() {
		defer c.life.group.Done()
		var all sync.WaitGroup
		for _, e := range c.roster.all() {
			host, port, err := splitPort(e.gossip)
			if err != nil {
				continue
			}
			to := &memberlist.Node{Name: gossipName(e.node, e.boot), Addr: net.ParseIP(host), Port: uint16(port)}
			all.Go(func() { _ = c.list.SendReliable(to, msg) })
		}
		all.Wait()
	}()
}

// tellPages passes pages on.
func (c *gossip) tellPages(pages []page) {
	for _, p := range pages {
		m := homeMessage{cluster: c.roster.own().cluster, from: c.name, pages: []page{p}}
		c.queue.QueueBroadcast(&broadcast{name: "modules " + strconv.Itoa(int(p.number)) + " " + p.name, msg: m.encode()})
	}
}

// hearPages learns pages and passes on what was news.
func (c *gossip) hearPages(pages []page) {
	if news := c.roster.turn(pages); len(news) > 0 {
		c.news.Send()
		c.tellPages(news)
	}
}

// otherFamily reports whether a gossip address is this machine's in the IP version that this node does not listen on.
func (c *gossip) otherFamily(addr string) bool {
	return strings.HasPrefix(addr, "[") != strings.HasPrefix(c.addr, "[") && onThisMachine(addr)
}

// broadcast is one home on its way to all; a newer word on the same module takes its place in the queue.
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

// first takes the one error out of memberlist's list of one, which spans lines.
func first(err error) error {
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
