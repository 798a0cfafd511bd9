package write

import (
	"context"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics holds one module's storage metrics. The labelled counters are resolved in advance, so that a write needs no lookup.
type Metrics struct {
	Commits prometheus.Counter
	// These counters count writes by result: committed, failed in its own function, lost with its transaction, or abandoned by a
	// caller that stopped waiting. Each write increments exactly one counter.
	Committed, Failed, Lost, Abandoned prometheus.Counter
	// writes is the metric holon_storage_writes_total, with one series for each result of a write.
	writes *prometheus.CounterVec
	// Retries counts the transactions on PostgreSQL that had to run again, usually after a conflict.
	Retries prometheus.Counter

	// These histograms observe every write, but are not exported until the module itself has written. holon's background writes, such
	// as health checks, do not start the export.
	BatchSize, CommitDuration, QueueWait prometheus.Histogram
	used                                 atomic.Bool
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
func (m *Metrics) markModuleUsed(ctx context.Context) {
	if !m.used.Load() && !isHousekeeping(ctx) {
		m.used.Store(true)
	}
}

func NewMetrics() *Metrics {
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
	return &Metrics{
		writes:    writes,
		Commits:   counter("holon_storage_commits_total", "Transactions committed; each makes one or more writes durable."),
		Committed: writes.WithLabelValues("committed"),
		Failed:    writes.WithLabelValues("failed"),
		Lost:      writes.WithLabelValues("lost"),
		Abandoned: writes.WithLabelValues("abandoned"),
		Retries:   counter("holon_storage_retries_total", "Transactions that the database server had run again, because another one had come first."),
		BatchSize: histogram("holon_storage_batch_size", "Writes that shared one transaction.",
			prometheus.ExponentialBuckets(1, 2, 8)),
		CommitDuration: histogram("holon_storage_commit_duration_seconds", "Time from the begin of a transaction to the end of its commit or rollback, with the sync.",
			prometheus.ExponentialBuckets(0.000_1, 2.5, 12)),
		QueueWait: histogram("holon_storage_queue_wait_seconds", "Time from the queueing of a write to the begin of its transaction.",
			prometheus.ExponentialBuckets(0.000_01, 4, 11)),
	}
}

// Collectors returns the counters and histograms, for a registry.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.writes, m.Commits, m.Retries,
		lazyCollector{m.BatchSize, &m.used}, lazyCollector{m.CommitDuration, &m.used}, lazyCollector{m.QueueWait, &m.used},
	}
}
