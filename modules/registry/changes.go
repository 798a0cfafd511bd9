package registry

// ChangesRequest requests the changes that followed an earlier reply. The zero value requests a snapshot of all instances.
type ChangesRequest struct {
	// Boot and Seq are copied from the previous reply. Together they are the caller's position in the registry node's changes.
	Boot string `json:"boot,omitempty"`
	Seq  uint64 `json:"seq,omitempty"`
	// Wait is for how many milliseconds the registry may delay its reply while there is no change. It is capped at MaxWait.
	Wait int `json:"wait_ms,omitempty"`
	// Recall has leases from the caller's cache, for a registry node that restarted and lost them. A node accepts them only shortly
	// after its start, while it may still lack leases.
	Recall *Recall `json:"recall,omitempty"`
}

// Recall holds leases that a client has cached from before the registry restarted. The registry lists each lease until the instance
// registers again or the lease expires. The records have no version stamp, owner or health check.
type Recall struct {
	Records []Record `json:"records"`
}

// MaxWait is the longest time for which the registry delays a ChangesReply, in milliseconds.
const MaxWait = 20_000

// Change is the current state of one instance that was added, changed or removed.
type Change struct {
	Service string `json:"service"`
	ID      string `json:"id"`
	// Instance is nil if the instance was removed.
	Instance *Instance `json:"instance,omitempty"`
}

// ChangesReply holds changes, with the most recent one last. Each instance occurs at most once.
type ChangesReply struct {
	// Node is the registry node that replied. Send the next request to the same node, because Seq is valid only there.
	Node string `json:"node"`
	Boot string `json:"boot"`
	Seq  uint64 `json:"seq"`
	// Snapshot is true if the caller must discard its copy. This reply, and the replies that follow while More is true, list all
	// instances.
	Snapshot bool     `json:"snapshot,omitempty"`
	Changes  []Change `json:"changes,omitempty"`
	// Recalled has the remaining time of each lease in Changes that the registry restored from a client's cache. Clients keep that
	// time, so that another restart of the registry does not extend the lease.
	Recalled []Pulse `json:"recalled,omitempty"`
	// Learning is true if the node started recently and may not have all leases yet. An instance that is missing from its replies may
	// still exist.
	Learning bool `json:"learning,omitempty"`
	// Hears is for how many seconds the node has been receiving leases, or 0 if it has all of them. A lease with a longer TTL may
	// exist even though the node does not list it.
	Hears int `json:"hears_seconds,omitempty"`
	// More is true if there are further changes, which the caller should request at once.
	More bool `json:"more,omitempty"`
}
