package registry

import (
	"context"
	"time"
)

// Instance is one running copy of a service.
type Instance struct {
	// ID is unique within the service. For a module it consists of the node's name and an id of the node's process ("<node>~<boot>"),
	// so it changes when the node restarts.
	ID string `json:"id"`
	// Kind is KindModule or KindLease.
	Kind string `json:"kind"`
	// Node is the node on which a module runs. It is empty for an instance of an external service.
	Node    string `json:"node"`
	Version string `json:"version"`
	// Address is the host:port at which the instance accepts requests. For a module it is the address at which its node accepts calls.
	Address string `json:"address,omitempty"`
	// State is "starting", "ready", "failing" (its own health check fails), "draining" (still serving, but about to stop) or
	// "stopping" for a module. A lease is "ready" or "overdue". An overdue lease has expired, but is kept because most heartbeats
	// stopped at once.
	State  string `json:"state"`
	Health Health `json:"health"`
	// Dependencies lists the services that the instance calls.
	Dependencies []string          `json:"dependencies"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	Tags         []string          `json:"tags,omitempty"`
	// TTL is the TTL of a lease in seconds. It is 0 for a module.
	TTL int `json:"ttl_seconds,omitempty"`
	// Since is when the instance of an external service registered. For a module of the replying node, it is when the module entered
	// its state. For a module of another node, it is when that node's process started.
	Since time.Time `json:"since"`
}

// The values of Instance.Kind.
const (
	KindModule = "module"
	KindLease  = "lease"
)

// Health is the result of an instance's health checks. A lease shows only that an instance is alive, while a check shows that it
// works.
type Health struct {
	// Status is Passing, Failing or Unknown.
	Status string `json:"status"`
	// Reason explains a status of Failing or Unknown.
	Reason string `json:"reason,omitempty"`
	// Since is when the status changed, by the clock of the node that ran the check.
	Since time.Time `json:"since"`
}

// The values of Health.Status.
const (
	Passing = "passing"
	Failing = "failing"
	// Unknown means that the instance has not been checked yet, or cannot be checked. It is treated like Passing.
	Unknown = "unknown"
)

// Healthy reports whether the instance may receive requests.
func (i *Instance) Healthy() bool {
	return i.Health.Status != Failing && i.State != "starting" && i.State != "stopping"
}

// Listing is a service and its instances, sorted by id.
type Listing struct {
	Name      string     `json:"name"`
	Instances []Instance `json:"instances"`
}

// Service is the interface of the registry module. Any registry node can serve every method from its own copy of the data.
type Service interface {
	// List returns services, sorted by name.
	List(ctx context.Context, r ListRequest) (ListReply, error)

	// Get returns one service. It fails with NotFound "service_not_found" if the service has no instance, NotFound "no_such_version"
	// if no instance has a requested version, NotFound "no_such_instance" if the filters Healthy and Tag leave no instance, and
	// Invalid "bad_version" if the version cannot be parsed.
	Get(ctx context.Context, r GetRequest) (Listing, error)

	// Nodes returns the nodes of the cluster, sorted by name.
	Nodes(ctx context.Context, r NodesRequest) (NodesReply, error)

	// Graph returns the dependencies between services, sorted by name.
	Graph(ctx context.Context, r GraphRequest) (GraphReply, error)

	// Put creates or renews the lease of an instance of an external service. Repeating Put is enough to keep a lease: Beat is
	// optional. The errors are:
	//   - PermissionDenied "out_of_scope" for an API key without the scope registry:NAME, and for a user who is not an admin
	//   - PermissionDenied "anothers_instance" if another owner has registered the instance (Beat and Drop return this too)
	//   - Conflict "is_a_module" if the name belongs to a module
	//   - Unavailable "too_many_leases"
	Put(ctx context.Context, r PutRequest) (Lease, error)

	// Beat renews a lease. After NotFound "unknown_lease", the caller must register again with Put.
	Beat(ctx context.Context, r BeatRequest) (Lease, error)

	// Drop removes a lease. Dropping a lease that does not exist is not an error.
	Drop(ctx context.Context, r DropRequest) (Dropped, error)

	// Changes returns the instances that were added, changed or removed, from whichever registry node replies. If there are no
	// changes, it waits for as long as the request allows.
	Changes(ctx context.Context, r ChangesRequest) (ChangesReply, error)

	// ChangesAt is like Changes, but calls the named registry node. Use it after the first reply from Changes, because a position in
	// the change log is valid only on the node that returned it.
	ChangesAt(ctx context.Context, node string, r ChangesRequest) (ChangesReply, error)
}
