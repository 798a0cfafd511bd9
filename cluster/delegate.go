package cluster

import (
	"context"

	"github.com/hashicorp/memberlist"

	"holon/transport/trust"
)

// delegate is what memberlist calls. NotifyJoin, NotifyUpdate, NotifyLeave and NotifyAlive run under its node lock: they
// copy and signal, and call nothing of memberlist.
type delegate struct {
	*nodeEnv
	gossip     *gossip
	contact    *peerContact
	admission  *admission
	loopback   *loopbackPeers
	homeGossip *homeGossip
}

// NodeMeta returns this node's metadata, which New has made sure is short enough.
func (d *delegate) NodeMeta(int) []byte { return d.roster.meta() }

// NotifyAlive refuses nodes of other clusters and those that say nothing readable.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	if n.Name == d.name {
		return nil
	}
	e, err := readNode(n)
	if err == nil {
		err = d.admission.admit(e.cluster)
	}
	if err == nil && !d.loopback.mayReach(e) {
		return errUnconfirmed
	}
	if err != nil {
		// A node that was let in before it had an id, and took another one since, is no member any more.
		d.NotifyLeave(n)
		d.refuse(err, n.Address())
	}
	return err
}

// NotifyMerge looks at a whole cluster before it is merged with this one.
func (d *delegate) NotifyMerge(nodes []*memberlist.Node) error {
	if err := d.admission.admitAll(nodes); err != nil {
		d.refuse(err, "")
		return err
	}
	var all []entry
	for _, n := range nodes {
		if e, err := readNode(n); err == nil && n.State != memberlist.StateDead && n.State != memberlist.StateLeft {
			all = append(all, e)
		}
	}
	d.loopback.confirm(context.Background(), all)
	return nil
}

func (d *delegate) NotifyJoin(n *memberlist.Node) { d.NotifyUpdate(n) }

func (d *delegate) NotifyUpdate(n *memberlist.Node) {
	if n.Name == d.name {
		d.roster.show(n.Meta)
		return
	}
	e, err := readNode(n)
	if err != nil {
		return // NotifyAlive has refused it
	}
	d.roster.put(n.Name, e)
	d.news.Send()
}

func (d *delegate) NotifyLeave(n *memberlist.Node) {
	d.roster.drop(n.Name)
	d.news.Send()
}

// NotifyMsg takes a broadcast of a home. It runs on the goroutine that reads packets.
func (d *delegate) NotifyMsg(b []byte) {
	if m, ok := d.readHomes(b); ok {
		d.homeGossip.tell(m.homes...)
		d.gossip.hearPages(m.pages)
	}
}

func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.gossip.queue.GetBroadcasts(overhead, limit)
}

// LocalState returns all homes, for a push/pull.
func (d *delegate) LocalState(bool) []byte {
	m := homeMessage{cluster: d.roster.own().cluster, from: d.name, homes: d.homeGossip.homes.everything(), pages: d.roster.everyPage()}
	return m.encode()
}

// MergeRemoteState takes a peer's homes; it is also how this node knows that a peer has answered. What was news is not
// broadcast: push/pulls come to all in time.
func (d *delegate) MergeRemoteState(b []byte, _ bool) {
	m, ok := d.readHomes(b)
	if !ok || m.from == d.name {
		return
	}
	d.homeGossip.learn(m.homes...)
	d.gossip.hearPages(m.pages)
	d.contact.meet(m.cluster != "")
}

// readHomes decodes what another node tells of homes and leaves out what comes from other clusters.
func (c *delegate) readHomes(b []byte) (homeMessage, bool) {
	m, err := decodeHomes(b)
	if err != nil {
		c.refuse(refusal{reasonUnreadable, err.Error()}, "")
		return m, false
	}
	switch own := c.roster.own().cluster; {
	case m.cluster == "":
		m.homes = nil // it remembers nothing of this cluster
	case own == "":
		// This node gets its id from the sender's metadata, which may lag behind. It asks again then.
		return m, false
	case !trust.SameCluster(m.cluster, own):
		c.refuse(c.foreign(m.cluster), m.from)
		return m, false
	}
	m.homes = c.homeGossip.believe(c.loopback.reachable(m.homes, m.from), m.from)
	return m, true
}

// readNode decodes a node; nothing of n is kept but strings and numbers.
func readNode(n *memberlist.Node) (entry, error) {
	node, boot, err := splitName(n.Name)
	if err != nil {
		return entry{}, refusal{reasonUnreadable, err.Error()}
	}
	r, err := decodeRecord(n.Meta)
	if err != nil {
		return entry{}, refusal{reasonUnreadable, err.Error()}
	}
	return entry{record: r, node: node, boot: boot, gossip: n.Address()}, nil
}

var (
	_ memberlist.Delegate      = (*delegate)(nil)
	_ memberlist.EventDelegate = (*delegate)(nil)
	_ memberlist.MergeDelegate = (*delegate)(nil)
	_ memberlist.AliveDelegate = (*delegate)(nil)
)
