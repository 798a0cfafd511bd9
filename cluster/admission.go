package cluster

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"holon/transport/trust"
)

// foundAfter is how long nodes that have joined each other may be without an id before one of them makes it.
const foundAfter = 5 * time.Second

// admission decides by the cluster id which nodes may become members, and obtains that id for this node.
type admission struct {
	*nodeEnv
	contact   *peerContact
	announcer *announcer
}

// firstID reads the id from the data folder; a node without seeds makes one when there is none.
func (c *admission) firstID() error {
	id, err := c.p.ID.Get()
	if err == nil && id == "" && !c.p.seeded() {
		id, err = c.p.ID.Adopt(c.newID())
	}
	if err != nil {
		return fmt.Errorf("cluster id: %w", err)
	}
	if len(id) > maxID || !plain(id) {
		return fmt.Errorf("cluster id %q must have at most %d visible ASCII characters", id, maxID)
	}
	c.roster.edit(func(r *record) { r.cluster = id })
	return nil
}

// admit decides on one node that gossip tells of. A node without an id is on its way to get one. While this node has none
// and has not joined anybody, strangers are not let in: the id of the first of them would be its own for ever.
func (c *admission) admit(id string) error {
	own := c.roster.own().cluster
	switch {
	case id == "" || own != "" && trust.SameCluster(id, own):
		return nil
	case own != "":
		return c.foreign(id)
	case !c.contact.joined():
		return refusal{reasonUnjoined, "came by gossip before this node joined a cluster"}
	default:
		return c.adopt(id)
	}
}

// admitAll decides on all nodes that the other side of a join knows. Both sides ask, so both refuse.
func (c *admission) admitAll(nodes []*memberlist.Node) error {
	own := c.roster.own().cluster
	theirs := ""
	for _, n := range nodes {
		if n.Name == c.name || n.State == memberlist.StateDead || n.State == memberlist.StateLeft {
			continue
		}
		e, err := readNode(n)
		if err != nil {
			return err
		}
		switch {
		case e.cluster == "":
		case own != "" && !trust.SameCluster(e.cluster, own):
			return c.foreign(e.cluster)
		case theirs != "" && !trust.SameCluster(e.cluster, theirs):
			return refusal{reasonForeign, fmt.Sprintf("it knows nodes of two clusters, %s and %s", theirs, e.cluster)}
		case theirs == "" || theirs == trust.SecretCluster: // nodes of earlier releases accept only their own id
			theirs = e.cluster
		}
	}
	if own == "" && theirs != "" {
		return c.adopt(theirs)
	}
	return nil
}

// adopt makes id this node's own unless it has another. It is written to disk in the background.
func (c *admission) adopt(id string) error {
	var got string
	c.roster.edit(func(r *record) {
		if r.cluster == "" {
			r.cluster = id
		}
		got = r.cluster
	})
	if !trust.SameCluster(got, id) {
		return c.foreign(id)
	}
	c.announcer.announce()
	c.changed.Send()
	c.again.Send() // whoever has the id may remember something
	return nil
}

// found makes an id for a cluster whose nodes all came with seeds and without one: the node with the lowest boot makes it.
func (c *admission) found() {
	own := c.roster.own()
	if !c.contact.joinedFor(foundAfter) || own.cluster != "" {
		return
	}
	for _, e := range c.roster.all() {
		if e.boot < own.boot {
			return
		}
	}
	if err := c.adopt(c.newID()); err == nil {
		c.contact.meet(true) // nobody can remember anything of a cluster that begins
		c.p.Log.Info("created a cluster id", "cluster", c.roster.own().cluster)
	}
}

// newID returns the cluster that this node's certificate is for, so that a node of the data dir where that was made can join. Without
// one it is 16 letters and digits, which are 80 random bits.
func (c *admission) newID() string {
	if c.p.Trust != nil {
		if id := c.p.Trust.Cluster(); id != "" && len(id) <= maxID {
			return id
		}
	}
	return strings.ToLower(rand.Text())[:16]
}
