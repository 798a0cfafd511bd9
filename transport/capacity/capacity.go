// Package capacity exports how full a limit is. All limits of a node share two metric families, so that one query finds the fullest:
//
//	topk(1, holon_capacity_used / holon_capacity_limit)
//
// It enforces no limit, and does not count refusals.
package capacity

import "github.com/prometheus/client_golang/prometheus"

// Use is the state of one limit.
type Use struct {
	// Resource is what is limited, such as "jobs". Name tells several limits of one resource apart, and may be empty.
	// No two limits of a node may have the same pair.
	Resource, Name string
	// Used may include those that wait, and so exceed Limit. A Limit of 0 means none, and has no series.
	Used, Limit int
}

// Collector is a prometheus.Collector that calls the function at each scrape. Any number of them can share a registry, but a
// registry cannot unregister one: use Of for a limit that ends before its registry does.
type Collector func() []Use

var usedDesc, limitDesc = newDescs([]string{"resource", "name"}, nil)

func newDescs(labels []string, constLabels prometheus.Labels) (used, limit *prometheus.Desc) {
	return prometheus.NewDesc("holon_capacity_used", "How much of a limited resource is in use or waited for.", labels, constLabels),
		prometheus.NewDesc("holon_capacity_limit", "How much of a resource may be in use before the node waits or refuses.", labels, constLabels)
}

// Describe sends nothing, because a registry refuses a second collector that describes the same families.
func (Collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends two gauges for each limit.
func (c Collector) Collect(ch chan<- prometheus.Metric) {
	for _, u := range c() {
		if u.Limit > 0 {
			ch <- prometheus.MustNewConstMetric(usedDesc, prometheus.GaugeValue, float64(u.Used), u.Resource, u.Name)
			ch <- prometheus.MustNewConstMetric(limitDesc, prometheus.GaugeValue, float64(u.Limit), u.Resource, u.Name)
		}
	}
}

// Of returns the collector of one limit, which a registry can unregister. It calls state at each scrape. See Use for the values.
func Of(resource, name string, state func() (used, limit int)) prometheus.Collector {
	s := &limitCollector{state: state}
	s.usedDesc, s.limitDesc = newDescs(nil, prometheus.Labels{"resource": resource, "name": name})
	return s
}

type limitCollector struct {
	usedDesc, limitDesc *prometheus.Desc
	state               func() (used, limit int)
}

// Describe sends descriptions with fixed labels, by which a registry tells this collector from others.
func (c *limitCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.usedDesc
	ch <- c.limitDesc
}

// Collect sends two gauges.
func (c *limitCollector) Collect(ch chan<- prometheus.Metric) {
	if used, limit := c.state(); limit > 0 {
		ch <- prometheus.MustNewConstMetric(c.usedDesc, prometheus.GaugeValue, float64(used))
		ch <- prometheus.MustNewConstMetric(c.limitDesc, prometheus.GaugeValue, float64(limit))
	}
}
