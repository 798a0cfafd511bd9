package node

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"holon/transport/capacity"
)

func newMetrics() (*prometheus.Registry, prometheus.Registerer, prometheus.Gatherer) {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r, r, r
}

// registerMetrics adds what belongs to the whole node and to no module.
func (n *node) registerMetrics() error {
	p, to := n.in.Settings.Program, n.in.Metrics
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "holon_build_info", Help: "Always 1; the labels are the name and the version of the program.",
		ConstLabels: prometheus.Labels{"program": p.Name, "version": p.Version},
	})
	build.Set(1)
	// A gauge would have to check the stores at each scrape, and so take the connections whose use the same scrape reports.
	n.probes = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holon_readiness_checks_total", Help: "Answers of /readyz, by whether the node was ready (true, false).",
	}, []string{"ready"})
	n.probes.WithLabelValues("true")
	n.probes.WithLabelValues("false")
	return errors.Join(to.Register(build), to.Register(n.probes), n.renewer.Register(to), to.Register(capacity.Collector(n.databaseUse)))
}

// databaseUse is that of the pool, which all modules of the node share.
func (n *node) databaseUse() []capacity.Use {
	for _, d := range n.in.Host.Stores() {
		if d.Shared() {
			used, limit := n.in.Node.Server(d.Module()).Database.Connections()
			return []capacity.Use{{Resource: "database_connections", Used: used, Limit: limit}}
		}
	}
	return nil
}
