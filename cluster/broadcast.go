package cluster

import (
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// broadcast is one home on its way to all; a newer word on the same module takes its place in the queue.
type broadcast struct {
	name string
	msg  []byte
}

func (b *broadcast) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(*broadcast)
	return ok && o.name == b.name
}

func (b *broadcast) Name() string    { return b.name }
func (b *broadcast) Message() []byte { return b.msg }
func (b *broadcast) Finished()       {}

var _ memberlist.NamedBroadcast = (*broadcast)(nil)

// tell learns homes and passes on what was news: to gossip everybody hands on what he did not know.
func (c *Cluster) tell(homes ...claimed) {
	for _, h := range c.learn(homes...) {
		c.spread(h)
	}
}

// learn adds to what is known of homes, and to the view.
func (c *Cluster) learn(homes ...claimed) []claimed {
	news := c.homes.learn(time.Now(), homes...)
	if len(news) > 0 {
		c.news.Send()
	}
	if slices.ContainsFunc(news, func(h claimed) bool { return !h.pending && !h.isClosed() }) {
		c.newHome.Send()
	}
	return news
}

func (c *Cluster) spread(h claimed) {
	kind := "home "
	if h.pending {
		kind = "claim "
	}
	own := c.roster.own()
	m := homeMessage{cluster: own.cluster, from: c.name, homes: []claimed{h}}
	switch msg := m.encode(); {
	case len(msg) <= maxBroadcast:
		c.homes.queue.QueueBroadcast(&broadcast{name: kind + h.Module, msg: msg})
	case h.Boot == own.boot: // its own node tells all, so nobody passes it on
		c.sendToAll(msg)
	}
}

// maxBroadcast is what surely fits into a sealed packet. A home that is signed with an RSA key, or has a long chain, does not.
const maxBroadcast = 1300

// sendToAll gives each member a message on a connection of its own, in the background. Whoever misses it has it from the next push/pull.
func (c *Cluster) sendToAll(msg []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stage != running { // nobody would wait for them
		return
	}
	c.group.Go(func() {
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
	})
}
