// Package gatewaystatus has the types in which a gateway reports its state to operators. Commands import it without linking the gateway.
package gatewaystatus

import (
	"cmp"
	"strings"
	"time"

	"holon/transport/runtime/http/routestats"
)

// Status is the state of a gateway, as operators see it.
type Status struct {
	// Traffic has the request statistics by route and method.
	Traffic []routestats.Traffic `json:"traffic"`
	// Routes lists the proxied routes, with the state of their instances.
	Routes  []RouteState  `json:"routes"`
	Crowds  []Crowd       `json:"crowds"`
	Issuers []IssuerState `json:"issuers"`
	// Certificates lists the certificates of the public port.
	Certificates []Certificate `json:"certificates,omitempty"`
}

// RouteState is the status of a route, as `routes ls` shows it.
type RouteState struct {
	Name    string   `json:"name"`
	Hosts   []string `json:"hosts,omitempty"`
	Methods []string `json:"methods,omitempty"`
	Path    string   `json:"path"`
	// Module and Service name the route's destination. Module is set for HTTP routes that a module declares in code. Service is set
	// for a service in the registry, or for a module that is an http.Handler. Handler is true for such a module.
	Module  string `json:"module,omitempty"`
	Service string `json:"service,omitempty"`
	Handler bool   `json:"handler,omitempty"`
	// GRPC is true if the route accepts only gRPC calls.
	GRPC bool `json:"grpc,omitempty"`
	// Own is true if the route is not in the configuration. The gateway generates such a route for each module that is an
	// http.Handler.
	Own  bool   `json:"own,omitempty"`
	Auth string `json:"auth"`
	// Scope is the scope that an API key needs for the route.
	Scope string `json:"scope,omitempty"`
	// RateLimit names the rate limits that apply to the route. Priority is the route's configured priority under overload. Roles and
	// Scopes are the permissions that the route requires.
	RateLimit string   `json:"rate_limit,omitempty"`
	Priority  string   `json:"priority"`
	Roles     []string `json:"roles,omitempty"`
	Scopes    []string `json:"scopes,omitempty"`
	// Tenant is nil unless the route leads to a handler module with a rule for tenants.
	Tenant *TenantRule `json:"tenant,omitempty"`
	// These fields count events on the route. Retried counts retried requests. Ejected counts how often a failing instance was taken
	// out of rotation. Both reset when the route's upstreams change. Limited counts rejections by a rate limit since the gateway
	// started, and Shed counts rejections because of overload.
	Retried   uint64     `json:"retried"`
	Ejected   uint64     `json:"ejected"`
	Limited   uint64     `json:"limited"`
	Shed      uint64     `json:"shed"`
	Instances []Instance `json:"instances,omitempty"`
	// Why explains why the route has no instance.
	Why string `json:"why,omitempty"`
}

// TenantRule has the fields of contract.TenantRule.
type TenantRule struct {
	Param  string   `json:"param,omitempty"`
	ByHost bool     `json:"by_host,omitempty"`
	Roles  []string `json:"roles,omitempty"`
	IsOpen bool     `json:"open,omitempty"`

	IgnoresRefusal bool `json:"ignores_refusal,omitempty"`
}

// AddTo adds the rule to a text that says who may use a route. r may be nil.
func (r *TenantRule) AddTo(access string) string {
	if r == nil {
		return access
	}
	tenant := "the host's tenant"
	if r.Param != "" {
		tenant = "tenant {" + r.Param + "}"
	}
	if r.IsOpen {
		return access + ", in " + tenant
	}
	return access + ", " + cmp.Or(strings.Join(r.Roles, " or "), "member") + " of " + tenant
}

// Instance is one instance of a service, as a gateway sees it.
type Instance struct {
	Address  string `json:"address"`
	Version  string `json:"version,omitempty"`
	Weight   int    `json:"weight"`
	InFlight int    `json:"in_flight"`
	Failures int    `json:"failures_in_a_row"`
	// Here is true if the instance runs in this process, and is called directly.
	Here bool `json:"here,omitempty"`
	// Last is true if the instance fails its health checks or is draining. It gets requests only when no other instance is available.
	Last bool `json:"last,omitempty"`
	// Away is true if the gateway cannot connect to the instance. The gateway keeps trying in the background, and sends requests there
	// only when no other instance is available.
	Away bool `json:"away,omitempty"`
	// Pulled is true if the instance's version was taken out of rotation, because it failed clearly more often than another version.
	// The instance gets requests only when no other version is reachable.
	Pulled  bool      `json:"pulled,omitempty"`
	Breaker Breaker   `json:"breaker"`
	Until   time.Time `json:"open_until,omitzero"`
}

// Breaker is the state of an instance's circuit breaker.
type Breaker string

// The states of a breaker.
const (
	// Closed is the normal state of a circuit breaker, in which the instance receives requests.
	Closed Breaker = "closed"
	// Open means that the instance has failed too often, and no requests pass.
	Open Breaker = "open"
	// HalfOpen means that the open period is over, and one request at a time tests the instance.
	HalfOpen Breaker = "half-open"
)

// Crowd reports how many requests are running and waiting for one module or service, and its concurrency limit.
type Crowd struct {
	Target string `json:"target"`
	// Limit is the current limit on requests in flight, which adapts to the target's capacity. Zero means no limit.
	Limit    int `json:"limit"`
	InFlight int `json:"in_flight"`
	Queued   int `json:"queued"`
	// Shed counts the requests that were rejected because of overload.
	Shed uint64 `json:"shed"`
}

// IssuerState is the status of an external token issuer.
type IssuerState struct {
	Name string `json:"name"`
	// Keys is the number of valid keys, and Skipped the number of unusable keys in the issuer's last response.
	Keys    int `json:"keys"`
	Skipped int `json:"keys_of_no_use,omitempty"`
	// Asked is when the gateway began the download of the token issuer's latest public keys. It is zero if the gateway has never had
	// keys of this issuer.
	Asked time.Time `json:"asked,omitzero"`
}

// Certificate is the status of a certificate of the public port.
type Certificate struct {
	Hosts []string `json:"hosts"`
	// File is the path of the certificate. It is empty for a certificate from an ACME issuer.
	File string `json:"file,omitempty"`
	// Until is when the certificate expires. It is zero while there is no certificate.
	Until time.Time `json:"until,omitzero"`
	// Fault is the error of the last attempt to obtain the certificate by ACME, if that attempt failed. NextOrder is then the time of
	// the next attempt.
	Fault     string    `json:"fault,omitempty"`
	NextOrder time.Time `json:"next_order,omitzero"`
}
