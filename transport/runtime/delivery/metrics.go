package delivery

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/capacity"
	"holon/transport/runtime/delivery/relay"
)

// lagBuckets range from a delivery within the process to one that has waited for retries, in seconds.
var lagBuckets = []float64{1e-3, 2.5e-3, 5e-3, 10e-3, 25e-3, 100e-3, 0.5, 1, 5, 30, 120, 600, 3600}

// handleBuckets cover the duration of a handler, in seconds.
var handleBuckets = []float64{100e-6, 500e-6, 2.5e-3, 10e-3, 50e-3, 250e-3, 1, 5, 30}

// Metrics holds the Prometheus metrics of all outboxes and consumers of a node. When a module restarts, its counters continue, and its
// gauges switch to the new outbox and consumer.
type Metrics struct {
	publishedTotal *prometheus.CounterVec
	refusedTotal   *prometheus.CounterVec
	outcomes       *prometheus.CounterVec
	lag            *prometheus.HistogramVec
	handlingTime   *prometheus.HistogramVec

	backlog, parked, backlogAge  *prometheus.Desc
	paused, diskLow, diskFree    *prometheus.Desc
	writeDelay, outletMaxBacklog *prometheus.Desc

	mu sync.Mutex
	// outboxes has the running outbox of each module. jobSlots has the concurrency semaphore of each subscriber with jobs.
	outboxes map[string]*Outbox
	jobSlots map[string]chan struct{}
	// delivered counts the delivered events by module and subscriber, across restarts of the module.
	delivered map[[2]string]*atomic.Uint64
}

// NewMetrics creates the metrics and registers them with r.
func NewMetrics(r prometheus.Registerer) (*Metrics, error) {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	histogram := func(name, help string, buckets []float64) *prometheus.HistogramVec {
		return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, []string{"subscriber"})
	}
	gauge := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	m := &Metrics{
		outboxes: make(map[string]*Outbox), jobSlots: make(map[string]chan struct{}), delivered: make(map[[2]string]*atomic.Uint64),

		publishedTotal: counter("holon_events_announced_total", "Events committed to a module's log, by topic.", "topic"),
		refusedTotal:   counter("holon_events_refused_total", "Business writes refused because the backlog is full or the disk is low, by module.", "module"),
		outcomes: counter("holon_event_deliveries_total",
			"Hand-overs of events, by subscriber and outcome (delivered, retried, parked, postponed, unreachable).", "subscriber", "outcome"),

		lag:          histogram("holon_event_lag_seconds", "Time from announcing an event until its batch was answered, by subscriber; replays apart.", lagBuckets),
		handlingTime: histogram("holon_event_handling_seconds", "Time a subscriber took for an event, with its commit, by subscriber.", handleBuckets),

		backlog: gauge("holon_event_backlog", "Deliveries that wait or are retried, by module and subscriber.", "module", "subscriber"),
		parked:  gauge("holon_event_parked", "Deliveries that are parked as dead letters, by module and subscriber.", "module", "subscriber"),
		backlogAge: gauge("holon_event_backlog_age_seconds",
			"Age of the oldest event that waits or is retried, by module and subscriber.", "module", "subscriber"),
		outletMaxBacklog: gauge("holon_outlet_max_backlog",
			"Backlog above which an outlet counts as a problem, by module and subscriber.", "module", "subscriber"),
		paused: gauge("holon_event_line_resting",
			"1 while events wait because the subscriber's side can take nothing, by module and subscriber.", "module", "subscriber"),
		writeDelay: gauge("holon_event_write_delay_seconds", "Time that new writes wait under heavy load so that subscribers keep up, by module.", "module"),
		diskLow:    gauge("holon_disk_low", "1 while business writes are refused because the disk is low, by module.", "module"),
		diskFree:   gauge("holon_disk_free_bytes", "Free space of the disk below a module's store, as seen last.", "module"),
	}
	for _, c := range []prometheus.Collector{m.publishedTotal, m.refusedTotal, m.outcomes, m.lag, m.handlingTime, m, capacity.Collector(m.capacityUsage)} {
		if err := r.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// relayMetrics returns the metrics of the deliveries from a module to a subscriber.
func (m *Metrics) relayMetrics(module, subscriber string) relay.Metrics {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := [2]string{module, subscriber}
	if m.delivered[key] == nil {
		m.delivered[key] = new(atomic.Uint64)
	}
	return relay.Metrics{
		Subscriber: subscriber, Outcomes: m.outcomes, Delivered: m.outcomes.WithLabelValues(subscriber, "delivered"),
		Lag: lazyHistogram(m.lag, subscriber), Total: m.delivered[key],
	}
}

// lazyHistogram returns a function that creates a subscriber's histogram on first use, so that an idle subscriber exports no series.
func lazyHistogram(family *prometheus.HistogramVec, subscriber string) func() prometheus.Observer {
	return sync.OnceValue(func() prometheus.Observer { return family.WithLabelValues(subscriber) })
}

// addOutbox makes the gauges report the state of an outbox. The outbox replaces an earlier outbox of the same module.
func (m *Metrics) addOutbox(o *Outbox) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.outboxes[o.module] = o
}

func (m *Metrics) removeOutbox(o *Outbox) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.outboxes[o.module] == o {
		delete(m.outboxes, o.module)
	}
}

// capacityUsage reports the current use and the limit of each module's backlog, and of each subscriber's concurrent jobs.
func (m *Metrics) capacityUsage() (all []capacity.Use) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, o := range m.outboxes {
		if len(o.relay.Subscribers()) > 0 {
			all = append(all, capacity.Use{Resource: "backlog", Name: o.module, Used: int(max(o.backlog.open.Load(), 0)), Limit: o.settings.MaxBacklog})
		}
	}
	for subscriber, slots := range m.jobSlots {
		all = append(all, capacity.Use{Resource: "jobs", Name: subscriber, Used: len(slots), Limit: cap(slots)})
	}
	return all
}

// Describe sends the descriptions of the gauges that Collect reports, as prometheus.Collector requires.
func (m *Metrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.backlog, m.parked, m.backlogAge, m.paused, m.diskLow, m.diskFree, m.writeDelay, m.outletMaxBacklog} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. It reports the gauges of each running outbox. Every subscriber has its series, even with an
// empty backlog.
func (m *Metrics) Collect(ch chan<- prometheus.Metric) {
	m.mu.Lock()
	running := slices.Collect(maps.Values(m.outboxes))
	m.mu.Unlock()
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	for _, o := range running {
		disk := o.Disk()
		gauge(m.diskLow, boolToFloat(disk.Low), o.module)
		gauge(m.diskFree, float64(disk.Free), o.module)
		gauge(m.writeDelay, time.Duration(o.backlog.writeDelay.Load()).Seconds(), o.module)
		for _, l := range o.RelayStates() {
			gauge(m.paused, boolToFloat(l.IsPaused), o.module, l.Subscriber)
			if limit, isOutlet := o.outlets[l.Subscriber]; isOutlet {
				gauge(m.outletMaxBacklog, float64(limit), o.module, l.Subscriber)
			}
		}
		for _, b := range o.backlog.lastCount() {
			age := 0.0
			if !b.Oldest.IsZero() {
				age = max(time.Since(b.Oldest), 0).Seconds()
			}
			gauge(m.backlog, float64(b.Open), o.module, b.Subscriber)
			gauge(m.parked, float64(b.Parked), o.module, b.Subscriber)
			gauge(m.backlogAge, age, o.module, b.Subscriber)
		}
	}
}

func boolToFloat(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// consumerMetrics has the methods through which a consumer updates the node's metrics. It is a separate type, so that these methods
// are not part of the public type Metrics.
type consumerMetrics struct{ *Metrics }

func (m consumerMetrics) HandlingTime(subscriber string) func() prometheus.Observer {
	return lazyHistogram(m.handlingTime, subscriber)
}

func (m consumerMetrics) RegisterJobSemaphore(subscriber string, slots chan struct{}, replace bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if slots != nil && (replace || m.jobSlots[subscriber] == nil) {
		m.jobSlots[subscriber] = slots
	}
}

func (m consumerMetrics) UnregisterJobSemaphore(subscriber string, slots chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.jobSlots[subscriber] == slots {
		delete(m.jobSlots, subscriber)
	}
}
