package cluster

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"holon/transport/trust"
)

// createIDAfter is how long nodes that have joined each other may be without an id before one of them makes it.
const createIDAfter = 5 * time.Second

// admission decides by the cluster id which nodes may become members, and obtains that id for this node.
type admission struct {
	*nodeEnv
	contact   *peerContact
	announcer *announcer
}

// loadID reads the id from the data folder; a node without seeds makes one when there is none.
func (a *admission) loadID() error {
	id, err := a.params.ID.Get()
	if err == nil && id == "" && !a.params.hasSeeds() {
		id, err = a.params.ID.Adopt(a.newID())
	}
	if err != nil {
		return fmt.Errorf("cluster id: %w", err)
	}
	if len(id) > maxIDLen || !isVisibleASCII(id) {
		return fmt.Errorf("cluster id %q must have at most %d visible ASCII characters", id, maxIDLen)
	}
	a.roster.editSelf(func(r *nodeRecord) { r.clusterID = id })
	return nil
}

// admit decides on one node that gossip tells of. A node without an id is on its way to get one. While this node has none
// and has not joined anybody, strangers are not let in: the id of the first of them would be its own for ever.
func (a *admission) admit(id string) error {
	ownID := a.roster.copySelf().clusterID
	switch {
	case id == "" || ownID != "" && trust.SameCluster(id, ownID):
		return nil
	case ownID != "":
		return a.foreignClusterError(id)
	case !a.contact.joined():
		return refusalError{reasonNotJoined, "gossip reported the node before this node joined a cluster"}
	default:
		return a.adoptID(id)
	}
}

// admitAll decides on all nodes that the other side of a join knows. Both sides ask, so both refuse.
func (a *admission) admitAll(nodes []*memberlist.Node) error {
	ownID := a.roster.copySelf().clusterID
	peerID := ""
	for _, n := range nodes {
		if n.Name == a.gossipName || n.State == memberlist.StateDead || n.State == memberlist.StateLeft {
			continue
		}
		e, err := decodeNode(n)
		if err != nil {
			return err
		}
		switch {
		case e.clusterID == "":
		case ownID != "" && !trust.SameCluster(e.clusterID, ownID):
			return a.foreignClusterError(e.clusterID)
		case peerID != "" && !trust.SameCluster(e.clusterID, peerID):
			return refusalError{reasonOtherCluster, fmt.Sprintf("it knows nodes of two clusters, %s and %s", peerID, e.clusterID)}
		case peerID == "" || peerID == trust.SecretCluster: // nodes of earlier releases accept only their own id
			peerID = e.clusterID
		}
	}
	if ownID == "" && peerID != "" {
		return a.adoptID(peerID)
	}
	return nil
}

// adoptID makes id this node's own unless it has another. It is written to disk in the background.
func (a *admission) adoptID(id string) error {
	var got string
	a.roster.editSelf(func(r *nodeRecord) {
		if r.clusterID == "" {
			r.clusterID = id
		}
		got = r.clusterID
	})
	if !trust.SameCluster(got, id) {
		return a.foreignClusterError(id)
	}
	a.announcer.announce()
	a.stateChanged.Send()
	a.rejoinNow.Send() // whoever has the id may remember something
	return nil
}

// createIDIfNeeded makes an id for a cluster whose nodes all came with seeds and without one: the node with the lowest boot makes it.
func (a *admission) createIDIfNeeded() {
	own := a.roster.copySelf()
	if !a.contact.joinedFor(createIDAfter) || own.clusterID != "" {
		return
	}
	for _, e := range a.roster.listPeers() {
		if e.boot < own.boot {
			return
		}
	}
	if err := a.adoptID(a.newID()); err == nil {
		a.contact.recordResponse(true) // nobody can remember anything of a cluster that begins
		a.params.Log.Info("created a cluster id", "cluster", a.roster.copySelf().clusterID)
	}
}

// newID returns the cluster that this node's certificate is for, so that a node of the data dir where that was made can join. Without
// one it is 16 letters and digits, which are 80 random bits.
func (a *admission) newID() string {
	if a.params.Trust != nil {
		if id := a.params.Trust.Cluster(); id != "" && len(id) <= maxIDLen {
			return id
		}
	}
	return strings.ToLower(rand.Text())[:16]
}
