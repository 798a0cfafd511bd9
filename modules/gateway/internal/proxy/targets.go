package proxy

import (
	"crypto/x509"
	"maps"
	"net/url"
	"slices"
	"strings"

	"holon/modules/gateway/internal/routes"
	"holon/modules/registry"
	"holon/transport/check"
)

// leasedTargets holds the instances that have a lease in the registry, by service and then by instance ID. Router.mu guards it.
type leasedTargets map[string]map[string]routes.Target

// apply stores changes from the registry, and returns the services that they affect.
func (l leasedTargets) apply(changes []registry.Change) map[string]bool {
	services := make(map[string]bool)
	for _, c := range changes {
		t, ok := leaseTarget(c)
		switch {
		case ok && l[c.Service] == nil:
			l[c.Service] = map[string]routes.Target{c.ID: t}
		case ok:
			l[c.Service][c.ID] = t
		case l[c.Service] == nil:
			continue // the change concerns a module, or a service that never had a lease here
		default:
			delete(l[c.Service], c.ID)
		}
		services[c.Service] = true
	}
	return services
}

// targets returns the instances of a service, sorted by ID.
func (l leasedTargets) targets(service string) []routes.Target {
	return slices.SortedFunc(maps.Values(l[service]), func(a, b routes.Target) int { return strings.Compare(a.ID, b.ID) })
}

// leaseTarget converts a change in the service registry to an instance that the proxy can use. It returns false if the change
// describes no registered instance with an address. An instance that fails its health check is kept as a last resort, because it may
// still be better than none.
func leaseTarget(c registry.Change) (routes.Target, bool) {
	i := c.Instance
	if i == nil || i.Kind != registry.KindLease || i.Address == "" {
		return routes.Target{}, false
	}
	scheme := "http"
	if registry.Secure(i.Metadata) {
		scheme = "https"
	}
	return routes.Target{
		ID: url.QueryEscape(c.ID) + "~" + i.Version, URL: &url.URL{Scheme: scheme, Host: i.Address}, Version: i.Version, LastResort: !i.Healthy(),
	}, true
}

// checkKey identifies the health check of an upstream. Routes with the same upstream and the same check settings share one check.
type checkKey struct {
	scheme, host string
	routes.Check
}

func newCheckKey(t routes.Target) checkKey { return checkKey{t.URL.Scheme, t.URL.Host, t.Check} }

// healthChecks tracks the health of the configured upstreams that have a health check. Router.mu guards it.
type healthChecks struct {
	checker *check.Checker[checkKey, struct{}]
	health  map[checkKey]check.Health
	// routes lists, for each check, the routes of the current table that use it.
	routes map[checkKey][]*routes.Compiled
}

func newHealthChecks(control Control, roots *x509.CertPool, onChange func(checkKey, struct{}, check.Health)) healthChecks {
	return healthChecks{
		checker: check.New(check.Params[checkKey, struct{}]{Control: control.checkStatic, Roots: roots, Found: onChange}),
		health:  make(map[checkKey]check.Health),
	}
}

// watchTable starts the checks that a table needs, and stops all others.
func (c *healthChecks) watchTable(table *routes.Table) {
	c.routes = make(map[checkKey][]*routes.Compiled)
	for _, r := range table.Routes() {
		for _, t := range r.StaticTargets() {
			key := newCheckKey(t)
			if key.Check == (routes.Check{}) {
				continue
			}
			c.routes[key] = append(c.routes[key], r)
			if _, watched := c.health[key]; watched {
				continue
			}
			c.health[key] = check.Health{Status: check.Unknown}
			c.checker.Watch(key, struct{}{}, check.Target{Address: key.host, TLS: key.scheme == "https", HTTP: key.HTTP, GRPC: key.GRPC, GRPCService: key.GRPCService,
				Every: key.Every, Rise: key.Rise, Fall: key.Fall}, c.health[key])
		}
	}
	for key := range c.health {
		if c.routes[key] == nil {
			delete(c.health, key)
			c.checker.Forget(key)
		}
	}
}

// staticTargets returns the configured upstreams of a route. An upstream that fails its check is kept as a last resort, because it may
// still be better than none.
func (c *healthChecks) staticTargets(r *routes.Compiled) []routes.Target {
	all := r.StaticTargets()
	for i, t := range all {
		all[i].LastResort = c.health[newCheckKey(t)].Status == check.Failing
	}
	return all
}
