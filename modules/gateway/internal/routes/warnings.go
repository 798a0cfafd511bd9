package routes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holon/transport/versions"
)

// Warning returns what is valid and probably a mistake in a route, or "".
func (r *Route) Warning() string { return cmp.Or(r.pathWarning(), r.grpcWarning(), r.guardWarning()) }

// grpcWarning returns a sentence about a path that names a gRPC service and no method, or "".
func (r *Route) grpcWarning() string {
	service := strings.Trim(r.Path, "/")
	if !r.GRPC || service == "" || strings.Contains(service, "/") || strings.HasSuffix(service, "...}") {
		return ""
	}
	return fmt.Sprintf("route %s: no gRPC call has the path %s, which lacks the method: write /%s/{method}", r.Name, r.Path, service)
}

// guardWarning returns a sentence about a guard that has nothing to compare, or "". That is normal at the end of a rollout.
func (r *Route) guardWarning() string {
	if !r.Guard {
		return ""
	}
	c := &Compiled{Route: *r}
	targets := c.StaticTargets()
	if r.Service != "" { // any version may take a lease
		if _, exact := versions.Canonical(r.Version); len(r.Weights) == 0 && !exact && r.Version != "latest" {
			return ""
		}
		for _, w := range r.Weights {
			targets = append(targets, Target{Version: canonical(w.Version)})
		}
	}
	_, shares := c.ChooseTargets(targets)
	if len(slices.DeleteFunc(shares, func(w Weight) bool { return w.Weight == 0 })) > 1 {
		return ""
	}
	return fmt.Sprintf("route %s: guard has no effect until two versions get requests: give each a weight above 0, and a version setting that admits both", r.Name)
}

// pathWarning returns a sentence about a path that is written for another router, or "". Such a path is valid, but * and :id match only
// themselves.
func (r *Route) pathWarning() string {
	segments := strings.Split(r.Path, "/")
	i := slices.IndexFunc(segments, func(s string) bool { return strings.Contains(s, "*") || len(s) > 1 && s[0] == ':' })
	if i < 0 {
		return ""
	}
	name := "name"
	if segments[i][0] == ':' {
		name = segments[i][1:]
	}
	return fmt.Sprintf("route %s: in the path %s, %s is not a wildcard and matches only itself: write {%s} for one segment, or {rest...} for all that follow",
		r.Name, r.Path, segments[i], name)
}
