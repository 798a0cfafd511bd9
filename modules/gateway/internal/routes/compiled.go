package routes

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holon/transport/versions"
)

// Compiled is a validated route. Index is its position in the table.
type Compiled struct {
	Route
	Index int
	// ToModule is true if Service names a module with typed routes, and ToHandler if it names a module that is an http.Handler. Any
	// other Service is resolved through the registry.
	ToModule, ToHandler bool
	// Implicit is true for the route that the gateway creates for a handler module's prefix. Such a route is not in the configuration.
	Implicit bool
	pattern  pattern
}

// Leased reports whether the route's instances come from leases in the registry.
func (c *Compiled) Leased() bool { return c.Service != "" && !c.ToModule && !c.ToHandler }

// Scope returns the scope that an API key needs for the route. The guard also names the route's target by it.
func (c *Compiled) Scope() string {
	if c.ToHandler {
		return "module:" + c.Service
	}
	return "service:" + c.Name
}

// UpstreamPath returns the escaped path that the upstream receives for a matching request.
func (c *Compiled) UpstreamPath(u *url.URL) string {
	return c.pattern.rewritePath(RequestPath(u), c.Strip, c.Rewrite)
}

// Prefixes returns the prefix that the route removes from a request's path, and the prefix that it adds instead. Both are empty for a
// rewrite that does not end with the rest of the path, because such a rewrite cannot be reversed for other paths.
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

// explainAddError turns an error from tree.add into a message for the operator.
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
	// ID identifies the target among the targets of its route.
	ID      string
	URL     *url.URL
	Version string
	// Check is the target's health check. The zero value means no check.
	Check Check
	// LastResort is true if the target gets requests only when no other target is available.
	LastResort bool
}

// StaticTargets returns the upstreams in the route's configuration as targets.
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

// ChooseTargets returns the targets whose version the route allows, and one weight for each of those versions. If the route has no
// weights, a version's weight is its number of targets, not counting last-resort targets unless there are no others.
func (c *Compiled) ChooseTargets(all []Target) (chosen []Target, shares []Weight) {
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

func (c *Compiled) versionWeights(chosen []Target) (shares []Weight) {
	configured := make(map[string]int)
	for _, w := range c.Weights {
		configured[canonicalVersion(w.Version)] += w.Weight
	}
	count := make(map[string]int)
	ready := false
	for _, t := range chosen {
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

type viaKey struct{}

// WithVia records in ctx that a request reaches a module through the named route.
func WithVia(ctx context.Context, route string) context.Context {
	return context.WithValue(ctx, viaKey{}, route)
}

// Via returns the route name that WithVia recorded. It is empty if the request matched the module's own route.
func Via(ctx context.Context) string {
	route, _ := ctx.Value(viaKey{}).(string)
	return route
}
