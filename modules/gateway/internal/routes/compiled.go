package routes

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holon/transport/contract"
	"holon/transport/runtime/peers/versions"
)

// CompiledRoute is a validated route. Index is its position in the table.
type CompiledRoute struct {
	Route
	HandlerOptions
	Index int
	// ToModule is true if Service names a module that declares its routes in code. ToHandler is true if it names a module that is an
	// http.Handler. If both are false and Service is set, it is looked up in the service registry.
	ToModule, ToHandler bool
	// Implicit is true if the route is not in the configuration. The gateway generates such a route for each module that is an
	// http.Handler.
	Implicit bool
	pattern  pattern
}

// HandlerOptions holds what a module declares for its http.Handler, and what a route of the configuration cannot set.
type HandlerOptions struct {
	// AsSent passes requests on as the client has sent them.
	AsSent bool
	// NoTimeout lets the handler be silent for any time, and NoMaxBody allows any body. Both apply only to the module's own route.
	NoTimeout, NoMaxBody bool
	// GRPCServices has the full names of the handler's gRPC services.
	GRPCServices []string
	// Tenant is the handler's rule for tenants, or nil. In the path that the handler gets, the rule's Param follows TenantPrefix.
	Tenant       *contract.TenantRule
	TenantPrefix string
}

// UsesRegistry reports whether the route leads to a service whose instances register themselves in the service registry.
func (c *CompiledRoute) UsesRegistry() bool { return c.Service != "" && !c.ToModule && !c.ToHandler }

// BodyLimit returns the limit in bytes on a request's body, or on each message of a client's stream. It is 0 if there is none.
func (c *CompiledRoute) BodyLimit() int64 {
	if c.NoMaxBody || c.GRPC {
		return 0
	}
	return int64(c.MaxBody)
}

// APIKeyScope returns the scope that an API key needs for the route: "module:NAME" or "service:NAME". The same string identifies the
// route's concurrency limit.
func (c *CompiledRoute) APIKeyScope() string {
	if c.ToHandler {
		return "module:" + c.Service
	}
	return "service:" + c.Name
}

// UpstreamPath returns the escaped path that the upstream receives for a matching request.
func (c *CompiledRoute) UpstreamPath(u *url.URL) string {
	return c.pattern.rewritePath(RequestPath(u), c.Strip, c.Rewrite)
}

// RewrittenPrefixes returns the path prefix that the route removes from a request (publicPrefix), and the prefix that it adds instead
// (upstreamPrefix). For example, a rewrite of /shop/{rest...} to /v1/{rest...} gives /shop and /v1. Both are empty if the rewrite does
// not end with the rest of the path, because it then cannot be reversed.
func (c *CompiledRoute) RewrittenPrefixes(u *url.URL) (publicPrefix, upstreamPrefix string) {
	last := len(c.pattern.segments) - 1
	before, same := strings.CutSuffix(c.Rewrite, "/"+c.pattern.segments[last])
	if !same || !strings.HasSuffix(c.Rewrite, "...}") {
		return percentEncode(c.Strip, ""), ""
	}
	path := RequestPath(u)
	publicPrefix = strings.Join(strings.Split(path, "/")[:last+1], "/")
	return publicPrefix, strings.TrimSuffix(c.pattern.rewritePath(path, "", before+"/"), "/")
}

// explainPatternError turns an error about an invalid or conflicting path pattern into a message for the operator.
func (c *CompiledRoute) explainPatternError(err error) error {
	hit, collides := errors.AsType[collisionError](err)
	switch {
	case !collides:
		return fmt.Errorf("%s cannot be routed: %w", quote(c.Path), err)
	case hit.other.route == c:
		return fmt.Errorf("%s cannot be routed: the route names a host or a method twice", quote(c.Path))
	case hit.other.route != nil:
		return fmt.Errorf("%s and that of route %q take the same requests, and neither is the more specific", quote(c.Path), hit.other.route.Name)
	}
	b := hit.other.moduleRoute
	return fmt.Errorf("%s takes requests of %s %s of module %s: give it hosts or another path", quote(c.Path), b.Method, b.Path, b.Module)
}

// Target is an upstream instance to which a route may forward requests.
type Target struct {
	// ID identifies the target among the targets of its route.
	ID      string
	URL     *url.URL
	Version string
	// Check configures the health check of this instance. The zero value means no check.
	Check Check
	// LastResort is true if the target gets requests only when no other target is available.
	LastResort bool
}

// StaticTargets returns the instances that the route's configuration lists under upstreams.
func (c *CompiledRoute) StaticTargets() (targets []Target) {
	for i, u := range c.Upstreams {
		if at, err := u.parseURL(); err == nil {
			version := canonicalVersion(u.Version)
			t := Target{ID: strconv.Itoa(i) + "~" + version, URL: at, Version: version}
			if u.Check.enabled() {
				t.Check = u.Check
			}
			targets = append(targets, t)
		}
	}
	return targets
}

// ChooseTargets returns the instances whose version the route allows, and each version's share of the traffic. If the route configures
// no weights, a version's weight is its number of instances. Instances marked LastResort count only if there are no others.
func (c *CompiledRoute) ChooseTargets(all []Target) (chosen []Target, shares []Weight) {
	choice, err := versions.Parse(c.Version)
	if err != nil {
		return nil, nil // New has already rejected such a route
	}
	names := make([]string, len(all))
	for i, t := range all {
		names[i] = t.Version
	}
	for _, i := range choice.Select(names) {
		chosen = append(chosen, all[i])
	}
	return chosen, c.versionWeights(chosen)
}

func (c *CompiledRoute) versionWeights(targets []Target) (shares []Weight) {
	configured := make(map[string]int)
	for _, w := range c.Weights {
		configured[canonicalVersion(w.Version)] += w.Weight
	}
	count := make(map[string]int)
	ready := false
	for _, t := range targets {
		if !slices.ContainsFunc(shares, func(w Weight) bool { return w.Version == t.Version }) {
			shares = append(shares, Weight{Version: t.Version, Weight: configured[t.Version]})
		}
		if !t.LastResort {
			count[t.Version]++
			ready = ready || len(c.Weights) == 0 || configured[t.Version] > 0
		}
	}
	for i := range shares {
		switch s := &shares[i]; {
		case ready && count[s.Version] == 0:
			s.Weight = 0 // another version has a healthy target
		case len(c.Weights) == 0:
			s.Weight = max(count[s.Version], 1)
		}
	}
	return shares
}

// canonicalVersion normalizes a version, so that v1.2 and 1.2.0 compare equal.
func canonicalVersion(version string) string {
	version, _ = versions.Canonical(version)
	return version
}

type forwardingRouteKey struct{}

// WithForwardingRouteName returns a context that carries the name of the configured route which forwarded the request to a module.
func WithForwardingRouteName(ctx context.Context, route string) context.Context {
	return context.WithValue(ctx, forwardingRouteKey{}, route)
}

// ForwardingRouteName returns the name of the configured route that forwarded the request to a module. It is empty if the client called
// the module's own route directly.
func ForwardingRouteName(ctx context.Context) string {
	route, _ := ctx.Value(forwardingRouteKey{}).(string)
	return route
}
