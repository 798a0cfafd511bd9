package storage

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/storage/internal/upkeep"
	"holon/transport/capacity"
)

// metrics holds one module's storage metrics. The labelled counters are resolved in advance, so that a write needs no lookup.
type metrics struct {
	commits prometheus.Counter
	// Each submitted write increments exactly one of these counters.
	committed, failed, lost, abandoned prometheus.Counter
	// retries counts the retries on PostgreSQL.
	retries prometheus.Counter

	// The histograms observe every write, but are exported only once used is set. The first write that is not upkeep sets it.
	batchSize, commitDuration, queueWait prometheus.Histogram
	used                                 atomic.Bool

	all collectors
	// unregister removes the metrics from the registry. Only its first call has an effect, because later the same series may belong to
	// the module's next DB.
	unregister func()
}

// collectors combines several collectors into one, so that a registry has either all of them or none.
type collectors []prometheus.Collector

// Describe implements prometheus.Collector.
func (all collectors) Describe(to chan<- *prometheus.Desc) {
	for _, c := range all {
		c.Describe(to)
	}
}

// Collect implements prometheus.Collector.
func (all collectors) Collect(to chan<- prometheus.Metric) {
	for _, c := range all {
		c.Collect(to)
	}
}

// lazyCollector exports no series until the module is used.
type lazyCollector struct {
	prometheus.Collector

	used *atomic.Bool
}

// Collect implements prometheus.Collector.
func (l lazyCollector) Collect(to chan<- prometheus.Metric) {
	if l.used.Load() {
		l.Collector.Collect(to)
	}
}

// markUsed is called for each write, and sets used unless the write is upkeep. A write that frees space counts as upkeep.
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
		// no module label: other packages share these metric families
		capacity.Of("writes", d.module, func() (used, limit int) { return d.engine.writeLoad() }),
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
