package proxy

import (
	"crypto/x509"
	"maps"
	"net/url"
	"slices"
	"strings"

	"holon/modules/gateway/internal/routes"
	"holon/modules/registry"
	"holon/transport/runtime/http/check"
)

// registeredInstances holds the instances that are currently in the service registry, by service name and then by instance ID.
// Router.mu guards it.
type registeredInstances map[string]map[string]routes.Target

// apply stores changes from the registry, and returns the services that they affect.
func (l registeredInstances) apply(changes []registry.Change) map[string]bool {
	services := make(map[string]bool)
	for _, c := range changes {
		t, ok := targetFromRegistryChange(c)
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
func (l registeredInstances) targets(service string) []routes.Target {
	return slices.SortedFunc(maps.Values(l[service]), func(a, b routes.Target) int { return strings.Compare(a.ID, b.ID) })
}

// targetFromRegistryChange converts a change in the service registry to an instance that the proxy can use. It returns false if the
// change describes no registered instance with an address. An instance that fails its health check is kept as a last resort, because
// it may still be better than none.
func targetFromRegistryChange(c registry.Change) (routes.Target, bool) {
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

// healthCheckKey identifies the health check of an upstream. Routes with the same upstream and the same check settings share one check.
type healthCheckKey struct {
	scheme, host string
	routes.Check
}

func newHealthCheckKey(t routes.Target) healthCheckKey {
	return healthCheckKey{t.URL.Scheme, t.URL.Host, t.Check}
}

// healthChecks tracks the health of the configured upstreams that have a health check. Router.mu guards it.
type healthChecks struct {
	checker *check.Checker[healthCheckKey, struct{}]
	health  map[healthCheckKey]check.Health
	// routes lists, for each check, the routes of the current table that use it.
	routes map[healthCheckKey][]*routes.CompiledRoute
}

func newHealthChecks(control DialControl, roots *x509.CertPool, onChange func(healthCheckKey, struct{}, check.Health)) healthChecks {
	return healthChecks{
		checker: check.New(check.Params[healthCheckKey, struct{}]{Control: control.checkConfiguredAddress, Roots: roots, Found: onChange}),
		health:  make(map[healthCheckKey]check.Health),
	}
}

// syncWithRoutes starts the checks that a table needs, and stops all others.
func (c *healthChecks) syncWithRoutes(table *routes.Table) {
	c.routes = make(map[healthCheckKey][]*routes.CompiledRoute)
	for _, r := range table.Routes() {
		for _, t := range r.StaticTargets() {
			key := newHealthCheckKey(t)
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
func (c *healthChecks) staticTargets(r *routes.CompiledRoute) []routes.Target {
	all := r.StaticTargets()
	for i, t := range all {
		all[i].LastResort = c.health[newHealthCheckKey(t)].Status == check.Failing
	}
	return all
}
