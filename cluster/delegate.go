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
func (d *delegate) NodeMeta(int) []byte { return d.roster.metadata() }

// NotifyAlive refuses nodes of other clusters and those that say nothing readable.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	if n.Name == d.gossipName {
		return nil
	}
	e, err := decodeNode(n)
	if err == nil {
		err = d.admission.admit(e.clusterID)
	}
	if err == nil && !d.loopback.checkOrEnqueue(e) {
		return errUnconfirmed
	}
	if err != nil {
		// A node that was let in before it had an id, and took another one since, is no member any more.
		d.NotifyLeave(n)
		d.reportRefusal(err, n.Address())
	}
	return err
}

// NotifyMerge looks at a whole cluster before it is merged with this one.
func (d *delegate) NotifyMerge(nodes []*memberlist.Node) error {
	if err := d.admission.admitAll(nodes); err != nil {
		d.reportRefusal(err, "")
		return err
	}
	var all []member
	for _, n := range nodes {
		if e, err := decodeNode(n); err == nil && n.State != memberlist.StateDead && n.State != memberlist.StateLeft {
			all = append(all, e)
		}
	}
	d.loopback.confirm(context.Background(), all)
	return nil
}

func (d *delegate) NotifyJoin(n *memberlist.Node) { d.NotifyUpdate(n) }

func (d *delegate) NotifyUpdate(n *memberlist.Node) {
	if n.Name == d.gossipName {
		d.roster.setAppliedMetadata(n.Meta)
		return
	}
	e, err := decodeNode(n)
	if err != nil {
		return // NotifyAlive has refused it
	}
	d.roster.put(n.Name, e)
	d.viewOutdated.Send()
}

func (d *delegate) NotifyLeave(n *memberlist.Node) {
	d.roster.remove(n.Name)
	d.viewOutdated.Send()
}

// NotifyMsg takes a broadcast of a home. It runs on the goroutine that reads packets.
func (d *delegate) NotifyMsg(b []byte) {
	if m, ok := d.acceptMessage(b); ok {
		d.homeGossip.mergeAndForward(m.homes...)
		d.gossip.receivePages(m.pages)
	}
}

func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.gossip.broadcasts.GetBroadcasts(overhead, limit)
}

// LocalState returns all homes, for a push/pull.
func (d *delegate) LocalState(bool) []byte {
	m := homeMessage{clusterID: d.roster.copySelf().clusterID, from: d.gossipName, homes: d.homeGossip.homes.homesAndClaims(), pages: d.roster.allPages()}
	return m.encode()
}

// MergeRemoteState takes a peer's homes; it is also how this node knows that a peer has answered. What was news is not
// broadcast: push/pulls come to all in time.
func (d *delegate) MergeRemoteState(b []byte, _ bool) {
	m, ok := d.acceptMessage(b)
	if !ok || m.from == d.gossipName {
		return
	}
	d.homeGossip.merge(m.homes...)
	d.gossip.receivePages(m.pages)
	d.contact.recordResponse(m.clusterID != "")
}

// acceptMessage decodes what another node tells of homes and leaves out what comes from other clusters.
func (d *delegate) acceptMessage(b []byte) (homeMessage, bool) {
	m, err := decodeHomeMessage(b)
	if err != nil {
		d.reportRefusal(refusalError{reasonUnreadable, err.Error()}, "")
		return m, false
	}
	switch own := d.roster.copySelf().clusterID; {
	case m.clusterID == "":
		m.homes = nil // it remembers nothing of this cluster
	case own == "":
		// This node gets its id from the sender's metadata, which may lag behind. It asks again then.
		return m, false
	case !trust.SameCluster(m.clusterID, own):
		d.reportRefusal(d.foreignClusterError(m.clusterID), m.from)
		return m, false
	}
	m.homes = d.homeGossip.dropUnverified(d.loopback.dropUnreachable(m.homes, m.from), m.from)
	return m, true
}

// decodeNode decodes a node; nothing of n is kept but strings and numbers.
func decodeNode(n *memberlist.Node) (member, error) {
	node, boot, err := splitGossipName(n.Name)
	if err != nil {
		return member{}, refusalError{reasonUnreadable, err.Error()}
	}
	r, err := decodeRecord(n.Meta)
	if err != nil {
		return member{}, refusalError{reasonUnreadable, err.Error()}
	}
	return member{nodeRecord: r, node: node, boot: boot, gossipAddr: n.Address()}, nil
}

var (
	_ memberlist.Delegate      = (*delegate)(nil)
	_ memberlist.EventDelegate = (*delegate)(nil)
	_ memberlist.MergeDelegate = (*delegate)(nil)
	_ memberlist.AliveDelegate = (*delegate)(nil)
)
