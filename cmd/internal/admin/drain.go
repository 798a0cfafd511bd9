package admin

import (
	"time"
)

// DrainRequest asks a node to make room for others.
type DrainRequest struct {
	// Exit has it stop as a signal does; DryRun only has it tell what would come of it.
	Exit   bool `json:"exit,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// DrainReply is what becomes, or would become, of a node that drains.
type DrainReply struct {
	Node string `json:"node"`
	Boot string `json:"boot"`
	// Since is when it began to drain, zero where it does not.
	Since   time.Time     `json:"since,omitzero"`
	Modules []DrainModule `json:"modules"`
	// Requests and Calls are those in flight, of clients and of other nodes.
	Requests int `json:"requests"`
	Calls    int `json:"calls"`
	// Backlog is what the node has yet to hand over.
	Backlog []BacklogStatus `json:"waiting"`
}

// DrainModule is a module of the node, and the other nodes where it is ready.
type DrainModule struct {
	Module     string   `json:"module"`
	OtherNodes []string `json:"others"`
	// NeededBy are the modules and services that call it, where nobody else could answer them.
	NeededBy []string `json:"needed_by,omitempty"`
}

// UndrainRequest asks a node to work as before.
type UndrainRequest struct{}

// UndrainReply is the answer to it.
type UndrainReply struct {
	Node string `json:"node"`
	// WasDraining reports whether the node was draining.
	WasDraining bool `json:"was"`
}

// DrainNodeRequest is what the verbs drain and undrain send: to this node, or to another that this one knows.
type DrainNodeRequest struct {
	Node string `json:"node,omitempty"`
	DrainRequest
}
