package registry

// ChangesRequest requests the changes that followed an earlier reply. The zero value requests a snapshot of all instances.
type ChangesRequest struct {
	// Boot and Seq are the caller's position in a registry node's change log. Copy both from the previous reply.
	Boot string `json:"boot,omitempty"`
	Seq  uint64 `json:"seq,omitempty"`
	// Wait is for how many milliseconds the registry may delay its reply while there is no change. It is capped at MaxWait.
	Wait int `json:"wait_ms,omitempty"`
	// Recall has leases from the caller's cache, for a registry node that restarted and lost them. A node accepts them only shortly
	// after its start, while it may still lack leases.
	Recall *Recall `json:"recall,omitempty"`
}

// Recall holds the leases that a client sends back from its cache after the registry has restarted and lost them. The registry lists
// each lease until the instance registers again or the lease expires. The leases carry no version, owner or health check.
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
	// Recalled has the remaining time of each lease in this reply that the registry restored from a client's cache after a restart.
	// Clients remember these times, so that another restart of the registry does not extend the leases.
	Recalled []Pulse `json:"recalled,omitempty"`
	// Learning is true if the node started recently and may not have all leases yet. An instance that is missing from its replies may
	// still exist.
	Learning bool `json:"learning,omitempty"`
	// Hears says how complete the list of a recently started registry node is. The node has all leases that were renewed in the last
	// Hears seconds, and may lack leases with a longer TTL. 0 means that it has all leases.
	Hears int `json:"hears_seconds,omitempty"`
	// More is true if there are further changes, which the caller should request at once.
	More bool `json:"more,omitempty"`
}
