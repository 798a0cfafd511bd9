package node

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/storage"
	"holon/transport/capacity"
)

func newMetrics() (*prometheus.Registry, prometheus.Registerer, prometheus.Gatherer) {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r, r, r
}

// registerMetrics adds what belongs to the whole node and to no module.
func registerMetrics(to prometheus.Registerer, p program.Program, n modules.Node, stores func() []*storage.DB) error {
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "holon_build_info", Help: "Always 1; the labels are the name and the version of the program.",
		ConstLabels: prometheus.Labels{"program": p.Name, "version": p.Version},
	})
	build.Set(1)
	return errors.Join(to.Register(build), to.Register(capacity.Collector(func() []capacity.Use { return databaseUse(n, stores()) })))
}

// databaseUse is that of the pool, which all modules of the node share.
func databaseUse(n modules.Node, stores []*storage.DB) []capacity.Use {
	for _, d := range stores {
		if d.Shared() {
			used, limit := n.Server(d.Module()).Database.Connections()
			return []capacity.Use{{Resource: "database_connections", Used: used, Limit: limit}}
		}
	}
	return nil
}
