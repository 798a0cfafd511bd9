package homecheck

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/transport/runtime/wake"
)

// checkSameDatabase returns an error if another node runs the same module with a different database. For example, one node may use
// SQLite and the other PostgreSQL, or they may use different PostgreSQL schemas.
//
// A database that a different program created is refused too, unless a peer already uses it.
func (c *StoreClaimer) checkSameDatabase(ctx context.Context, d *moduledb.DB) error {
	if d.Shared() {
		if err := c.Cluster.AwaitMembers(ctx); err != nil {
			return err
		}
	}
	// A database that a different program created is accepted only if a peer uses it. Retry for a while, because a node that has just
	// joined may not reach its peers yet.
	for deadline := time.Now().Add(otherProgramTimeout); ; {
		err := c.compareStoreWithPeers(ctx, d)
		if _, otherProgram := errors.AsType[*pg.OtherProgramError](err); !otherProgram || time.Now().After(deadline) {
			return err
		}
		if err := wake.Sleep(ctx, otherProgramTimeout/30); err != nil {
			return err
		}
	}
}

// otherProgramTimeout limits how long a node waits before it refuses a database that a different program created. Meanwhile it
// searches for a peer that uses the same database.
const otherProgramTimeout = 3 * time.Second

// compareStoreWithPeers checks that all peers that run a module use the same database for it as this node. It does not retry.
func (c *StoreClaimer) compareStoreWithPeers(ctx context.Context, d *moduledb.DB) error {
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
			continue // the peer may be leaving, so rely on the other peers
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

// dataMismatchError returns the error for a peer that uses a different database for a module than this node. The argument difference
// describes the peer's database, and follows the words "that node".
func dataMismatchError(d *moduledb.DB, peer cluster.Node, difference string) error {
	return &exit.Error{Code: exit.Corrupt, Text: fmt.Sprintf("node %s at %s has different data for module %s: that node %s", peer.Name, peer.Addr, d.Module(), difference),
		Next: "start all nodes that run " + d.Module() + " with the same --database and --database-prefix, or stop the other one first"}
}
