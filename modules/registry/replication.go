package registry

import "time"

// Stamp orders what was written of one key: by how often it was written, as far as the writer knew, then by the writer's
// name. No clock is asked.
type Stamp struct {
	Count uint64 `json:"n"`
	Node  string `json:"by"`
}

// Record is a lease on its way from one registry node to another.
type Record struct {
	Service string `json:"service"`
	ID      string `json:"id"`
	Stamp   Stamp  `json:"stamp"`
	// Left is how long it is still good, from when it was sent. A goodbye is kept for so long.
	Left time.Duration `json:"left"`
	// Owner is the user whose lease it is. Nodes of earlier releases leave it out: it is nobody's then.
	Owner string `json:"owner,omitempty"`
	// APIKey is the id of the owner's key by which it was renewed last, "" for none.
	APIKey string `json:"api_key,omitempty"`
	// Gone is a goodbye, without the rest.
	Gone         bool         `json:"gone,omitempty"`
	Registration Registration `json:"registration,omitzero"`
	// Since is when it was registered, by the clock of the node that took it; nobody compares it.
	Since time.Time `json:"since,omitzero"`
	// Health is what was found last, Checked orders it: whoever checks writes the next count.
	Health  Health `json:"health,omitzero"`
	Checked Stamp  `json:"checked,omitzero"`
}

// Pulse is the part of a record that changes with every heartbeat.
type Pulse struct {
	Service string        `json:"service"`
	ID      string        `json:"id"`
	Stamp   Stamp         `json:"stamp"`
	Left    time.Duration `json:"left"`
}

// SyncRequest tells another registry node what has changed here.
type SyncRequest struct {
	Records []Record `json:"records,omitempty"`
	Pulses  []Pulse  `json:"pulses,omitempty"`
	// Drop names a lease that somebody has said goodbye to, on a node that did not know of it.
	Drop *LeaseName `json:"drop,omitempty"`
	// For is the user who has said it, "" for an admin. Nodes of earlier releases do not ask whose a lease is, and leave it out.
	For string `json:"for,omitempty"`
	// Release has the leases end that the other's guard keeps.
	Release bool `json:"release,omitempty"`
}

// LeaseName is a lease's name.
type LeaseName struct {
	Service string `json:"service"`
	ID      string `json:"id"`
}

// SyncReply names those of the pulses whose records the other one does not have, and wants.
type SyncReply struct {
	Wanted []Pulse `json:"wanted,omitempty"`
	// Dropped says that there was a lease to say goodbye to.
	Dropped bool `json:"dropped,omitempty"`
	// Anothers says that there is one, and that it is another user's.
	Anothers bool `json:"anothers,omitempty"`
	// Released is how many leases have ended because somebody knows that they are dead.
	Released int `json:"released,omitempty"`
}

// FetchRequest asks another registry node for all that it has, in the order of service and id beyond the ones given.
type FetchRequest struct {
	AfterService string `json:"after_service,omitempty"`
	AfterID      string `json:"after_id,omitempty"`
}

// FetchReply is a part of it.
type FetchReply struct {
	Records []Record `json:"records"`
	More    bool     `json:"more,omitempty"`
	// Learning says that this is what it knows, and that there may be more.
	Learning bool `json:"learning,omitempty"`
	// Hears is as in ChangesReply.
	Hears int `json:"hears_seconds,omitempty"`
}
