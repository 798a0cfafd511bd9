package routes

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"holon/transport/versions"
)

// Compiled is a route that was checked. Its Index is its place in the table.
type Compiled struct {
	Route
	Index int
	// ToModule says that the service is a module with routes of its own, Adapted that it is a handler that has become one; what
	// is neither leases.
	ToModule, ToHandler bool
	// Implicit says that the route is that of a handler's prefix, and of no configuration.
	Implicit bool
	pattern  pattern
}

// Leased reports whether instances come from leases.
func (c *Compiled) Leased() bool { return c.Service != "" && !c.ToModule && !c.ToHandler }

// Scope is what an API key needs for it.
func (c *Compiled) Scope() string {
	if c.ToHandler {
		return "module:" + c.Service
	}
	return "service:" + c.Name
}

// UpstreamPath is the escaped path that an upstream gets for a request that the route takes.
func (c *Compiled) UpstreamPath(u *url.URL) string {
	return c.pattern.rewritePath(RequestPath(u), c.Strip, c.Rewrite)
}

// Prefixes returns the beginning of a request's path that the route replaces, and what it puts there. Both are "" for a rewrite that
// does not end with the rest of the path: that cannot be undone for other paths.
func (c *Compiled) Prefixes(u *url.URL) (outer, inner string) {
	last := len(c.pattern.segments) - 1
	before, same := strings.CutSuffix(c.Rewrite, "/"+c.pattern.segments[last])
	if !same || !strings.HasSuffix(c.Rewrite, "...}") {
		return escape(c.Strip, ""), ""
	}
	path := RequestPath(u)
	outer = strings.Join(strings.Split(path, "/")[:last+1], "/")
	return outer, strings.TrimSuffix(c.pattern.rewritePath(path, "", before+"/"), "/")
}

// explainAddError says why a route's pattern cannot be added.
func (c *Compiled) explainAddError(err error) error {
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

// Target is an instance that may serve a route.
type Target struct {
	// ID is the instance's among those of its route.
	ID      string
	URL     *url.URL
	Version string
	// Check is how the gateway checks it, the zero value for not at all.
	Check Check
	// LastResort says that it is asked when no other is left.
	LastResort bool
}

// StaticTargets are the upstreams of a route that names them.
func (c *Compiled) StaticTargets() (targets []Target) {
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

// ChooseTargets returns the targets whose versions serve the route, and the share of each version, each once. Without weights a
// version has as many as it has targets that are not last, unless all are.
func (c *Compiled) ChooseTargets(all []Target) (chosen []Target, shares []Weight) {
	choice, err := versions.Parse(c.Version)
	if err != nil {
		return nil, nil // New has refused it
	}
	names := make([]string, len(all))
	for i, t := range all {
		names[i] = t.Version
	}
	for _, i := range choice.Of(names) {
		chosen = append(chosen, all[i])
	}
	return chosen, c.versionWeights(chosen)
}

func (c *Compiled) versionWeights(chosen []Target) (shares []Weight) {
	configured := make(map[string]int)
	for _, w := range c.Weights {
		configured[canonicalVersion(w.Version)] += w.Weight
	}
	indexOf, count := make(map[string]int), make(map[string]int)
	ready := false
	for _, t := range chosen {
		if _, known := indexOf[t.Version]; !known {
			indexOf[t.Version] = len(shares)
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
			s.Weight = 0 // another version has somebody who is well
		case len(c.Weights) == 0:
			s.Weight = max(count[s.Version], 1)
		}
	}
	return shares
}

// canonicalVersion spells a version as targets have it, so that v1.2 and 1.2.0 are one version.
func canonicalVersion(version string) string {
	version, _ = versions.Canonical(version)
	return version
}

type viaKey struct{}

// WithVia notes the route by which a request comes to a module.
func WithVia(ctx context.Context, route string) context.Context {
	return context.WithValue(ctx, viaKey{}, route)
}

// Via returns its name, "" for a request that came to the module's own route.
func Via(ctx context.Context) string {
	route, _ := ctx.Value(viaKey{}).(string)
	return route
}
