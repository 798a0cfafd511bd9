package registry

import "context"

// Admin is the registry of one node, as the admin API of that node uses it. Other modules cannot call it.
type Admin interface {
	State() State
	// Release removes the overdue leases that the guards keep, on all registry nodes.
	Release(context.Context) Released
}

// State is the status of one registry node.
type State struct {
	Leases  int `json:"leases"`
	Overdue int `json:"overdue"`
	// Guard is true while the guard keeps overdue leases. Since is when that began.
	Guard    bool        `json:"guard_holds"`
	Since    string      `json:"guard_since,omitempty"`
	Seq      uint64      `json:"seq"`
	Learning bool        `json:"learning"`
	Peers    []PeerState `json:"peers"`
}

// PeerState is the status of replication to another registry node.
type PeerState struct {
	Node string `json:"node"`
	// Behind is true while the peer waits for this node's whole table, because the peer is new or has missed changes.
	Behind bool `json:"behind"`
}

// Released is the result of a release: how many leases were removed on each registry node (Ended), and which nodes could not be
// reached, with the error (Unasked).
type Released struct {
	Ended   map[string]int    `json:"ended"`
	Unasked map[string]string `json:"unasked,omitempty"`
}
