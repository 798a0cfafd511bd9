package telemetry

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"golang.org/x/time/rate"
)

// MergeWithDefaultRegistry returns the node's metrics together with those of prometheus.DefaultRegisterer.
func MergeWithDefaultRegistry(node prometheus.Gatherer, log *slog.Logger) prometheus.Gatherer {
	others, ok := prometheus.DefaultRegisterer.(prometheus.Gatherer)
	if !ok { // the program has wrapped the registerer, to add a prefix or labels
		others = prometheus.DefaultGatherer
	}
	return mergeGatherers(node, others, log)
}

// mergeGatherers returns a gatherer that combines the node's metrics with other metrics. If two metrics have the same name, the node's
// metric wins. Such a clash, or a failure to gather the other metrics, is logged and does not fail the scrape.
func mergeGatherers(node, others prometheus.Gatherer, log *slog.Logger) prometheus.Gatherer {
	throttle := rate.Sometimes{First: 1, Interval: time.Hour}
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		own, err := node.Gather()
		if err != nil {
			return own, err
		}
		taken := make(map[string]bool)
		for _, f := range own {
			for _, name := range seriesNames(f) {
				taken[name] = true
			}
		}
		var clashes []string
		more, err := others.Gather() // despite an error, Gather returns all that it could collect
		for _, f := range more {
			switch name := f.GetName(); {
			case !slices.ContainsFunc(seriesNames(f), func(name string) bool { return taken[name] }):
				own = append(own, f)
			case !strings.HasPrefix(name, "go_") && !strings.HasPrefix(name, "process_"): // both registries have these collectors
				clashes = append(clashes, name)
			}
		}
		if clashes != nil || err != nil {
			throttle.Do(func() {
				log.Warn("metrics of the default Prometheus registry are left out of /metrics", "names_taken", clashes, "err", err,
					"hint", "give each metric a name of its own, and register it in one registry only")
			})
		}
		slices.SortFunc(own, func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
		return own, nil
	})
}

// seriesNames returns the series names that a metric family can have in a scrape.
func seriesNames(f *dto.MetricFamily) []string {
	name := f.GetName()
	if t := f.GetType(); t == dto.MetricType_HISTOGRAM || t == dto.MetricType_SUMMARY {
		return []string{name, name + "_count", name + "_sum", name + "_bucket"}
	}
	return []string{name}
}
