// Package capacity exports metrics that show how close a node is to each of its limits. All limits share two metric families, so that
// one query finds the limit that is most nearly reached:
//
//	topk(1, holon_capacity_used / holon_capacity_limit)
//
// A module can add its own limits by registering a [Collector], or the result of [Of]. The package does not enforce limits, and does
// not count rejections.
package capacity

import "github.com/prometheus/client_golang/prometheus"

// Use is the current usage of one limited resource.
type Use struct {
	// Resource names what is limited, such as "jobs". Name distinguishes several limits on the same resource, and may be empty. The
	// pair must be unique on a node.
	Resource, Name string
	// Used may include work that is waiting for the resource, so it can exceed Limit. A Limit of 0 means unlimited, and no metrics are
	// exported for it.
	Used, Limit int
}

// Collector is a prometheus.Collector that calls the function at each scrape. A registry can hold any number of Collectors, but cannot
// unregister them. Use [Of] for a limit that does not live as long as its registry.
type Collector func() []Use

var usedDesc, limitDesc = newGaugeDescs([]string{"resource", "name"}, nil)

func newGaugeDescs(labels []string, constLabels prometheus.Labels) (used, limit *prometheus.Desc) {
	return prometheus.NewDesc("holon_capacity_used", "How much of a limited resource is in use or waited for.", labels, constLabels),
		prometheus.NewDesc("holon_capacity_limit", "How much of a resource may be in use before the node waits or refuses.", labels, constLabels)
}

// Describe sends nothing, because a registry would reject a second collector that describes the same metric families.
func (Collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends two gauges for each limited resource: its usage and its limit.
func (c Collector) Collect(ch chan<- prometheus.Metric) {
	for _, u := range c() {
		if u.Limit > 0 {
			ch <- prometheus.MustNewConstMetric(usedDesc, prometheus.GaugeValue, float64(u.Used), u.Resource, u.Name)
			ch <- prometheus.MustNewConstMetric(limitDesc, prometheus.GaugeValue, float64(u.Limit), u.Resource, u.Name)
		}
	}
}

// Of returns a Prometheus collector for one limited resource. It calls state at each scrape, to get the current usage and the limit as
// [Use] describes them. Unlike a [Collector], the result can be unregistered.
func Of(resource, name string, state func() (used, limit int)) prometheus.Collector {
	s := &limitCollector{state: state}
	s.usedDesc, s.limitDesc = newGaugeDescs(nil, prometheus.Labels{"resource": resource, "name": name})
	return s
}

// limitCollector is a prometheus.Collector that exports the usage and the limit of one resource.
type limitCollector struct {
	usedDesc, limitDesc *prometheus.Desc
	state               func() (used, limit int)
}

// Describe sends the descriptions of the two gauges. Their constant labels let a Prometheus registry distinguish this collector from
// other collectors.
func (c *limitCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.usedDesc
	ch <- c.limitDesc
}

// Collect sends one gauge for the resource's usage and one for its limit. It sends nothing if the limit is 0.
func (c *limitCollector) Collect(ch chan<- prometheus.Metric) {
	if used, limit := c.state(); limit > 0 {
		ch <- prometheus.MustNewConstMetric(c.usedDesc, prometheus.GaugeValue, float64(used))
		ch <- prometheus.MustNewConstMetric(c.limitDesc, prometheus.GaugeValue, float64(limit))
	}
}
