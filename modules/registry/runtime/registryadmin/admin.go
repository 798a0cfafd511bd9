// Package registryadmin is what a node's admin API sees of the registry. Commands import it without linking the registry.
package registryadmin

import "context"

// Admin is the interface through which a node's admin API inspects and controls the registry on that node. Other modules cannot call
// it.
type Admin interface {
	State() State
	// Release removes, on all registry nodes, the expired leases that were kept because most heartbeats stopped at once.
	Release(context.Context) Released
}

// State is the status of one registry node.
type State struct {
	Leases  int `json:"leases"`
	Overdue int `json:"overdue"`
	// Guard is true while the registry has suspended the expiry of leases. It does so when most heartbeats stop at once, which
	// suggests a network fault. Since is when the suspension began.
	Guard    bool        `json:"guard_holds"`
	Since    string      `json:"guard_since,omitempty"`
	Seq      uint64      `json:"seq"`
	Learning bool        `json:"learning"`
	Peers    []PeerState `json:"peers"`
}

// PeerState is the status of replication to another registry node.
type PeerState struct {
	Node string `json:"node"`
	// Behind is true while this node still has to send all its leases to the peer, because the peer is new or has missed changes.
	Behind bool `json:"behind"`
}

// Released is the result of [Admin.Release], which removes expired leases that were kept during a suspected outage. Ended is how many
// leases each registry node removed. Unasked has the error for each node that could not be reached.
type Released struct {
	Ended   map[string]int    `json:"ended"`
	Unasked map[string]string `json:"unasked,omitempty"`
}
