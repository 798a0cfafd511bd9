package storage

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/storage/internal/upkeep"
	"holon/transport/capacity"
)

// metrics are one module's, with the children bound so that a write looks none up.
type metrics struct {
	commits prometheus.Counter
	// One of these for every write that was queued.
	committed, failed, lost, abandoned prometheus.Counter
	// retries are those of a server.
	retries prometheus.Counter

	// The histograms count every write, but have series only once the module is used: from its first write that is not upkeep.
	batchSize, commitDuration, queueWait prometheus.Histogram
	used                                 atomic.Bool

	all collectors
	// unregister takes all out of the registry. Only its first call does: later the series may be those of the module's next DB.
	unregister func()
}

// collectors are registered as one, so that a registry has all of them or none.
type collectors []prometheus.Collector

// Describe is for the registry.
func (all collectors) Describe(to chan<- *prometheus.Desc) {
	for _, c := range all {
		c.Describe(to)
	}
}

// Collect is for the registry.
func (all collectors) Collect(to chan<- prometheus.Metric) {
	for _, c := range all {
		c.Collect(to)
	}
}

// lazyCollector is a collector that has no series while the module is unused.
type lazyCollector struct {
	prometheus.Collector

	used *atomic.Bool
}

// Collect is for the registry.
func (l lazyCollector) Collect(to chan<- prometheus.Metric) {
	if l.used.Load() {
		l.Collector.Collect(to)
	}
}

// markUsed is told of each write. One that makes room is upkeep too.
func (m *metrics) markUsed(ctx context.Context) {
	if !m.used.Load() && !upkeep.Is(ctx) && ctx.Value(freeingKey{}) == nil {
		m.used.Store(true)
	}
}

func newMetrics(d *DB) *metrics {
	writes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holon_storage_writes_total",
		Help: "Writes by result: committed, failed (its own function), lost (with its transaction), abandoned (its caller left the queue).",
	}, []string{"result"})
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
	}
	m := &metrics{
		unregister: func() {},
		commits:    counter("holon_storage_commits_total", "Transactions committed; each makes one or more writes durable."),
		committed:  writes.WithLabelValues("committed"),
		failed:     writes.WithLabelValues("failed"),
		lost:       writes.WithLabelValues("lost"),
		abandoned:  writes.WithLabelValues("abandoned"),
		retries:    counter("holon_storage_retries_total", "Transactions that the database server had run again, because another one had come first."),
		batchSize: histogram("holon_storage_batch_size", "Writes that shared one transaction.",
			prometheus.ExponentialBuckets(1, 2, 8)),
		commitDuration: histogram("holon_storage_commit_duration_seconds", "Time from the begin of a transaction to the end of its commit or rollback.",
			prometheus.ExponentialBuckets(0.000_1, 2.5, 12)),
		queueWait: histogram("holon_storage_queue_wait_seconds", "Time from the queueing of a write to the begin of its transaction.",
			prometheus.ExponentialBuckets(0.000_01, 4, 11)),
	}
	gauge := func(name, help string, value func() int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	own := collectors{
		writes, m.commits, m.retries, lazyCollector{m.batchSize, &m.used}, lazyCollector{m.commitDuration, &m.used}, lazyCollector{m.queueWait, &m.used},
		gauge("holon_storage_server_busy", "Connections to the database server that a transaction has now.", func() int64 {
			if s := d.Stats().Server; s != nil {
				return int64(s.Busy)
			}
			return 0
		}),
		gauge("holon_storage_queue_length", "Writes that wait for the writer.", func() int64 { return int64(d.Stats().Queued) }),
		gauge("holon_storage_file_bytes", "Size of the database file.", func() int64 { return d.Stats().File }),
		gauge("holon_storage_reusable_bytes", "Free space in the database file, which the module can use again.", d.Reusable),
		gauge("holon_storage_journal_bytes", "Size of the journal. It grows while a backup or a long read uses it.",
			func() int64 { return d.Stats().Journal }),
	}
	m.all = collectors{
		prometheus.WrapCollectorWith(prometheus.Labels{"module": d.module}, own),
		capacity.Of("writes", d.module, func() (used, limit int) { return d.engine.writeLoad() }), // no label module, as it shares its families with other packages
	}
	return m
}

func (m *metrics) register(to prometheus.Registerer) error {
	if to == nil {
		return nil
	}
	m.unregister = sync.OnceFunc(func() { to.Unregister(&m.all) })
	return to.Register(&m.all)
}
