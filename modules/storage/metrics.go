package storage

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/capacity"
)

// metrics holds one module's storage metrics. The labelled counters are resolved in advance, so that a write needs no lookup.
type metrics struct {
	commits prometheus.Counter
	// These counters count writes by result: committed, failed in its own function, lost with its transaction, or abandoned by a
	// caller that stopped waiting. Each write increments exactly one counter.
	committed, failed, lost, abandoned prometheus.Counter
	// writes is the metric holon_storage_writes_total, with one series for each result of a write.
	writes *prometheus.CounterVec
	// retries counts the transactions on PostgreSQL that had to run again, usually after a conflict.
	retries prometheus.Counter

	// These histograms observe every write, but are not exported until the module itself has written. holon's background writes, such
	// as health checks, do not start the export.
	batchSize, commitDuration, queueWait prometheus.Histogram
	used                                 atomic.Bool

	// unregister removes the metrics from the registry. Only the first call has an effect, because a restarted module may have
	// registered the same metrics again.
	unregister func()
}

// lazyCollector wraps a collector, and exports no series until the module has made its first write.
type lazyCollector struct {
	prometheus.Collector

	used *atomic.Bool
}

// Collect sends the wrapped collector's metrics, or nothing if the module has not written yet.
func (l lazyCollector) Collect(to chan<- prometheus.Metric) {
	if l.used.Load() {
		l.Collector.Collect(to)
	}
}

// markModuleUsed starts the export of the histograms when the module first writes. It ignores holon's background writes, such as
// health checks and deletions that free space.
func (m *metrics) markModuleUsed(ctx context.Context) {
	if !m.used.Load() && !isHousekeeping(ctx) {
		m.used.Store(true)
	}
}

func newMetrics() *metrics {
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
	return &metrics{
		writes:     writes,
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
}

// register adds the metrics and the gauges of d to a registry, which may be nil.
func (m *metrics) register(to prometheus.Registerer, d *DB) error {
	if to == nil {
		return nil
	}
	gauge := func(name, help string, value func() int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	// A registry is also a collector. Registering it as a whole adds either all metrics or none.
	all := prometheus.NewRegistry()
	prometheus.WrapRegistererWith(prometheus.Labels{"module": d.module}, all).MustRegister(
		m.writes, m.commits, m.retries, lazyCollector{m.batchSize, &m.used}, lazyCollector{m.commitDuration, &m.used}, lazyCollector{m.queueWait, &m.used},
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
	)
	all.MustRegister(capacity.Of("writes", d.module, d.engine.writeCapacityUsage)) // no module label: other packages share these metric families
	m.unregister = sync.OnceFunc(func() { to.Unregister(all) })
	return to.Register(all)
}
