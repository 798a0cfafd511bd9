package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"

	"holon/modules/registry"
	"holon/transport/runtime/peers/versions"
	"holon/transport/status"
)

// maxVersionsInError is how many of the available versions an error message lists.
const maxVersionsInError = 10

// List returns a page of services, sorted by name. The page has fewer services than requested if it would exceed maxPageBytes.
func (c *Catalog) List(r registry.ListRequest) registry.ListReply {
	c.mu.RLock()
	defer c.mu.RUnlock()
	reply, bytes := registry.ListReply{Services: []registry.Listing{}}, 0
	if r.Service != "" {
		if instances := filterInstances(c.instances(r.Service), r.Healthy, r.Tag); len(instances) > 0 {
			reply.Services = append(reply.Services, registry.Listing{Name: r.Service, Instances: instances})
		}
		return reply
	}
	c.index.forEachAfter(r.After, r.Tag, r.Healthy, func(name string) bool {
		if reply.More = r.Limit > 0 && len(reply.Services) == r.Limit; reply.More {
			return false
		}
		instances := filterInstances(c.instances(name), r.Healthy, r.Tag)
		if bytes += estimateSize(instances); len(reply.Services) > 0 && bytes > maxPageBytes {
			reply.More = true
			return false
		}
		reply.Services = append(reply.Services, registry.Listing{Name: name, Instances: instances})
		return true
	})
	return reply
}

// maxPageBytes is the approximate size limit for one page of services. It stays well below the 4 MiB limit of a reply. A page always
// includes at least one service.
const maxPageBytes = 2 << 20

// estimateSize returns the approximate encoded size of the instances in a reply.
func estimateSize(all []registry.Instance) (bytes int) {
	for i := range all {
		in := &all[i]
		bytes += 300 + len(in.ID) + len(in.Node) + len(in.Version) + len(in.Address) + len(in.Health.Reason)
		for name, value := range in.Metadata {
			bytes += len(name) + len(value) + 6
		}
		for _, list := range [][]string{in.Dependencies, in.Tags} {
			for _, text := range list {
				bytes += len(text) + 3
			}
		}
	}
	return bytes
}

// Get returns the instances of one service that match the request. It fails with NotFound if there are none, and with Invalid for a
// malformed version.
func (c *Catalog) Get(r registry.GetRequest) (registry.Listing, error) {
	choice, err := parseVersionConstraint(r.Version)
	if err != nil {
		return registry.Listing{}, err
	}
	c.mu.RLock()
	all := c.instances(r.Name)
	c.mu.RUnlock()
	if len(all) == 0 {
		return registry.Listing{}, status.New(status.NotFound, "service_not_found", "unknown service %.80q", r.Name).
			With(status.DetailHint, "GET /registry/services lists all services")
	}
	filtered := filterInstances(slices.Clone(all), r.Healthy, r.Tag)
	chosen := filterByVersion(choice, filtered)
	if len(chosen) > 0 {
		return registry.Listing{Name: r.Name, Instances: chosen}, nil
	}
	available := sortedVersions(all)
	if len(available) > maxVersionsInError {
		available = append(available[:maxVersionsInError], "…")
	}
	if len(filterByVersion(choice, all)) > 0 || r.Version == "" {
		return registry.Listing{}, status.New(status.NotFound, "no_such_instance", "no instance of %s matches the filters (healthy, tag)", r.Name).
			With(status.DetailHint, "leave healthy and tag out to see all of them")
	}
	return registry.Listing{}, status.New(status.NotFound, "no_such_version", "no instance of %s has a version %.80q; there are %s", r.Name, r.Version,
		cmp.Or(strings.Join(available, ", "), "none with a version")).
		With(status.DetailHint, "ask for one of those, or for latest")
}

// instances returns the instances of a service, sorted by id. The caller holds mu.
func (c *Catalog) instances(service string) []registry.Instance {
	all := make([]registry.Instance, 0, len(c.services[service]))
	for _, e := range c.services[service] {
		all = append(all, *e.instance)
	}
	slices.SortFunc(all, func(a, b registry.Instance) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// filterInstances removes, in place, the instances that do not match the filters.
func filterInstances(all []registry.Instance, healthy bool, tag string) []registry.Instance {
	return slices.DeleteFunc(all, func(i registry.Instance) bool {
		return healthy && !i.Healthy() || tag != "" && !slices.Contains(i.Tags, tag)
	})
}

// Graph returns the dependencies between services.
func (c *Catalog) Graph() registry.GraphReply {
	c.mu.RLock()
	defer c.mu.RUnlock()
	all := make(map[string]*registry.Vertex)
	vertex := func(name string) *registry.Vertex {
		if all[name] == nil {
			all[name] = &registry.Vertex{Name: name, DependsOn: []string{}, NeededBy: []string{}}
		}
		return all[name]
	}
	for name, entries := range c.services {
		v := vertex(name)
		for _, e := range entries {
			v.Kind = e.instance.Kind
			v.Instances++
			if e.instance.Healthy() {
				v.Healthy++
			}
			for _, dependency := range e.instance.Dependencies {
				v.DependsOn = append(v.DependsOn, dependency)
				needed := vertex(dependency)
				needed.NeededBy = append(needed.NeededBy, name)
			}
		}
	}
	reply := registry.GraphReply{Services: []registry.Vertex{}}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		v := all[name]
		slices.Sort(v.DependsOn)
		slices.Sort(v.NeededBy)
		v.DependsOn, v.NeededBy = slices.Compact(v.DependsOn), slices.Compact(v.NeededBy)
		reply.Services = append(reply.Services, *v)
	}
	return reply
}

// maxVersionBytes limits the length of a version query.
const maxVersionBytes = 128

func parseVersionConstraint(text string) (versions.Choice, error) {
	choice, err := versions.Parse(text)
	switch {
	case err == nil && len(text) > maxVersionBytes:
		return choice, status.New(status.Invalid, "bad_version", "version may have %d bytes", maxVersionBytes)
	case err != nil:
		return choice, status.New(status.Invalid, "bad_version", "version %s", err.Error())
	}
	return choice, nil
}

// filterByVersion returns the instances whose version matches the choice.
func filterByVersion(choice versions.Choice, all []registry.Instance) (chosen []registry.Instance) {
	texts := make([]string, len(all))
	for i := range all {
		texts[i] = all[i].Version
	}
	for _, i := range choice.Select(texts) {
		chosen = append(chosen, all[i])
	}
	return chosen
}

// sortedVersions returns the distinct versions of the instances, highest first. Versions that are not semantic versions come last.
// Modules may have those, because they use the version of their binary.
func sortedVersions(all []registry.Instance) (texts []string) {
	var good []*semver.Version
	var other []string
	for _, i := range all {
		text, _ := versions.Canonical(i.Version)
		if v, err := semver.StrictNewVersion(text); err == nil {
			good = append(good, v)
		} else if i.Version != "" {
			other = append(other, i.Version)
		}
	}
	slices.SortFunc(good, func(a, b *semver.Version) int { return b.Compare(a) })
	for _, v := range good {
		texts = append(texts, v.Original())
	}
	slices.Sort(other)
	return slices.Compact(append(texts, other...))
}
