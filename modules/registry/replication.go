package registry

import "time"

// Stamp orders the writes to one lease without using clocks. Stamps are compared by Count, which is the number of writes known to the
// writer, and then by the writer's name.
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
	// Owner is the user who owns the lease. Nodes of earlier releases leave it empty, and the lease then has no owner.
	Owner string `json:"owner,omitempty"`
	// APIKey is the id of the API key that last renewed the lease. It is empty if no key was used.
	APIKey string `json:"api_key,omitempty"`
	// Gone marks a tombstone. The fields below are then empty.
	Gone         bool         `json:"gone,omitempty"`
	Registration Registration `json:"registration,omitzero"`
	// Since is when the instance registered, by the clock of the node that accepted it. It is never used for ordering.
	Since time.Time `json:"since,omitzero"`
	// Health is the latest result of the health check. Checked is the version of that result: the node that records a new result
	// increments its count.
	Health  Health `json:"health,omitzero"`
	Checked Stamp  `json:"checked,omitzero"`
}

// Pulse replicates a heartbeat. It has only those fields of a Record that identify the lease and give its remaining time.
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
	// Drop names a lease to remove. A node sets it when it gets a DropRequest for a lease that it does not have.
	Drop *LeaseName `json:"drop,omitempty"`
	// For is the user on whose behalf the lease named in Drop is to be removed, or empty for an admin. Nodes of earlier releases do
	// not check owners, and leave it empty.
	For string `json:"for,omitempty"`
	// Release makes the receiver remove the expired leases that it has kept because most heartbeats stopped at once.
	Release bool `json:"release,omitempty"`
}

// LeaseName identifies a lease.
type LeaseName struct {
	Service string `json:"service"`
	ID      string `json:"id"`
}

// SyncReply is the reply to a SyncRequest. Wanted lists the heartbeats for which the receiver lacks the current lease, so that the
// sender sends those leases in full.
type SyncReply struct {
	Wanted []Pulse `json:"wanted,omitempty"`
	// Dropped is true if the receiver removed the lease named in Drop.
	Dropped bool `json:"dropped,omitempty"`
	// Anothers is true if the lease named in Drop exists but belongs to another user.
	Anothers bool `json:"anothers,omitempty"`
	// Released is how many expired leases the receiver removed because SyncRequest.Release was set.
	Released int `json:"released,omitempty"`
}

// FetchRequest requests a page of all records of another registry node. Records are sorted by service and id, and the page begins
// after the given ones.
type FetchRequest struct {
	AfterService string `json:"after_service,omitempty"`
	AfterID      string `json:"after_id,omitempty"`
}

// FetchReply is one page of records.
type FetchReply struct {
	Records []Record `json:"records"`
	More    bool     `json:"more,omitempty"`
	// Learning is true if the node started recently and may not have all leases yet.
	Learning bool `json:"learning,omitempty"`
	// Hears is for how many seconds the node has been receiving leases, or 0 if it has all of them. The node may lack leases with a
	// longer TTL.
	Hears int `json:"hears_seconds,omitempty"`
}
