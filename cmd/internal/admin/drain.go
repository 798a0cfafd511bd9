package admin

import (
	"time"
)

// DrainRequest makes a node drain, so that other nodes take over its work.
type DrainRequest struct {
	// Exit also shuts the node down, as SIGTERM would. DryRun changes nothing, and only reports what the drain would affect.
	Exit   bool `json:"exit,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// DrainReply describes the work that a draining node still has, and which other nodes can take it over.
type DrainReply struct {
	Node string `json:"node"`
	Boot string `json:"boot"`
	// Since is when the drain began. It is zero if the node is not draining.
	Since   time.Time              `json:"since,omitzero"`
	Modules []DrainingModuleStatus `json:"modules"`
	// Requests counts the client requests in flight, and Calls the calls in flight from other nodes.
	Requests int `json:"requests"`
	Calls    int `json:"calls"`
	// Backlog lists the events that the node has not delivered yet.
	Backlog []BacklogStatus `json:"waiting"`
}

// DrainingModuleStatus names a module of a draining node, and the other nodes that can serve that module.
type DrainingModuleStatus struct {
	Module     string   `json:"module"`
	OtherNodes []string `json:"others"`
	// NeededBy lists the modules and services that call this module. It is set only if OtherNodes is empty.
	NeededBy []string `json:"needed_by,omitempty"`
}

// UndrainRequest makes a draining node return to normal service.
type UndrainRequest struct{}

// UndrainReply is the reply to an [UndrainRequest].
type UndrainReply struct {
	Node        string `json:"node"`
	WasDraining bool   `json:"was"`
}

// DrainNodeRequest is the body of POST /drain and POST /undrain. An empty Node means the node that receives the request.
type DrainNodeRequest struct {
	Node string `json:"node,omitempty"`
	DrainRequest
}
