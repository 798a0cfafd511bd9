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

// agreeOnServer refuses a module's data when other nodes have other data of that module: in a file where this node has a server, on a
// server where it has a file, or in another database. It refuses another program's data unless a node of the cluster has that too.
func (c *Claims) agreeOnServer(ctx context.Context, d *storage.DB) error {
	if d.Shared() {
		if err := c.Cluster.AwaitMembers(ctx); err != nil {
			return err
		}
	}
	// A node that has just joined may not reach the others yet, so it asks for a while before it takes itself for a stranger.
	for over := time.Now().Add(strangerAfter); ; {
		err := c.compareStores(ctx, d)
		if _, stranger := errors.AsType[*storage.OtherProgramError](err); !stranger || time.Now().After(over) {
			return err
		}
		if err := wake.Sleep(ctx, strangerAfter/30); err != nil {
			return err
		}
	}
}

const strangerAfter = 3 * time.Second

// compareStores asks the other nodes once what they have of a module.
func (c *Claims) compareStores(ctx context.Context, d *storage.DB) error {
	shared := false
	for _, at := range c.Cluster.View().Nodes {
		m, has := at.Module(d.Module())
		if !has || at.Name == c.Node || m.State == cluster.Starting {
			continue
		}
		switch {
		case d.Shared() && !m.Shared:
			return otherData(d, at, "keeps it in a file")
		case !d.Shared() && m.Shared:
			return otherData(d, at, "keeps it on a database server")
		case !d.Shared():
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, admin.PeerTimeout)
		status, err := c.Fellows.Status(ctx, at.Name, admin.StatusRequest{})
		cancel()
		if err != nil {
			continue // it is going, or others will tell
		}
		for _, theirs := range status.Modules {
			if theirs.Name != d.Module() || theirs.Store == nil || theirs.Store.ID == "" {
				continue
			}
			if theirs.Store.ID != d.StoreID() {
				return otherData(d, at, "has store "+theirs.Store.ID+" in another database")
			}
			shared = true
		}
	}
	return d.Admit(ctx, shared)
}

// otherData is the error of two nodes with different data of one module.
func otherData(d *storage.DB, at cluster.Node, how string) error {
	return &exit.Error{Code: exit.Corrupt, Text: fmt.Sprintf("node %s at %s has other data of module %s: it %s", at.Name, at.Addr, d.Module(), how),
		Next: "start all nodes that run " + d.Module() + " with the same --database and --database-prefix, or stop the other one first"}
}
