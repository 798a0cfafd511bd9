package gateway

import "time"

// RouteState is a route as `routes ls` shows it.
type RouteState struct {
	Name    string   `json:"name"`
	Hosts   []string `json:"hosts,omitempty"`
	Methods []string `json:"methods,omitempty"`
	Path    string   `json:"path"`
	// Module is whose public routes serve it, where it goes to a module; Service is who leases, where that is a service, or a
	// module that is a handler, which Handler says.
	Module  string `json:"module,omitempty"`
	Service string `json:"service,omitempty"`
	Handler bool   `json:"handler,omitempty"`
	// GRPC says that the route takes gRPC calls, and nothing else.
	GRPC bool `json:"grpc,omitempty"`
	// Own says that the route is that of a handler's prefix, and of no configuration.
	Own  bool   `json:"own,omitempty"`
	Auth string `json:"auth"`
	// Scope is what an API key needs for it.
	Scope string `json:"scope,omitempty"`
	// RateLimit and Priority are as the route has them, Roles and Scopes what is needed beside Auth.
	RateLimit string   `json:"rate_limit,omitempty"`
	Priority  string   `json:"priority"`
	Roles     []string `json:"roles,omitempty"`
	Scopes    []string `json:"scopes,omitempty"`
	// Retried and Ejected count since the upstreams are what they are, Limited and Shed since the gateway started.
	Retried   uint64     `json:"retried"`
	Ejected   uint64     `json:"ejected"`
	Limited   uint64     `json:"limited"`
	Shed      uint64     `json:"shed"`
	Instances []Instance `json:"instances,omitempty"`
	// Why says why there is no instance.
	Why string `json:"why,omitempty"`
}

// Instance is one instance of a service, as a gateway sees it.
type Instance struct {
	Address  string `json:"address"`
	Version  string `json:"version,omitempty"`
	Weight   int    `json:"weight"`
	InFlight int    `json:"in_flight"`
	Failures int    `json:"failures_in_a_row"`
	// Here is this process, which is asked directly.
	Here bool `json:"here,omitempty"`
	// Last says that it fails its checks or drains, and is asked when no other is left.
	Last bool `json:"last,omitempty"`
	// Away says that no connection to it can be made. It is tried beside the requests, and asked when no other is left.
	Away bool `json:"away,omitempty"`
	// Pulled says that a guard has taken the traffic from its version. It is asked when no other version can be reached.
	Pulled  bool      `json:"pulled,omitempty"`
	Breaker Breaker   `json:"breaker"`
	Until   time.Time `json:"open_until,omitzero"`
}

// Breaker is the state of an instance's circuit breaker.
type Breaker string

// The states of a breaker.
const (
	// Closed: requests go through.
	Closed Breaker = "closed"
	// Open: it has failed too often, and none go through.
	Open Breaker = "open"
	// HalfOpen: its time is over, and one request at a time tries whether it works.
	HalfOpen Breaker = "half-open"
)

// Crowd is the load on one module or service, and its concurrency limit.
type Crowd struct {
	Target string `json:"target"`
	// Limit is how many requests it may have at once, by what it bears; 0 is any number.
	Limit    int `json:"limit"`
	InFlight int `json:"in_flight"`
	Queued   int `json:"queued"`
	// Shed is how many requests were not let in.
	Shed uint64 `json:"shed"`
}

// IssuerState is the status of an external token issuer.
type IssuerState struct {
	Name string `json:"name"`
	// Keys is how many keys are good now, and Skipped how many of the last answer were of no use.
	Keys    int `json:"keys"`
	Skipped int `json:"keys_of_no_use,omitempty"`
	// Asked is when the answer in use was asked for, zero without one.
	Asked time.Time `json:"asked,omitzero"`
}

// Certificate is the status of a certificate of the public port.
type Certificate struct {
	Hosts []string `json:"hosts"`
	// File is where it is from, empty for one that comes from an issuer.
	File string `json:"file,omitempty"`
	// Until is when it ends, zero before there is one.
	Until time.Time `json:"until,omitzero"`
	// Fault is why a new one could not be ordered; the next order is made at NextOrder.
	Fault     string    `json:"fault,omitempty"`
	NextOrder time.Time `json:"next_order,omitzero"`
}
