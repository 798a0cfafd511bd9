package api

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"holon/modules/registry"
	"holon/transport/status"
)

type targetsIn struct {
	Service string `query:"service" maxLength:"64" doc:"Only this service."`
	Tag     string `query:"tag" maxLength:"64" doc:"Only instances that carry this tag."`
}

// Target is an instance as Prometheus' http_sd takes it.
type Target struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

type targetsOut struct{ Body []Target }

// errLearning has Prometheus keep the targets that it has: it takes what is missing in a list for gone.
var errLearning = status.New(status.Unavailable, "still_learning", "the registry was started a short while ago and may not know all leases yet").
	With(status.DetailRetryAfter, "5")

// prometheus lists the instances of services outside that have an address: whether they are well is for Prometheus to see.
func (r *routes) prometheus(ctx context.Context, in *targetsIn, public bool) (*targetsOut, error) {
	out, req := &targetsOut{Body: []Target{}}, registry.ListRequest{Service: in.Service, Tag: in.Tag, Limit: targetsPageSize, Public: public}
	for more := true; more; {
		reply, err := r.service.List(ctx, req)
		if err != nil {
			return nil, err
		}
		if reply.Learning {
			return nil, errLearning
		}
		for _, s := range reply.Services {
			req.After = s.Name
			for _, i := range s.Instances {
				if i.Kind == registry.KindLease && (in.Service == "" || in.Service == s.Name) {
					out.Body = append(out.Body, Target{Targets: []string{i.Address}, Labels: targetLabels(s.Name, i)})
				}
			}
		}
		more = reply.More && len(reply.Services) > 0
	}
	return out, nil
}

// targetsPageSize is how many services one call asks for: all of them could be more than a reply holds.
const targetsPageSize = 100

// targetLabels are those that relabelling sees, in Prometheus' way of naming them. The path, its query and the scheme go by what the metadata
// says.
func targetLabels(service string, i registry.Instance) map[string]string {
	l := map[string]string{
		"__meta_holon_service": service, "__meta_holon_instance": i.ID, "__meta_holon_version": i.Version,
		"__meta_holon_health": i.Health.Status, "__meta_holon_tags": "," + strings.Join(i.Tags, ",") + ",",
	}
	for _, name := range slices.Sorted(maps.Keys(i.Metadata)) { // of two that look alike as labels, always the same one
		value := i.Metadata[name]
		switch name {
		case "metrics_path":
			path, query, _ := strings.Cut(value, "?")
			l["__metrics_path__"] = path
			params, _ := url.ParseQuery(query) // it returns the pairs that it can read
			for _, param := range slices.Sorted(maps.Keys(params)) {
				if param == labelName(param) { // Prometheus 2 refuses the whole list for one label with another name
					l["__param_"+param] = params.Get(param)
				}
			}
		case "scheme":
			l["__scheme__"] = value
		}
		l["__meta_holon_metadata_"+labelName(name)] = value
	}
	return l
}

// labelName puts what a label's name cannot have as an underscore.
func labelName(name string) string {
	return strings.Map(func(c rune) rune {
		if c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' {
			return c
		}
		return '_'
	}, name)
}
