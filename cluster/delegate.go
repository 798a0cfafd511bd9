package cluster

import (
	"context"

	"github.com/hashicorp/memberlist"

	"holon/transport/runtime/peers/trust"
)

// delegate implements memberlist's callbacks. NotifyJoin, NotifyUpdate, NotifyLeave and NotifyAlive run while memberlist holds its
// node lock. They must not block or call memberlist, so they only copy data and send signals.
type delegate struct {
	*nodeEnv
	gossip         *gossip
	contact        *peerContact
	admission      *clusterAdmission
	loopback       *loopbackPeers
	locationGossip *moduleLocationGossip
	homes          *moduleLocationTable
}

// NodeMeta returns this node's metadata. It always fits memberlist's limit, because the modules that do not fit are gossiped
// separately.
func (d *delegate) NodeMeta(int) []byte { return d.roster.metadata() }

// NotifyAlive refuses nodes of other clusters, nodes with unreadable metadata, and nodes whose loopback address is not confirmed yet.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	if n.Name == d.gossipName {
		return nil
	}
	e, err := decodeNode(n)
	if err == nil {
		err = d.admission.admit(e.clusterID)
	}
	if err == nil && !d.loopback.isReachableOrQueueProbe(e) {
		return errUnconfirmed
	}
	if err != nil {
		// Remove the node from the member list, if it is there. It may have been admitted before it had a cluster id, and may since
		// have adopted another cluster's id.
		d.NotifyLeave(n)
		d.reportRefusal(err, n.Address())
	}
	return err
}

// NotifyMerge checks the member list that a peer has sent during a join, before memberlist merges the list. It runs without
// memberlist's node lock, so it may block while it probes peers that announce a loopback address.
func (d *delegate) NotifyMerge(nodes []*memberlist.Node) error {
	live, err := d.admission.admitAll(nodes)
	if err != nil {
		d.reportRefusal(err, "")
		return err
	}
	d.loopback.probeUnconfirmed(context.Background(), live)
	return nil
}

func (d *delegate) NotifyJoin(n *memberlist.Node) { d.NotifyUpdate(n) }

func (d *delegate) NotifyUpdate(n *memberlist.Node) {
	if n.Name == d.gossipName {
		d.roster.setMetadataInMemberlist(n.Meta)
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

// NotifyMsg handles a peer's broadcast about where modules run. It must not block, because it runs on memberlist's goroutine for
// packets.
func (d *delegate) NotifyMsg(b []byte) {
	if m, ok := d.acceptMessage(b); ok {
		d.locationGossip.mergeAndForward(m.homes...)
		d.gossip.receiveModuleLists(m.pages)
	}
}

func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.gossip.broadcasts.GetBroadcasts(overhead, limit)
}

// LocalState encodes the state that memberlist sends to a peer in a push/pull exchange. The state says which nodes serve which
// modules, or want to. It also lists the modules that do not fit into node metadata.
func (d *delegate) LocalState(bool) []byte {
	m := moduleLocationMessage{clusterID: d.roster.ownMember().clusterID, from: d.gossipName, homes: d.homes.allUpdates(), pages: d.roster.allModuleListPages()}
	return m.encode()
}

// MergeRemoteState merges the state that a peer has sent in a push/pull exchange, and records that a peer has responded. It does not
// broadcast the news, because these exchanges eventually reach all nodes.
func (d *delegate) MergeRemoteState(b []byte, _ bool) {
	m, ok := d.acceptMessage(b)
	if !ok || m.from == d.gossipName {
		return
	}
	d.locationGossip.merge(m.homes...)
	d.gossip.receiveModuleLists(m.pages)
	d.contact.recordResponse(m.clusterID != "")
}

// acceptMessage decodes a peer's message about which nodes serve which modules, and removes the entries that this node must not trust.
// It returns false if the whole message is to be ignored, for example because it comes from another cluster.
func (d *delegate) acceptMessage(b []byte) (moduleLocationMessage, bool) {
	m, err := decodeModuleLocationMessage(b)
	if err != nil {
		d.reportRefusal(err, "")
		return m, false
	}
	switch own := d.roster.ownMember().clusterID; {
	case m.clusterID == "":
		m.homes = nil // a sender without a cluster id cannot know this cluster's homes
	case own == "":
		// Ignore the message, because this node has no cluster id yet. Nothing is lost: once the node has adopted an id, it joins
		// again and receives the same information.
		return m, false
	case !trust.SameCluster(m.clusterID, own):
		d.reportRefusal(d.admission.foreignClusterError(m.clusterID), m.from)
		return m, false
	}
	m.homes = d.locationGossip.dropUnverified(d.loopback.dropUnreachable(m.homes, m.from), m.from)
	return m, true
}

// decodeNode converts a memberlist node to a member. The result shares no memory with n, which memberlist may change later.
func decodeNode(n *memberlist.Node) (member, error) {
	node, boot, err := splitGossipName(n.Name)
	if err != nil {
		return member{}, err
	}
	r, err := decodeRecord(n.Meta)
	return member{nodeRecord: r, node: node, boot: boot, gossipAddr: n.Address()}, err
}
