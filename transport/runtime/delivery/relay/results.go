package relay

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

const (
	// On SQLite, the results of deliveries are collected for FlushInterval, and at most FlushSize of them are saved in one
	// transaction.
	FlushInterval = 20 * time.Millisecond
	FlushSize     = 256
	// FlushRetryDelay is the pause after results could not be saved.
	FlushRetryDelay = time.Second
	// MaxUnsavedResults is the number of unsaved results at which the relay stops sending.
	MaxUnsavedResults = 8192
)

// An event key is behind if minKeyBacklog of its events wait, the oldest for minKeyLag. From that lag on, the outbox slows writes.
const (
	minKeyBacklog = 64
	minKeyLag     = 400 * time.Millisecond
)

// upgradeBackoff spaces the retries of an event that the subscriber's release is too old to handle. When the subscriber's node starts
// again, the current delay ends early.
var upgradeBackoff = wake.Backoff{Min: minPause, Max: time.Minute}

// Metrics are the metrics of the deliveries from one module to one subscriber.
type Metrics struct {
	// Outcomes counts the deliveries by subscriber and outcome, and Subscriber is the value of its first label. Delivered is the
	// counter for successes. The counters for other outcomes are created on first use. Lag returns the histogram of the time from an
	// event's creation to its delivery.
	Subscriber string
	Outcomes   *prometheus.CounterVec
	Delivered  prometheus.Counter
	Lag        func() prometheus.Observer
	// Total counts the successful deliveries from this module to the subscriber. The field Delivered differs: it counts the deliveries
	// from all modules.
	Total *atomic.Uint64
}

func (m *Metrics) countOutcome(outcome string, n int) {
	m.Outcomes.WithLabelValues(m.Subscriber, outcome).Add(float64(n))
}

// resultRecorder finishes, retries, postpones or parks a delivery after the subscriber's response. It updates
// the queue, and passes the outcome to the resultWriter to be saved.
type resultRecorder struct {
	cfg         *Config
	subscriber  string
	queue       *queue
	reader      reader
	results     *resultWriter
	metrics     Metrics
	retryDelays []time.Duration
	// estimatesBacklog is true if each new or finished delivery updates the estimate of how many deliveries the module has waiting. It
	// is false for an external subscriber (an outlet), whose deliveries do not count. It is also false on PostgreSQL, where an event
	// may be published by one node and delivered by another.
	estimatesBacklog bool
	// keyBacklogWarning rate-limits warnIfKeyIsBehind.
	keyBacklogWarning model.OutageLogger
}

func (r *resultRecorder) recordSuccess(d *queuedDelivery, e *model.Event) {
	r.recordDelivered(d, e)
	r.warnIfKeyIsBehind(d, e)
	r.queue.removeFinished(d)
}

// warnIfKeyIsBehind warns if many events wait behind d, which the subscriber has declined as a successor and then committed alone. Jobs and
// outlets get no successors, so they cause no warning.
func (r *resultRecorder) warnIfKeyIsBehind(d *queuedDelivery, e *model.Event) {
	r.queue.mu.Lock()
	queued := len(r.queue.keys.byKey[d.Key])
	sharingMayHelp := d.needsOwnMessage && d.Attempts == 0 && d.Replay == ""
	r.queue.mu.Unlock()
	isBehind := queued >= minKeyBacklog && time.Since(e.Time) >= minKeyLag
	if sharingMayHelp && isBehind && r.keyBacklogWarning.RecordFailure(nil) {
		r.cfg.Log.Warn("an event key is behind, because its events commit one at a time", tenancy.LogAttrs(d.Key,
			"subscriber", r.subscriber, "key", tenancy.PlainKey(d.Key), "queued", queued,
			"hint", "use more keys, or add modules.SharedCommits to the subscriber's module if it lacks that part")...)
	}
}

// recordDelivered counts and saves a success, without changing the queue.
func (r *resultRecorder) recordDelivered(d *queuedDelivery, e *model.Event) {
	r.metrics.Delivered.Inc()
	r.metrics.Total.Add(1)
	if d.Replay == "" { // a replay has no meaningful lag
		r.metrics.Lag().Observe(max(time.Since(e.Time), 0).Seconds())
	}
	r.queueOutcomeForSaving(d, model.Outcome{State: model.Delivered})
}

// recordFailure does what jobs.Decide says about a delivery that has not succeeded.
func (r *resultRecorder) recordFailure(d *queuedDelivery, err error) {
	if r.dropIfClosed(d, nil) {
		return
	}
	failure := model.FailureOf(err)
	r.queue.mu.Lock()
	decision := jobs.Decide(failure, d.Attempts, r.retryDelays) // under the lock, because an operator's retry resets Attempts
	r.queue.mu.Unlock()
	switch decision.Fate {
	case jobs.Park:
		r.park(d, decision, failure.Reason, err)
	case jobs.Retry:
		r.retry(d, decision, failure.Reason)
	case jobs.Pause:
		r.pause(d, decision, failure.Reason)
	case jobs.AwaitUpgrade:
		r.awaitUpgrade(d, err)
	case jobs.Postpone, jobs.Poll: // the sender polls by itself, and does not pass such a response here
		r.postpone(d, err)
	}
}

// park makes a delivery a dead letter, and lets the next event of its key go.
func (r *resultRecorder) park(d *queuedDelivery, decision jobs.Decision, reason string, err error) {
	r.metrics.countOutcome("parked", 1)
	r.cfg.Log.Error("event parked", tenancy.LogAttrs(d.Key, "subscriber", r.subscriber, "event", d.EventID, "key", tenancy.PlainKey(d.Key),
		"attempts", decision.FailedAttempts, "err", err, "hint", "holon events retry --id "+d.EventID)...)
	r.queueOutcomeForSaving(d, model.Outcome{State: model.Parked, Attempts: decision.FailedAttempts, Reason: reason})
	r.queue.removeFinished(d)
}

func (r *resultRecorder) retry(d *queuedDelivery, decision jobs.Decision, reason string) {
	r.metrics.countOutcome("retried", 1)
	delay := wake.Jitter(decision.Delay)
	due := time.Now().Add(delay)
	r.queueOutcomeForSaving(d, model.Outcome{State: model.Retrying, Attempts: decision.FailedAttempts, Reason: reason, Due: due})
	r.queue.requeue(d, func() time.Time {
		d.Attempts = decision.FailedAttempts
		d.jitter = delay - decision.Delay
		d.postponedAt = time.Time{}
		d.lastFailure = lastFailure{reason: reason}
		return due
	})
}

func (r *resultRecorder) pause(d *queuedDelivery, decision jobs.Decision, reason string) {
	r.metrics.countOutcome("postponed", 1)
	due := time.Now().Add(decision.Delay)
	r.queueOutcomeForSaving(d, model.Outcome{State: model.Retrying, Attempts: decision.FailedAttempts, Reason: reason, Due: due})
	r.queue.requeue(d, func() time.Time {
		d.snoozed = true
		d.lastFailure = lastFailure{reason: reason}
		return due
	})
}

func (r *resultRecorder) awaitUpgrade(d *queuedDelivery, err error) {
	now := time.Now()
	r.metrics.countOutcome("postponed", 1)
	r.savePostponeReason(d, err, true)
	r.queue.neededUpgradeAt.Store(&now)
	r.queue.requeue(d, func() time.Time {
		d.postponements++
		d.lastFailure.recordPostponement(now, err)
		return now.Add(wake.Jitter(upgradeBackoff.Delay(d.postponements)))
	})
}

func (r *resultRecorder) postpone(d *queuedDelivery, err error) {
	now := time.Now()
	r.metrics.countOutcome("postponed", 1)
	r.savePostponeReason(d, err, false)
	r.queue.requeue(d, func() time.Time {
		d.postponements++
		d.lastFailure.recordPostponement(now, err)
		d.postponedAt = now
		return now.Add(wake.Jitter(pauseBackoff.Delay(d.postponements)))
	})
}

// savePostponeReason writes to the event log why a delivery is postponed, so that an operator can see the reason. It writes nothing the
// first time that a delivery is postponed, unless it waits for a deploy.
func (r *resultRecorder) savePostponeReason(d *queuedDelivery, failure error, waitsForDeploy bool) {
	r.queue.mu.Lock()
	isWorthSaving := waitsForDeploy || !d.postponedAt.IsZero()
	r.queue.mu.Unlock()
	if isWorthSaving {
		r.saveReason(d, model.FirstLine(failure.Error(), model.MaxReasonLength))
	}
}

// savePause writes to a log on PostgreSQL why the group or the subqueue of a delivery backs off, so that the module's other nodes can
// tell an operator. It skips a delivery that has failed before or has a due time, because the reason would replace that record.
func (r *resultRecorder) savePause(d *queuedDelivery, failure error, onlySubqueue bool) {
	if !r.cfg.Ports.Shared {
		return
	}
	reason := model.FirstLine(failure.Error(), MaxPauseReasonLength)
	r.queue.mu.Lock()
	if g := d.subqueue.group; !g.isAside {
		reason = pauseScope{g.topic, d.subqueue.tenant, onlySubqueue}.reason(reason)
	}
	isWorthSaving := d.hasOnlyAReason()
	r.queue.mu.Unlock()
	if isWorthSaving {
		r.saveReason(d, reason)
	}
}

// clearPause removes the reason that savePause has written, once the subscriber has accepted the job. That may run for hours.
func (r *resultRecorder) clearPause(d *queuedDelivery) {
	r.queue.mu.Lock()
	isPaused := isPauseReason(d.savedReason) && d.hasOnlyAReason()
	r.queue.mu.Unlock()
	if isPaused {
		r.saveReason(d, "")
	}
}

// saveReason writes why a delivery waits, and counts no failed attempt. It updates a reason of the same kind at most once per
// model.LogInterval, because each error may differ by a port or a request id. It never replaces a retryReason.
func (r *resultRecorder) saveReason(d *queuedDelivery, reason string) {
	r.queue.mu.Lock()
	attempts := d.Attempts
	isOtherKind := isPauseReason(reason) != isPauseReason(d.savedReason)
	changed := d.retryReason == "" && d.savedReason != reason && (isOtherKind || time.Since(d.reasonSavedAt) >= model.LogInterval)
	if changed {
		d.savedReason, d.reasonSavedAt = reason, time.Now()
	}
	r.queue.mu.Unlock()
	if changed {
		r.queueOutcomeForSaving(d, model.Outcome{State: model.Retrying, Attempts: attempts, Reason: reason})
	}
}

// queueOutcomeForSaving queues the outcome of a delivery to be written to the log with the next batch.
func (r *resultRecorder) queueOutcomeForSaving(d *queuedDelivery, outcome model.Outcome) {
	outcome.ID = d.ID
	outcome.Epoch = d.revision.Epoch
	d.savedDue = outcome.Due
	r.results.add(unsavedResult{Outcome: outcome, event: d.EventID, key: d.Key, recorder: r})
}

// onFinalResultSaved is called when the log has recorded that a delivery succeeded or became a dead letter.
func (r *resultRecorder) onFinalResultSaved(key deliveryKey) {
	r.adjustBacklogEstimate(-1)
	r.reader.onResultSaved(key)
}

// adjustBacklogEstimate adds delta to the estimate of how many deliveries of the module are waiting.
func (r *resultRecorder) adjustBacklogEstimate(delta int) {
	if r.estimatesBacklog {
		r.cfg.OpenDeliveries.Add(int64(delta))
	}
}

// unsavedResult is the outcome of a delivery attempt that has not been written to the log yet.
type unsavedResult struct {
	model.Outcome
	event, key string
	recorder   *resultRecorder
}

// resultWriter collects the results of deliveries to all subscribers, and saves them in the log in batches. If a crash loses a result,
// the event is sent again, and the subscriber skips it as a duplicate.
type resultWriter struct {
	ports     *model.Ports
	interval  time.Duration
	batchSize int
	outage    *model.OutageLogger
	added     chan struct{}

	mu      sync.Mutex
	pending []unsavedResult
}

func newResultWriter(cfg *Config, lim deliveryLimits) *resultWriter {
	return &resultWriter{
		ports: cfg.Ports, interval: lim.flushInterval, batchSize: lim.flushSize, added: make(chan struct{}, 1),
		outage: model.NewOutageLogger(cfg.Log, "the results of deliveries can be saved again"),
	}
}

func (w *resultWriter) add(r unsavedResult) {
	w.mu.Lock()
	w.pending = append(w.pending, r)
	w.mu.Unlock()
	wake.Notify(w.added)
}

// run saves the results of deliveries in batches until ctx ends. The caller saves any remaining results with flushAll.
func (w *resultWriter) run(ctx context.Context) {
	flushCtx := context.WithoutCancel(ctx) // a batch that has begun is finished
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.added:
		}
		for wait := w.interval; wait > 0; wait = w.flush(flushCtx) {
			if wake.Sleep(ctx, wait) != nil {
				return
			}
		}
	}
}

// flushAll saves the remaining results, and gives up at the first error.
func (w *resultWriter) flushAll(ctx context.Context) {
	for {
		if wait := w.flush(ctx); wait == 0 || wait == FlushRetryDelay {
			return
		}
	}
}

// flush saves one batch of delivery results, and returns how long to wait before the next batch. It returns 0 if no results are left,
// and FlushRetryDelay after an error.
func (w *resultWriter) flush(ctx context.Context) time.Duration {
	w.mu.Lock()
	batch := slices.Clone(w.pending[:min(len(w.pending), w.batchSize)])
	w.mu.Unlock()
	if len(batch) == 0 {
		return 0
	}
	outcomes := make([]model.Outcome, len(batch))
	for i, r := range batch {
		outcomes[i] = r.Outcome
	}
	err := w.ports.Log.SaveOutcomes(ctx, outcomes)
	w.outage.RecordResult(ctx, "could not save the results of deliveries; the events are sent again unless a later try succeeds", err)
	if err != nil {
		return FlushRetryDelay
	}
	for _, r := range batch {
		if r.State != model.Retrying {
			r.recorder.onFinalResultSaved(deliveryKey{r.ID, r.event})
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending = slices.Delete(w.pending, 0, len(batch))
	switch {
	case len(w.pending) == 0:
		return 0
	case len(w.pending) >= w.batchSize:
		return time.Nanosecond // a full batch is waiting already
	default:
		return w.interval
	}
}

func (w *resultWriter) countUnsaved() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.pending)
}

// lastUnsavedSuccesses returns the id of the last event of each key that a subscriber has handled, although the log may not say so yet.
func (w *resultWriter) lastUnsavedSuccesses(subscriber string) map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := make(map[string]string)
	for _, r := range w.pending {
		if r.State == model.Delivered && r.recorder.subscriber == subscriber {
			last[r.key] = max(last[r.key], r.event)
		}
	}
	return last
}

// unsavedParked returns the ids of a subscriber's deliveries that are parked, although the log may not say so yet.
func (w *resultWriter) unsavedParked(subscriber string) map[int64]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	ids := make(map[int64]bool)
	for _, r := range w.pending {
		if r.State == model.Parked && r.recorder.subscriber == subscriber {
			ids[r.ID] = true
		}
	}
	return ids
}

// backpressureDelay returns for how long the relay should send nothing because too many results are unsaved, or 0.
func (w *resultWriter) backpressureDelay() time.Duration {
	if w.countUnsaved() < MaxUnsavedResults {
		return 0
	}
	if _, err := w.outage.LastError(); err != nil {
		return FlushRetryDelay
	}
	return w.interval
}

// addUnsavedFailures updates a list of deliveries that was read from the log with recent failed attempts, which are still only in
// memory. Saving them can take long, because a stuck handler in the same module blocks the database.
func (w *resultWriter) addUnsavedFailures(entries []model.Entry) {
	failures := make(map[[2]string]model.Outcome)
	w.mu.Lock()
	for _, r := range w.pending {
		if r.State != model.Delivered {
			failures[[2]string{r.event, r.recorder.subscriber}] = r.Outcome
		}
	}
	w.mu.Unlock()
	for i, e := range entries {
		if outcome, failed := failures[[2]string{e.Event.ID, e.Subscriber}]; failed && e.State != model.Delivered {
			entries[i].Attempts, entries[i].Reason = outcome.Attempts, outcome.Reason
		}
	}
}
