package routes

import (
	"net/url"
	"strconv"

	"holon/transport/versions"
)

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
		if at, err := u.parse(); err == nil {
			version := canonical(u.Version)
			t := Target{ID: strconv.Itoa(i) + "~" + version, URL: at, Version: version}
			if u.Check.wanted() {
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
	return chosen, c.shares(chosen)
}

func (c *Compiled) shares(chosen []Target) (shares []Weight) {
	given := make(map[string]int)
	for _, w := range c.Weights {
		given[canonical(w.Version)] += w.Weight
	}
	at, count := make(map[string]int), make(map[string]int)
	ready := false
	for _, t := range chosen {
		if _, known := at[t.Version]; !known {
			at[t.Version] = len(shares)
			shares = append(shares, Weight{Version: t.Version, Weight: given[t.Version]})
		}
		if !t.LastResort {
			count[t.Version]++
			ready = ready || len(c.Weights) == 0 || given[t.Version] > 0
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

// canonical spells a version as targets have it, so that v1.2 and 1.2.0 are one version.
func canonical(version string) string {
	version, _ = versions.Canonical(version)
	return version
}

// GuardedRoutes returns the names of the routes that have a guard.
func (t *Table) GuardedRoutes() (names []string) {
	for _, c := range t.Routes() {
		if c.Guard {
			names = append(names, c.Name)
		}
	}
	return names
}
