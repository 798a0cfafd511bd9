package engine

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/runtime/db/write"
	"holon/transport/capacity"
)

// RegisterMetrics adds the metrics of a module's writes and the gauges of its engine to a registry. Only the first call of unregister has
// an effect, because a restarted module may have registered the same metrics again.
func RegisterMetrics(to prometheus.Registerer, gate *write.Gate, e Reporter) (unregister func(), err error) {
	gauge := func(name, help string, value func() int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	// A registry is also a collector. Registering it as a whole adds either all metrics or none.
	all := prometheus.NewRegistry()
	labelled := prometheus.WrapRegistererWith(prometheus.Labels{"module": gate.Module}, all)
	labelled.MustRegister(gate.Metrics.Collectors()...)
	labelled.MustRegister(
		gauge("holon_storage_server_busy", "Connections to the database server that a transaction has now.", func() int64 {
			if s := e.Stats().Server; s != nil {
				return int64(s.Busy)
			}
			return 0
		}),
		gauge("holon_storage_queue_length", "Writes that wait for the writer.", func() int64 { return int64(e.Stats().Queued) }),
		gauge("holon_storage_file_bytes", "Size of the database file.", func() int64 { return e.Stats().File }),
		gauge("holon_storage_reusable_bytes", "Free space in the database file, which the module can use again.", e.ReusableBytes),
		gauge("holon_storage_journal_bytes", "Size of the journal. It grows while a backup or a long read uses it.",
			func() int64 { return e.Stats().Journal }),
	)
	all.MustRegister(capacity.Of("writes", gate.Module, e.WriteCapacityUsage)) // no module label: other packages share these metric families
	return sync.OnceFunc(func() { to.Unregister(all) }), to.Register(all)
}
