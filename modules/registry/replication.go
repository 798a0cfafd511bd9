package registry

import "time"

// Stamp is the version of a lease, which orders the writes to the lease without using clocks. Each write increments Count. Ties are
// broken by the name of the writing node.
type Stamp struct {
	Count uint64 `json:"n"`
	Node  string `json:"by"`
}

// Record is a lease, or the tombstone of a removed lease, as one registry node sends it to another.
type Record struct {
	Service string `json:"service"`
	ID      string `json:"id"`
	Stamp   Stamp  `json:"stamp"`
	// Left is the lease's remaining time at the moment of sending. For a tombstone it is how long to keep the tombstone.
	Left time.Duration `json:"left"`
	// Owner is the user who owns the lease. It is empty if the lease was restored from a client's cache.
	Owner string `json:"owner,omitempty"`
	// APIKey is the id of the API key that last renewed the lease. It is empty if no key was used.
	APIKey string `json:"api_key,omitempty"`
	// Gone marks a tombstone. The fields below are then empty.
	Gone         bool         `json:"gone,omitempty"`
	Registration Registration `json:"registration,omitzero"`
	// Since is when the instance registered, by the clock of the node that accepted it. It is never used for ordering.
	Since time.Time `json:"since,omitzero"`
	// Health is the latest result of the health check. Checked is the version of that result, and grows with each new result.
	Health  Health `json:"health,omitzero"`
	Checked Stamp  `json:"checked,omitzero"`
}

// Pulse passes an instance's heartbeat on to another registry node. It carries only the lease's identity, version and remaining time.
type Pulse struct {
	Service string        `json:"service"`
	ID      string        `json:"id"`
	Stamp   Stamp         `json:"stamp"`
	Left    time.Duration `json:"left"`
}

// SyncRequest sends local changes to another registry node.
type SyncRequest struct {
	Records []Record `json:"records,omitempty"`
	Pulses  []Pulse  `json:"pulses,omitempty"`
	// Drop names a lease that the receiver should remove. The sender sets it when a client wants to remove a lease that the sender
	// does not have.
	Drop *LeaseName `json:"drop,omitempty"`
	// For is the user who wants the lease removed, or empty for an admin. The receiver checks that this user owns the lease.
	For string `json:"for,omitempty"`
	// Release makes the receiver remove the expired leases that it has kept because most heartbeats stopped at once.
	Release bool `json:"release,omitempty"`
}

// LeaseName identifies a lease.
type LeaseName struct {
	Service string `json:"service"`
	ID      string `json:"id"`
}

// SyncReply is a registry node's reply to replicated changes. Wanted lists the leases for which the node got a heartbeat but lacks the
// current data. The other node then sends those leases in full.
type SyncReply struct {
	Wanted []Pulse `json:"wanted,omitempty"`
	// Dropped is true if the receiver removed the lease named in Drop.
	Dropped bool `json:"dropped,omitempty"`
	// Anothers is true if the lease was not removed because it belongs to another user.
	Anothers bool `json:"anothers,omitempty"`
	// Released is how many expired leases the receiver removed because SyncRequest.Release was set.
	Released int `json:"released,omitempty"`
}

// FetchRequest requests a page of another registry node's leases and tombstones. They are sorted by service and id, and the page
// begins after the given service and id.
type FetchRequest struct {
	AfterService string `json:"after_service,omitempty"`
	AfterID      string `json:"after_id,omitempty"`
}

// FetchReply is one page of a registry node's leases and tombstones.
type FetchReply struct {
	Records []Record `json:"records"`
	More    bool     `json:"more,omitempty"`
	// Learning is true if the node started recently and may not have all leases yet.
	Learning bool `json:"learning,omitempty"`
	// Hears says how complete the list of a recently started registry node is. The node has all leases that were renewed in the last
	// Hears seconds, and may lack leases with a longer TTL. 0 means that it has all leases.
	Hears int `json:"hears_seconds,omitempty"`
}
