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
	Tag     string `query:"tag" maxLength:"64" doc:"Only instances with this tag."`
}

// Target is an instance in the format of Prometheus' HTTP service discovery.
type Target struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

type targetsOut struct{ Body []Target }

// errLearning is returned instead of a possibly incomplete list. After an error Prometheus keeps its targets, but it drops any target
// that is missing from a list.
var errLearning = status.New(status.Unavailable, "still_learning", "the registry was started a short while ago and may not know all leases yet").
	With(status.DetailRetryAfter, "5")

// listPrometheusTargets lists the instances of external services as targets. It includes unhealthy ones, because Prometheus should detect their
// failure itself.
func (r *routes) listPrometheusTargets(ctx context.Context, in *targetsIn, public bool) (*targetsOut, error) {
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

// targetsPageSize is how many services one call requests. All services together might not fit into one reply.
const targetsPageSize = 100

// targetLabels returns the labels that Prometheus can use for relabelling. The instance's metadata may set the scrape path, its query,
// and the scheme.
func targetLabels(service string, i registry.Instance) map[string]string {
	l := map[string]string{
		"__meta_holon_service": service, "__meta_holon_instance": i.ID, "__meta_holon_version": i.Version,
		"__meta_holon_health": i.Health.Status, "__meta_holon_tags": "," + strings.Join(i.Tags, ",") + ",",
	}
	for _, name := range slices.Sorted(maps.Keys(i.Metadata)) { // Sorted, so that the same key always wins if two map to one label.
		value := i.Metadata[name]
		switch name {
		case "metrics_path":
			path, query, _ := strings.Cut(value, "?")
			l["__metrics_path__"] = path
			params, _ := url.ParseQuery(query) // On an error, ParseQuery still returns the valid pairs.
			for _, param := range slices.Sorted(maps.Keys(params)) {
				if param == sanitizeLabelName(param) { // Prometheus 2 rejects the whole list if one label name is invalid.
					l["__param_"+param] = params.Get(param)
				}
			}
		case "scheme":
			l["__scheme__"] = value
		}
		l["__meta_holon_metadata_"+sanitizeLabelName(name)] = value
	}
	return l
}

// sanitizeLabelName replaces each character that is invalid in a label name with an underscore.
func sanitizeLabelName(name string) string {
	return strings.Map(func(c rune) rune {
		if c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' {
			return c
		}
		return '_'
	}, name)
}
