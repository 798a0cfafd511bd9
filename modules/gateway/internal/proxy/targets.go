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

// leases are the instances of services that lease, as a registry told last.
type leases map[string]map[string]routes.Target

// take notes changes and returns the services that they are of.
func (l leases) take(changes []registry.Change) (services []string) {
	for _, c := range changes {
		t, ok := targetOf(c)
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
func (l leases) targets(service string) []routes.Target {
	return slices.SortedFunc(maps.Values(l[service]), func(a, b routes.Target) int { return strings.Compare(a.ID, b.ID) })
}

// targetOf is where a lease's instance takes requests. One that fails its checks is asked last: it may do more than nobody.
func targetOf(c registry.Change) (routes.Target, bool) {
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

// question is a check of an upstream. Routes that ask the same have the same answer.
type question struct {
	scheme, host string
	routes.Check
}

func questionOf(t routes.Target) question { return question{t.URL.Scheme, t.URL.Host, t.Check} }

// checks are how upstreams are that the configuration names, as far as they have a check. They are guarded by the lock of their door.
type checks struct {
	checker *check.Checker[question, struct{}]
	health  map[question]check.Health
	// routes are those of the door's table that have each check.
	routes map[question][]*routes.Compiled
}

func newChecks(control Control, roots *x509.CertPool, onChange func(question, struct{}, check.Health)) checks {
	return checks{
		checker: check.New(check.Params[question, struct{}]{Control: control.refuse, Roots: roots, Found: onChange}),
		health:  make(map[question]check.Health),
	}
}

// ask has the upstreams of a table checked, and no others.
func (c *checks) ask(table *routes.Table) {
	c.routes = make(map[question][]*routes.Compiled)
	for _, r := range table.Routes() {
		for _, t := range r.StaticTargets() {
			q := questionOf(t)
			if q.Check == (routes.Check{}) {
				continue
			}
			c.routes[q] = append(c.routes[q], r)
			if _, asked := c.health[q]; asked {
				continue
			}
			c.health[q] = check.Health{Status: check.Unknown}
			c.checker.Watch(q, struct{}{}, check.Target{Address: q.host, TLS: q.scheme == "https", HTTP: q.HTTP, GRPC: q.GRPC, GRPCService: q.GRPCService,
				Every: q.Every, Rise: q.Rise, Fall: q.Fall}, c.health[q])
		}
	}
	for q := range c.health {
		if c.routes[q] == nil {
			delete(c.health, q)
			c.checker.Forget(q)
		}
	}
}

// fixed are the upstreams that a route names. Those that fail their check are asked last: they may do more than nobody.
func (c *checks) fixed(r *routes.Compiled) []routes.Target {
	all := r.StaticTargets()
	for i, t := range all {
		all[i].LastResort = c.health[questionOf(t)].Status == check.Failing
	}
	return all
}
