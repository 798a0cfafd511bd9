package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// responseGrace is how much longer than Settings.Timeout the sender waits for a response.
const responseGrace = 5 * time.Second

// maxSuccessors and maxSuccessorBytes limit the successors of all messages in one Publish call.
const (
	maxSuccessors     = 256
	maxSuccessorBytes = 512 << 10
)

// sender publishes batches to one subscriber, and passes the result of each delivery to the recorder.
type sender struct {
	cfg        *Config
	subscriber string
	queue      *queue
	dest       destination
	publisher  *pausablePublisher
	recorder   *resultRecorder
	// loadOutage rate-limits the log messages about failed reads of events. subscriberDown does the same for messages about a
	// subscriber that accepts nothing.
	loadOutage, subscriberDown *model.OutageLogger
}

func newSender(rec *resultRecorder, dest destination, publisher *pausablePublisher) *sender {
	return &sender{
		cfg: rec.cfg, subscriber: rec.subscriber, queue: rec.queue, dest: dest, publisher: publisher, recorder: rec,
		loadOutage:     model.NewOutageLogger(rec.cfg.Log, "events can be read again", "subscriber", rec.subscriber),
		subscriberDown: model.NewOutageLogger(rec.cfg.Log, "a subscriber accepts events again", "subscriber", rec.subscriber),
	}
}

// publishAttempt describes one Publish call for a batch of deliveries, and holds its results.
type publishAttempt struct {
	// instance is the instance of the subscriber's module that gets the batch.
	instance string
	// noWait tells the subscriber to handle the event only if its handler can start at once. It is set when the relay offers an event
	// to a second instance, because the first instance is busy.
	noWait bool
	began  time.Time
	// sent has the deliveries that were published, and events has their events in the same order.
	sent   []*queuedDelivery
	events []*model.Event
	// failures has the error of each delivery, and is nil if all succeeded. err is set instead if the results are unknown.
	failures []error
	err      error
}

// sentSuccessors are the deliveries behind publishAttempt.sent[head], with their events. The first few or all are in attached.
type sentSuccessors struct {
	head       int
	deliveries []*queuedDelivery
	events     []*model.Event
	attached   *model.Successors
}

// allPostponed reports whether the subscriber has postponed every delivery. A pause that a handler has requested does not count, because
// it concerns only that event.
func (a publishAttempt) allPostponed() bool {
	return a.failures != nil && !slices.ContainsFunc(a.failures, func(err error) bool {
		if err == nil {
			return true
		}
		f := model.FailureOf(err)
		return f.Verdict != model.VerdictPostponed || f.Pause > 0
	})
}

// cut divides an attempt after its first n deliveries.
func (a publishAttempt) cut(n int) (first, rest publishAttempt) {
	first, rest = a, a
	first.sent, rest.sent = a.sent[:n], a.sent[n:]
	first.events, rest.events = a.events[:n], a.events[n:]
	if a.failures != nil {
		first.failures, rest.failures = a.failures[:n], a.failures[n:]
	}
	return first, rest
}

// waitsAside reports whether the response to a job comes from model.NewAsideError.
func (a publishAttempt) waitsAside() bool {
	return a.failures != nil && a.failures[0] != nil && model.FailureOf(a.failures[0]).Awaited() != ""
}

// deliver sends a batch and records each result. If the subscriber is still handling an event in a background job, deliver polls for
// the result by sending the event again.
func (s *sender) deliver(ctx context.Context, batch []*queuedDelivery) {
	instance, retryNowCalls := batch[0].instance, s.queue.retryNowCalls.Load()
	subqueues := make([]*subqueue, len(batch)) // a job may leave its subqueue to wait aside
	for i, d := range batch {
		subqueues[i] = d.subqueue
	}
	running, queued := s.send(ctx, batch, publishAttempt{instance: instance})
	s.queue.endProbe(batch)
	if s.queue.retryNowCalls.Load() != retryNowCalls { // the subscriber has appeared while the batch went to its old address
		s.queue.skipPauses()
	}
	for _, d := range running {
		s.recorder.clearPause(d)
	}
	for {
		if queued {
			instance, running = s.tryOtherInstance(ctx, instance, running)
		}
		if len(running) > 0 {
			running = s.waitForNextJobPoll(ctx, running)
		}
		if len(running) == 0 {
			break
		}
		running, queued = s.send(ctx, running, publishAttempt{instance: instance})
	}
	s.dest.releaseInstance(instance)
	s.queue.endSending(subqueues)
}

// waitForNextJobPoll waits until it is time to poll again for the results of events that the subscriber is still handling. It returns the
// deliveries to poll for. Deliveries that were dropped or became stale meanwhile go back to the queue instead. If ctx has ended, all
// deliveries go back.
func (s *sender) waitForNextJobPoll(ctx context.Context, running []*queuedDelivery) []*queuedDelivery {
	s.queue.wakeDeliveryLoop() // the response may have ended a backoff, or unblocked other keys
	_ = wake.Sleep(ctx, jobs.PollInterval)
	return slices.DeleteFunc(running, func(d *queuedDelivery) bool {
		s.queue.mu.Lock()
		isRemoved, isOutdated := d.removed, d.outdated
		s.queue.mu.Unlock()
		abandoned := ctx.Err() != nil || isRemoved || isOutdated && !s.isAwaitedByRetry(ctx, d)
		if abandoned {
			s.queue.requeue(d, func() time.Time { return time.Time{} })
		}
		return abandoned
	})
}

// tryOtherInstance tries to move an event that is waiting at a busy instance to another instance. It returns the instance that has the
// event afterwards.
//
// The event moves only if its handler can start there at once, because other nodes may have filled that instance too. An event that
// moved from queue to queue would never reach the front.
func (s *sender) tryOtherInstance(ctx context.Context, from string, job []*queuedDelivery) (instance string, running []*queuedDelivery) {
	to, ok := s.dest.reserveOtherInstance(from)
	if !ok {
		return from, job
	}
	running, queued := s.send(ctx, job, publishAttempt{instance: to, noWait: true})
	if queued {
		from, to = to, from
	}
	s.dest.releaseInstance(from)
	return to, running
}

// send publishes a batch once and records the results. running has the deliveries that the subscriber is still handling in the
// background. queued is true if the last of these deliveries is still waiting for its handler to start.
func (s *sender) send(relayCtx context.Context, batch []*queuedDelivery, a publishAttempt) (running []*queuedDelivery, queued bool) {
	ctx, endSend := s.dest.sendContext(relayCtx, a.instance)
	defer endSend()
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Settings.Timeout+responseGrace)
	defer cancel()
	messages := s.buildMessages(ctx, batch, &a)
	if len(messages) == 0 {
		return nil, false
	}
	successors := s.attachSuccessors(ctx, a.sent, messages)
	a.began = time.Now()
	a.failures, a.err = s.publisher.publish(ctx, messages)
	s.recordSuccessors(a, successors)
	action := s.dest.onPublishResult(relayCtx, a)
	s.honorRequestedPause(ctx, a)
	if s.dest.runsJobs() && a.waitsAside() {
		s.queue.setAside(a.sent[0], model.FailureOf(a.failures[0]))
	}
	switch {
	case action == leaveRunning || action == leaveQueued:
		return a.sent, action == leaveQueued
	case action == retryOnOtherInstance:
		s.recorder.metrics.countOutcome("unreachable", 1)
		s.queue.requeue(a.sent[0], func() time.Time { return time.Time{} })
		return nil, false
	case a.err != nil:
		s.cfg.Log.DebugContext(ctx, "could not reach a subscriber", "subscriber", s.subscriber, "err", a.err)
		s.backOff(ctx, a.sent, "unreachable", a.err, false)
		return nil, false
	}
	for len(a.sent) > 0 {
		var part publishAttempt
		part, a = a.cut(s.countFailingTogether(a.sent))
		partRunning, partQueued := s.recordResponses(ctx, part)
		running = append(running, partRunning...)
		queued = partQueued
	}
	return running, queued
}

// countFailingTogether returns how many deliveries at the start of a batch share a backoff. A batch has those of each tenant in a row.
func (s *sender) countFailingTogether(sent []*queuedDelivery) int {
	if !s.queue.keys.backsOffByTenant {
		return len(sent)
	}
	if i := slices.IndexFunc(sent, func(d *queuedDelivery) bool { return d.subqueue != sent[0].subqueue }); i >= 0 {
		return i
	}
	return len(sent)
}

// recordResponses records the subscriber's responses to deliveries that share a backoff. Its results are those of send.
func (s *sender) recordResponses(ctx context.Context, a publishAttempt) (running []*queuedDelivery, queued bool) {
	switch {
	case !a.allPostponed():
		if s.queue.recordAcceptedDelivery(a.sent[0].subqueue, s.dest.successResetsBackoff()) {
			s.subscriberDown.RecordRecovery(ctx)
		}
	case s.queue.subscriberSeemsDown(a.sent):
		s.dest.onPostponed(a)
		s.backOff(ctx, a.sent, "postponed", a.failures[0], s.queue.keys.backsOffByTenant)
		return nil, false
	}
	for i, d := range a.sent {
		if a.failures == nil || a.failures[i] == nil {
			s.recorder.recordSuccess(d, a.events[i])
		} else if v := model.VerdictOf(a.failures[i]); v == model.VerdictJobRunning || v == model.VerdictJobQueued {
			running, queued = append(running, d), v == model.VerdictJobQueued
		} else {
			s.recorder.recordFailure(d, a.failures[i])
		}
	}
	return running, queued
}

// buildMessages converts a batch into watermill messages, and records the included deliveries and events in a.sent and a.events.
//
// A delivery becomes a dead letter instead if its event is no longer in the log, if it is overtaken, or if an operator has listed the event
// in Settings.Park. If the events cannot be read, the whole batch returns to the queue.
func (s *sender) buildMessages(ctx context.Context, batch []*queuedDelivery, a *publishAttempt) []*message.Message {
	events, err := s.loadEvents(ctx, batch)
	s.loadOutage.RecordResult(context.Background(), "could not read events", err) //nolint:contextcheck // the end of ctx is a failure too
	if err != nil {
		s.backOff(ctx, batch, "unreachable", fmt.Errorf("could not read events: %w", err), false)
		return nil
	}
	refusals, err := s.checkRetried(ctx, batch)
	if err != nil {
		s.backOff(ctx, batch, "unreachable", fmt.Errorf("could not check the order of retried events: %w", err), false)
		return nil
	}
	messages := make([]*message.Message, 0, len(batch))
	a.events = events[:0]
	for i, d := range batch {
		switch e := events[i]; {
		case s.recorder.dropIfClosed(d, e):
		case e == nil:
			s.recorder.recordFailure(d, model.NewRefusedError(model.VerdictPermanent, "the event is no longer in the log"))
		case slices.Contains(s.cfg.Settings.Park, e.ID):
			s.recorder.recordFailure(d, model.NewRefusedError(model.VerdictPermanent, "the setting delivery.park names the event"))
		case refusals[d] != nil:
			s.recorder.recordFailure(d, refusals[d])
		case s.intercept(ctx, d, e):
		default:
			messages, a.sent, a.events = append(messages, s.publisher.newMessage(ctx, e, d.Replay)), append(a.sent, d), append(a.events, e)
		}
	}
	if a.noWait && len(messages) > 0 {
		messages[0].Metadata[model.AttrNoWait] = "true"
	}
	s.queue.mu.Lock() // an operator's retry resets Attempts
	defer s.queue.mu.Unlock()
	for i, d := range a.sent {
		if d.Attempts > 0 {
			messages[i].Metadata[model.AttrFailures] = strconv.Itoa(d.Attempts)
		}
		s.dest.addMetadata(messages[i], d)
		if jobs.IsLastAttempt(d.Attempts, s.recorder.retryDelays) {
			messages[i].Metadata[model.AttrLastAttempt] = "true"
		}
	}
	return messages
}

// attachSuccessors attaches the next events of each head's key to the head's message. Jobs and outlets get none.
func (s *sender) attachSuccessors(ctx context.Context, heads []*queuedDelivery, messages []*message.Message) (sent []sentSuccessors) {
	if !s.dest.takesSuccessors() || s.cfg.Interceptor != nil {
		return nil
	}
	var all []*queuedDelivery
	s.queue.mu.Lock()
	busyKeys := slices.DeleteFunc(slices.Clone(heads), func(head *queuedDelivery) bool { return len(s.queue.keys.byKey[head.Key]) < minBusyKeyQueue })
	for i, head := range heads {
		if next := s.queue.keys.successorsOf(head, maxSuccessors/max(len(busyKeys), 1)); next != nil && !head.outdated {
			all = append(all, next...)
			sent = append(sent, sentSuccessors{head: i, deliveries: next})
		}
	}
	s.queue.mu.Unlock()
	events, _ := s.loadEvents(ctx, all) // an event that is missing is read again for its own message, which reports the error
	size := 0
	for i, next := range sent {
		sent[i].events = events[:len(next.deliveries)]
		events = events[len(next.deliveries):]
		var attached []*message.Message
		for j, e := range sent[i].events {
			if e == nil || slices.Contains(s.cfg.Settings.Park, e.ID) {
				break
			}
			size += len(e.Data) + len(e.Cause) + len(e.Key)
			if size <= maxSuccessorBytes {
				attached = append(attached, s.publisher.newMessage(ctx, e, next.deliveries[j].Replay))
			}
		}
		sent[i].attached = model.AttachSuccessors(messages[next.head], attached)
	}
	return sent
}

// recordSuccessors finishes the successors that the subscriber has committed. Their heads must still be in flight.
func (s *sender) recordSuccessors(a publishAttempt, sent []sentSuccessors) {
	for _, next := range sent {
		committed := int(min(next.attached.Committed.Load(), uint32(len(next.attached.Messages))))
		s.queue.mu.Lock()
		removed := s.queue.keys.removeSuccessors(a.sent[next.head], next.deliveries, committed)
		s.queue.mu.Unlock()
		for i := range removed {
			s.recorder.recordDelivered(next.deliveries[i], next.events[i])
		}
	}
}

// intercept offers an event to Config.Interceptor. If that takes the event, intercept records the result and returns true.
func (s *sender) intercept(ctx context.Context, d *queuedDelivery, e *model.Event) bool {
	if s.cfg.Interceptor == nil {
		return false
	}
	intercepted, err := s.cfg.Interceptor(ctx, e)
	switch {
	case intercepted && err == nil:
		s.recorder.recordSuccess(d, e)
	case intercepted:
		s.recorder.recordFailure(d, err)
	}
	return intercepted
}

// loadEvents returns the event of each delivery in a batch. Events that are not in memory are read from the log.
func (s *sender) loadEvents(ctx context.Context, batch []*queuedDelivery) ([]*model.Event, error) {
	events := make([]*model.Event, len(batch))
	var missing []*model.Delivery
	var indexes []int
	for i, d := range batch {
		if events[i] = d.Event; d.Event == nil {
			missing, indexes = append(missing, &model.Delivery{ID: d.ID, EventID: d.EventID}), append(indexes, i)
		}
	}
	if len(missing) == 0 {
		return events, nil
	}
	err := s.cfg.Ports.Log.Load(ctx, missing)
	for i, d := range missing {
		events[indexes[i]] = d.Event
	}
	return events, err
}

// backOff puts a batch back into the queue without counting a failed attempt, and pauses its group, or only its subqueue. outcome, such as
// "unreachable", is the label under which the metrics count the batch.
func (s *sender) backOff(ctx context.Context, batch []*queuedDelivery, outcome string, reason error, onlySubqueue bool) {
	s.recorder.metrics.countOutcome(outcome, len(batch))
	s.recorder.savePause(batch[0], reason, onlySubqueue)
	if s.queue.requeueAndBackOff(batch, reason, onlySubqueue) && s.subscriberDown.RecordFailure(reason) {
		attrs := []any{"subscriber", s.subscriber, "err", reason}
		if onlySubqueue {
			attrs = tenancy.LogAttrs(batch[0].Key, attrs...)
		}
		if !s.cfg.reaches(s.subscriber) {
			attrs = append(attrs, "hint", "start a node of its module; if one runs, check that it has joined this node (holon members)")
		}
		s.cfg.Log.WarnContext(ctx, "a subscriber accepts no events, so they wait", attrs...)
	}
}

// honorRequestedPause pauses the queue if the publisher has returned an events.RetryAfter error. If there are several such errors, the
// longest pause applies.
func (s *sender) honorRequestedPause(ctx context.Context, a publishAttempt) {
	pause, reason := min(model.RateLimitOf(a.err).Pause, maxRequestedPause), a.err
	refused := a.sent[0]
	for i, err := range a.failures {
		if requested := model.RateLimitOf(err).Pause; requested > pause {
			pause, reason = min(requested, maxRequestedPause), err
			refused = a.sent[i]
		}
	}
	if pause <= 0 {
		return
	}
	s.recorder.savePause(refused, reason, false)
	s.queue.pauseFor(a.sent[0].subqueue.group, pause, reason)
	if pause > maxPause && s.subscriberDown.RecordFailure(reason) {
		s.cfg.Log.WarnContext(ctx, "a subscriber has requested a pause, so its events wait", "subscriber", s.subscriber, "pause", pause, "err", reason,
			"hint", "to end the pause: holon events retry --subscriber "+s.subscriber)
	}
}

var (
	// errDraining refuses a Publish on a draining node, because another node may take over its deliveries at any moment.
	errDraining = errors.New("this node is draining and delivers no events (holon undrain)")
	// errHeld refuses a Publish while the relay is paused by Relay.PauseSending, before the module moves to another node.
	errHeld = errors.New("the module is about to move")
	// errFaultyPublisher is wrapped by the error of a Publish that panicked or returned the wrong number of results.
	errFaultyPublisher = errors.New("the publisher is faulty")
)

// pausablePublisher wraps Config.Publisher for one subscriber. It refuses to publish while the relay is paused or the node is draining.
// It also converts panics and malformed results into errors, because the publisher may be third-party code.
type pausablePublisher struct {
	cfg        *Config
	subscriber string
	// sends counts the running Publish calls, and draining is true while the node is draining. Both point to fields of the Relay.
	sends    *wake.InFlight
	draining *atomic.Bool
	outage   *model.OutageLogger
}

func newPausablePublisher(cfg *Config, subscriber string, sends *wake.InFlight, draining *atomic.Bool) *pausablePublisher {
	outage := model.NewOutageLogger(cfg.Log, "the publisher works again", "subscriber", subscriber)
	return &pausablePublisher{cfg: cfg, subscriber: subscriber, sends: sends, draining: draining, outage: outage}
}

func (p *pausablePublisher) newMessage(ctx context.Context, e *model.Event, replay string) *message.Message {
	_, isOutlet := p.cfg.Outlets[p.subscriber]
	// If a restore brings a staged row back, its event gets a new id. Only the row's id shows that the event is a repeat.
	stableID := e.ID
	if p.cfg.StagesEvents {
		stableID = cmp.Or(model.EnvelopeOf(e).SourceID, e.ID)
	}
	m := model.ToMessage(e, replay)
	if isOutlet {
		m.Metadata[model.AttrID] = stableID
	}
	if p.cfg.Release != "" {
		m.Metadata[model.AttrRelease] = p.cfg.Release
	}
	history := p.cfg.Ports.History
	if !isOutlet && history.RemovedFields(e.Topic) != nil {
		m.Metadata[model.AttrRemovedFields] = strings.Join(history.RemovedFields(e.Topic), ",")
	}
	if names, lastID := history.OtherNames(p.subscriber, e.Topic); names != nil && min(e.ID, stableID) <= lastID {
		m.Metadata[model.AttrOtherNames] = strings.Join(names, ",")
	}
	m.SetContext(ctx)
	return m
}

// publish sends messages to the subscriber. failures has the error of each message, and is nil if all succeeded. err is set instead if
// the results are unknown.
func (p *pausablePublisher) publish(ctx context.Context, messages []*message.Message) (failures []error, err error) {
	if p.draining.Load() {
		return nil, errDraining
	}
	if !p.sends.Begin() {
		return nil, errHeld
	}
	defer p.sends.End()
	defer func() {
		if r := recover(); r != nil {
			failures, err = nil, fmt.Errorf("%w: panic: %v\n%s", errFaultyPublisher, r, debug.Stack())
		}
		if errors.Is(err, errFaultyPublisher) {
			p.outage.RecordResult(context.WithoutCancel(ctx), "the publisher panicked or returned the wrong number of results", err)
		} else {
			p.outage.RecordRecovery(ctx)
		}
	}()
	err = p.cfg.Publisher.Publish(p.subscriber, messages...)
	partial, ok := errors.AsType[*model.PartialError](err)
	switch {
	case !ok:
		return nil, err
	case len(partial.Errs) != len(messages):
		return nil, fmt.Errorf("%w: %d results for %d messages", errFaultyPublisher, len(partial.Errs), len(messages))
	default:
		return partial.Errs, nil
	}
}

// publishWithoutStoring sends events directly to the subscriber, without storing or retrying them. It returns all their errors joined.
func (p *pausablePublisher) publishWithoutStoring(ctx context.Context, deliveries []model.Delivery) error {
	messages := make([]*message.Message, len(deliveries))
	for i, d := range deliveries {
		messages[i] = p.newMessage(ctx, d.Event, d.Replay)
	}
	failures, err := p.publish(ctx, messages)
	return errors.Join(errors.Join(failures...), err)
}
