package proxy

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"holon/modules/gateway/internal/routes"
	"holon/modules/registry"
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

// ApplyLeaseChanges takes what a registry tells of instances.
func (rt *Router) ApplyLeaseChanges(changes []registry.Change) {
	rt.loading.Lock()
	defer rt.loading.Unlock()
	services := rt.leases.take(changes)
	rt.refresh(func(c *routes.Compiled) bool { return c.Leased() && slices.Contains(services, c.Service) })
}

// HasLeasedRoutes reports whether a route goes to a service that leases.
func (rt *Router) HasLeasedRoutes() bool {
	return slices.ContainsFunc(rt.Table().Routes(), (*routes.Compiled).Leased)
}
