package registry

// ListRequest requests a page of services, sorted by name.
type ListRequest struct {
	// Healthy selects only instances that may receive requests, and Tag only instances with that tag. A service without a matching
	// instance is left out.
	Healthy bool   `json:"healthy,omitempty"`
	Tag     string `json:"tag,omitempty"`
	// Service limits the reply to one service.
	Service string `json:"service,omitempty"`
	// The page begins after the service named After, and has at most Limit services. A Limit of 0 means as many as fit into one reply.
	After string `json:"after,omitempty"`
	Limit int    `json:"limit,omitempty"`
	// Public is true if the request is made for a client without permission to read the registry. If the setting
	// registry.anonymous_read is false, such a request fails with PermissionDenied.
	Public bool `json:"public,omitempty"`
}

// ListReply holds a page of services. More is true if further pages follow.
type ListReply struct {
	Services []Listing `json:"services"`
	More     bool      `json:"more,omitempty"`
	// Learning is true if the node started recently and may not have all leases yet.
	Learning bool `json:"learning,omitempty"`
}

// GetRequest requests the instances of one service. Healthy and Tag filter them as in ListRequest.
type GetRequest struct {
	Name string `json:"name"`
	// Version is "latest", a version, or a constraint such as "^1.2". An empty Version matches any.
	Version string `json:"version,omitempty"`
	Healthy bool   `json:"healthy,omitempty"`
	Tag     string `json:"tag,omitempty"`
	// Public is true if the request is made for a client without permission to read the registry. Such a request succeeds only if the
	// setting registry.anonymous_read is true.
	Public bool `json:"public,omitempty"`
}

// NodesRequest requests the nodes of the cluster.
type NodesRequest struct {
	// Public is true if the request is made for a client without permission to read the registry. Such a request succeeds only if the
	// setting registry.anonymous_read is true.
	Public bool `json:"public,omitempty"`
}

// Node is a node of the cluster, as seen by the registry node that replies.
type Node struct {
	Name    string   `json:"name"`
	Boot    string   `json:"boot"`
	Version string   `json:"version"`
	Address string   `json:"address,omitempty"`
	State   string   `json:"state"`
	Modules []string `json:"modules"`
}

// NodesReply lists the nodes of the cluster.
type NodesReply struct {
	Nodes []Node `json:"nodes"`
}

// GraphRequest requests the graph of dependencies between services.
type GraphRequest struct {
	// Public is true if the request is made for a client without permission to read the registry. Such a request succeeds only if the
	// setting registry.anonymous_read is true.
	Public bool `json:"public,omitempty"`
}

// Vertex is a service in the dependency graph. A service without instances is included if another service depends on it.
type Vertex struct {
	Name string `json:"name"`
	Kind string `json:"kind,omitempty"`
	// Instances counts all instances of the service, and Healthy those that may receive requests.
	Instances int `json:"instances"`
	Healthy   int `json:"healthy"`
	// DependsOn lists the services that this service calls, and NeededBy the services that call it.
	DependsOn []string `json:"depends_on"`
	NeededBy  []string `json:"needed_by"`
}

// GraphReply holds the whole dependency graph.
type GraphReply struct {
	Services []Vertex `json:"services"`
}
