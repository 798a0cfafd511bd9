package cluster

import (
	"errors"
	"fmt"
)

// ErrOnlySelf means that a join reached no node other than this one.
var ErrOnlySelf = errors.New("the seeds lead to this node only")

// ErrStopped is returned by operations on a Cluster that is not running.
var ErrStopped = errors.New("not in the cluster: not started, or stopped")

// BindError means that the gossip port could not be opened.
type BindError struct {
	// Addr is the requested address.
	Addr string
	// Taken is true if the address is already in use.
	Taken bool
	Err   error
}

func (e *BindError) Error() string { return fmt.Sprintf("open gossip port %s: %v", e.Addr, e.Err) }

func (e *BindError) Unwrap() error { return e.Err }

// DuplicateNodeError means that an older process with this node's name is still alive. This node must exit.
type DuplicateNodeError struct {
	Node, Boot string
	// Addr is the host:port at which the older process accepts calls.
	Addr string
}

func (e *DuplicateNodeError) Error() string {
	return fmt.Sprintf("a node named %q already runs at %s: give this one another name", e.Node, e.Addr)
}

// SupersededError means that a newer process has taken over this node's name, most likely while this process was suspended or cut off.
// This node must exit.
type SupersededError struct {
	Node, Boot string
	// Addr is the host:port at which the newer process accepts calls.
	Addr string
}

func (e *SupersededError) Error() string {
	return fmt.Sprintf("node %q was taken over by a newer process at %s", e.Node, e.Addr)
}

// TakenError means that another live node serves the module from its own disk, so this node must not serve it.
type TakenError struct {
	Module string
	// Winner describes the other node, which serves the module, and its database.
	Winner Home
	// Lost describes this node and its database as of the time when it served the module. It is zero if this node never served the
	// module.
	Lost Home
}

func (e *TakenError) Error() string {
	return fmt.Sprintf("module %s already runs on node %s at %s, and its data can be on one node only", e.Module, e.Winner.Node, e.Winner.Addr)
}

// OtherStoreError means that this node's database for a module is not the database that the cluster last used.
type OtherStoreError struct {
	Module string
	// Known describes the database that the cluster last used for the module, and the node that had it.
	Known Home
	// StoreID is the id of this node's database for the module.
	StoreID string
}

func (e *OtherStoreError) Error() string {
	return fmt.Sprintf("this data dir does not have the data of module %s: the cluster last used store %s on node %s at %s, and here is store %s",
		e.Module, e.Known.StoreID, e.Known.Node, e.Known.Addr, e.StoreID)
}

// OldStoreError means that this node's database for a module is outdated: the cluster has since written to another copy of it. This
// node has either an earlier copy, or the original of a copy that was then used elsewhere.
type OldStoreError struct {
	Module string
	// Known describes the up-to-date copy of the module's database, and the node that last had it.
	Known Home
	// StoreID is the id of the module's database, which is the same in both copies.
	StoreID string
}

func (e *OldStoreError) Error() string {
	return fmt.Sprintf("this data dir has an old copy of the data of module %s: store %s was last used on node %s at %s, and what was written there is missing here",
		e.Module, e.StoreID, e.Known.Node, e.Known.Addr)
}

// ClusterIDConflictError means that this node joined one cluster, while another node saved the id of a different cluster in the shared
// data folder.
type ClusterIDConflictError struct {
	Joined, Kept string
}

func (e *ClusterIDConflictError) Error() string {
	return fmt.Sprintf("this node joined cluster %s, but its data folder belongs to cluster %s", e.Joined, e.Kept)
}
