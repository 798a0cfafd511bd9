package cluster

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"holon/transport/runtime/peers/trust"
)

// createIDAfter is how long nodes that have joined each other wait for a cluster id before one of them creates it.
const createIDAfter = 5 * time.Second

// clusterAdmission uses the cluster id to decide which nodes may become members. It also loads, adopts or creates that id for this
// node.
type clusterAdmission struct {
	*nodeEnv
	contact   *peerContact
	announcer *metadataAnnouncer
}

// loadID reads the cluster id from the data folder. If no id is saved and the node has no seed addresses to join, it creates an id.
func (a *clusterAdmission) loadID() error {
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
	a.roster.editOwnRecord(func(r *nodeRecord) { r.clusterID = id })
	return nil
}

// admit returns an error unless a node with the given cluster id may become a member. A node without an id is admitted, because it is
// about to adopt this cluster's id.
//
// While this node has no id and has not joined a peer, it refuses all nodes that have an id. Otherwise any stray gossip from another
// cluster could make it adopt that cluster's id permanently.
func (a *clusterAdmission) admit(id string) error {
	ownID := a.roster.ownMember().clusterID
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

// admitAll checks the member list that a peer has sent during a join, and returns its live nodes. It fails unless all of these nodes
// belong to this node's cluster. If this node has no cluster id yet, it adopts theirs. Both sides of a join run this check, so a
// refusal is mutual.
func (a *clusterAdmission) admitAll(nodes []*memberlist.Node) (live []member, err error) {
	ownID := a.roster.ownMember().clusterID
	peerID := ""
	for _, n := range nodes {
		if n.Name == a.gossipName || n.State == memberlist.StateDead || n.State == memberlist.StateLeft {
			continue
		}
		e, err := decodeNode(n)
		if err != nil {
			return nil, err
		}
		live = append(live, e)
		switch {
		case e.clusterID == "":
		case ownID != "" && !trust.SameCluster(e.clusterID, ownID):
			return nil, a.foreignClusterError(e.clusterID)
		case peerID != "" && !trust.SameCluster(e.clusterID, peerID):
			return nil, refusalError{reasonOtherCluster, fmt.Sprintf("it knows nodes of two clusters, %s and %s", peerID, e.clusterID)}
		case peerID == "" || peerID == trust.SecretCluster: // prefer a real id, which stays valid without the secret
			peerID = e.clusterID
		}
	}
	if ownID == "" && peerID != "" {
		return live, a.adoptID(peerID)
	}
	return live, nil
}

// adoptID makes id this node's cluster id, unless the node already has an id. It returns an error if the two ids belong to different
// clusters. The id is saved to disk in the background.
func (a *clusterAdmission) adoptID(id string) error {
	var got string
	a.roster.editOwnRecord(func(r *nodeRecord) {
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
	a.rejoinNow.Send() // peers with this id may remember homes, so fetch their state
	return nil
}

// createIDIfNeeded creates a cluster id if nodes have joined each other and none of them has an id. Only the node whose process
// started first (the lowest boot id) creates the id. The other nodes adopt it.
func (a *clusterAdmission) createIDIfNeeded() {
	own := a.roster.ownMember()
	if !a.contact.hasBeenJoinedFor(createIDAfter) || own.clusterID != "" {
		return
	}
	for _, e := range a.roster.listPeers() {
		if e.boot < own.boot {
			return
		}
	}
	if err := a.adoptID(a.newID()); err == nil {
		a.contact.recordResponse(true) // a new cluster has no homes to wait for
		a.params.Log.Info("created a cluster id", "cluster", a.roster.ownMember().clusterID)
	}
}

// newID returns the id for a new cluster. It prefers the cluster id in this node's certificate, so that the nodes which issued the
// certificate can join. Otherwise it returns 16 random letters and digits (80 bits).
func (a *clusterAdmission) newID() string {
	if a.params.Trust != nil {
		if id := a.params.Trust.Cluster(); id != "" && len(id) <= maxIDLen {
			return id
		}
	}
	return strings.ToLower(rand.Text())[:16]
}

// foreignClusterError returns the refusal for a node that has the id of another cluster.
func (a *clusterAdmission) foreignClusterError(id string) refusalError {
	return refusalError{reasonOtherCluster, fmt.Sprintf("it belongs to cluster %s, and this node's data dir to cluster %s: use another data dir, or another seed",
		id, a.roster.ownMember().clusterID)}
}
