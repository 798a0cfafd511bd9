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

// leasedTargets are the instances of services that lease, as a registry told last.
type leasedTargets map[string]map[string]routes.Target

// apply notes changes and returns the services that they are of.
func (l leasedTargets) apply(changes []registry.Change) (services []string) {
	for _, c := range changes {
		t, ok := leaseTarget(c)
		switch {
		case ok && l[c.Service] == nil:
			l[c.Service] = map[string]routes.Target{c.ID: t}
		case ok:
			l[c.Service][c.ID] = t
		case l[c.Service] == nil:
			continue // a module, or nothing that was there
		default:
			delete(l[c.Service], c.ID)
		}
		if !slices.Contains(services, c.Service) {
			services = append(services, c.Service)
		}
	}
	return services
}

// targets are the instances of a service, in the order of their IDs.
func (l leasedTargets) targets(service string) []routes.Target {
	return slices.SortedFunc(maps.Values(l[service]), func(a, b routes.Target) int { return strings.Compare(a.ID, b.ID) })
}

// leaseTarget is where a lease's instance takes requests. One that fails its checks is asked last: it may do more than nobody.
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

// checkKey is a check of an upstream. Routes that ask the same have the same answer.
type checkKey struct {
	scheme, host string
	routes.Check
}

func newCheckKey(t routes.Target) checkKey { return checkKey{t.URL.Scheme, t.URL.Host, t.Check} }

// healthChecks are how upstreams are that the configuration names, as far as they have a check. They are guarded by the lock of their door.
type healthChecks struct {
	checker *check.Checker[checkKey, struct{}]
	health  map[checkKey]check.Health
	// routes are those of the door's table that have each check.
	routes map[checkKey][]*routes.Compiled
}

func newHealthChecks(control Control, roots *x509.CertPool, onChange func(checkKey, struct{}, check.Health)) healthChecks {
	return healthChecks{
		checker: check.New(check.Params[checkKey, struct{}]{Control: control.checkStatic, Roots: roots, Found: onChange}),
		health:  make(map[checkKey]check.Health),
	}
}

// watchTable has the upstreams of a table checked, and no others.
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

// staticTargets are the upstreams that a route names. Those that fail their check are asked last: they may do more than nobody.
func (c *healthChecks) staticTargets(r *routes.Compiled) []routes.Target {
	all := r.StaticTargets()
	for i, t := range all {
		all[i].LastResort = c.health[newCheckKey(t)].Status == check.Failing
	}
	return all
}
