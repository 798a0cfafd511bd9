package homecheck

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
	"holon/transport/wake"
)

// checkSameDatabase refuses a module's data when other nodes have other data of that module: in a file where this node has a server, on a
// server where it has a file, or in another database. It refuses another program's data unless a node of the cluster has that too.
func (c *Claims) checkSameDatabase(ctx context.Context, d *storage.DB) error {
	if d.Shared() {
		if err := c.Cluster.AwaitMembers(ctx); err != nil {
			return err
		}
	}
	// A node that has just joined may not reach the others yet, so it asks for a while before it takes itself for a stranger.
	for deadline := time.Now().Add(otherProgramTimeout); ; {
		err := c.compareStores(ctx, d)
		if _, otherProgram := errors.AsType[*storage.OtherProgramError](err); !otherProgram || time.Now().After(deadline) {
			return err
		}
		if err := wake.Sleep(ctx, otherProgramTimeout/30); err != nil {
			return err
		}
	}
}

const otherProgramTimeout = 3 * time.Second

// compareStores asks the other nodes once what they have of a module.
func (c *Claims) compareStores(ctx context.Context, d *storage.DB) error {
	peerHasSameStore := false
	for _, peer := range c.Cluster.View().Nodes {
		m, has := peer.Module(d.Module())
		if !has || peer.Name == c.Node || m.State == cluster.Starting {
			continue
		}
		switch {
		case d.Shared() && !m.Shared:
			return dataMismatchError(d, peer, "keeps it in SQLite, and this node in PostgreSQL")
		case !d.Shared() && m.Shared:
			return dataMismatchError(d, peer, "keeps it in PostgreSQL, and this node in SQLite")
		case !d.Shared():
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, admin.PeerTimeout)
		status, err := c.Peers.Status(ctx, peer.Name, admin.StatusRequest{})
		cancel()
		if err != nil {
			continue // it is going, or others will tell
		}
		for _, theirs := range status.Modules {
			if theirs.Name != d.Module() || theirs.Store == nil || theirs.Store.ID == "" {
				continue
			}
			if theirs.Store.ID != d.StoreID() {
				return dataMismatchError(d, peer, "has store "+theirs.Store.ID+" in another database")
			}
			peerHasSameStore = true
		}
	}
	return d.Admit(ctx, peerHasSameStore)
}

// dataMismatchError is the error of two nodes with different data of one module.
func dataMismatchError(d *storage.DB, peer cluster.Node, how string) error {
	return &exit.Error{Code: exit.Corrupt, Text: fmt.Sprintf("node %s at %s has different data for module %s: that node %s", peer.Name, peer.Addr, d.Module(), how),
		Next: "start all nodes that run " + d.Module() + " with the same --database and --database-prefix, or stop the other one first"}
}
