package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"

	"holon/modules/registry"
	"holon/transport/status"
	"holon/transport/versions"
)

// maxVersionsInError is how many versions an answer names that there are.
const maxVersionsInError = 10

// List returns a page of the services by name: as many as are asked for, or fewer where these are large.
func (c *Catalog) List(r registry.ListRequest) registry.ListReply {
	c.mu.RLock()
	defer c.mu.RUnlock()
	reply, bytes := registry.ListReply{Services: []registry.Listing{}}, 0
	if r.Service != "" {
		if instances := filter(c.instances(r.Service), r.Healthy, r.Tag); len(instances) > 0 {
			reply.Services = append(reply.Services, registry.Listing{Name: r.Service, Instances: instances})
		}
		return reply
	}
	c.index.forEachAfter(r.After, r.Tag, r.Healthy, func(name string) bool {
		if reply.More = r.Limit > 0 && len(reply.Services) == r.Limit; reply.More {
			return false
		}
		instances := filter(c.instances(name), r.Healthy, r.Tag)
		if bytes += estimateSize(instances); len(reply.Services) > 0 && bytes > maxPageBytes {
			reply.More = true
			return false
		}
		reply.Services = append(reply.Services, registry.Listing{Name: name, Instances: instances})
		return true
	})
	return reply
}

// maxPageBytes is about how much a page has at the most, beyond its first service: a reply holds 4 MiB.
const maxPageBytes = 2 << 20

// estimateSize is about what instances come to in a reply.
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

// Get returns one service, see registry.Service.
func (c *Catalog) Get(r registry.GetRequest) (registry.Listing, error) {
	choice, err := parseChoice(r.Version)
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
	filtered := filter(slices.Clone(all), r.Healthy, r.Tag)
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

// instances are those of a service by id. The caller holds the lock.
func (c *Catalog) instances(service string) []registry.Instance {
	all := make([]registry.Instance, 0, len(c.services[service]))
	for _, e := range c.services[service] {
		all = append(all, *e.instance)
	}
	slices.SortFunc(all, func(a, b registry.Instance) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// filter takes out, in place, what is not asked for.
func filter(all []registry.Instance, healthy bool, tag string) []registry.Instance {
	return slices.DeleteFunc(all, func(i registry.Instance) bool {
		return healthy && !i.Healthy() || tag != "" && !slices.Contains(i.Tags, tag)
	})
}

// Graph returns who depends on whom.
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

// maxVersionBytes bounds the text of a choice.
const maxVersionBytes = 128

func parseChoice(text string) (versions.Choice, error) {
	choice, err := versions.Parse(text)
	switch {
	case err == nil && len(text) > maxVersionBytes:
		return choice, status.New(status.Invalid, "bad_version", "version may have %d bytes", maxVersionBytes)
	case err != nil:
		return choice, status.New(status.Invalid, "bad_version", "version %s", err.Error())
	}
	return choice, nil
}

// filterByVersion returns the instances whose version is chosen.
func filterByVersion(choice versions.Choice, all []registry.Instance) (chosen []registry.Instance) {
	texts := make([]string, len(all))
	for i := range all {
		texts[i] = all[i].Version
	}
	for _, i := range choice.Of(texts) {
		chosen = append(chosen, all[i])
	}
	return chosen
}

// sortedVersions are those there are, the greatest first; what is no version comes last.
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
