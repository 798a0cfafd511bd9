package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/reconcile"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tracedetail"
	"holon/transport/status"
)

// subscriberHandler handles the messages of one subscriber. It passes each event to the effectWriter, which runs the event's handler
// in a transaction. Events that need a preparation step or middleware go to the jobs.Runner first, which handles them in the background.
type subscriberHandler struct {
	cfg        *Config
	subscriber contract.Subscriber
	work       *workTracker
	writer     *effectWriter
	jobs       *jobs.Runner
	byTopic    map[string]Handler
	// middleware is the module's chain of event middleware, or nil if the module has none.
	middleware message.HandlerFunc
	// forget deletes the subscriber's data for some keys after a restore. It is nil if the subscriber has no modules.Forget handler.
	forget       func(context.Context, []string) error
	handlingTime func() prometheus.Observer
	// tracer is nil if tracing is off.
	tracer trace.Tracer
	// upgradeWarning rate-limits the warnings about events that this release is too old to handle.
	upgradeWarning model.OutageLogger
	// detach unregisters the subscriber from the message source.
	detach func()
}

// newSubscriberHandler validates the handlers against the declaration of their subscriber.
func newSubscriberHandler(c *Consumer, s contract.Subscriber, runner *jobs.Runner, handlers []Handler) (*subscriberHandler, error) {
	cfg := c.cfg
	middleware, err := buildMiddlewareChain(cfg.Middleware)
	if err != nil {
		return nil, err
	}
	h := &subscriberHandler{
		cfg: cfg, subscriber: s, work: c.work, writer: c.writer, jobs: runner, byTopic: make(map[string]Handler, len(handlers)),
		handlingTime: cfg.Metrics.HandlingTime(s.Name), middleware: middleware, detach: func() {},
	}
	if cfg.Tracer != nil {
		h.tracer = cfg.Tracer.Tracer(tracerName)
	}
	errs := []error{validateLimits(s)}
	for _, handler := range handlers {
		if handler.Forget != nil {
			h.forget = inSequence(h.forget, handler.Forget)
			continue
		}
		if earlier, twice := h.byTopic[handler.Topic.Name]; twice {
			if earlier.Topic != handler.Topic {
				errs = append(errs, fmt.Errorf("subscriber %q handles %q with two schemas or types", s.Name, handler.Topic.Name))
			} else if earlier.Prepare != nil && handler.Prepare != nil {
				errs = append(errs, fmt.Errorf("subscriber %q handles %q twice: give the second job a subscriber of its own, so that each has its own "+
					"retries: modules.Subscribe(contract.Subscriber{Name: %q}, modules.Job(…))", s.Name, handler.Topic.Name, s.Module()+".PURPOSE"))
			}
			handler = combineHandlers(earlier, handler)
		}
		if !slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return t.Info().Name == handler.Topic.Name }) {
			errs = append(errs, fmt.Errorf("subscriber %q handles %q and does not declare that it listens to it", s.Name, handler.Topic.Name))
		}
		h.byTopic[handler.Topic.Name] = handler
	}
	errs = append(errs, validateForgetHandler(s, h.forget != nil))
	h.widenForget()
	for _, t := range s.Topics {
		info := t.Info()
		handler, ok := h.byTopic[info.Name]
		switch {
		case !ok:
			errs = append(errs, fmt.Errorf("subscriber %q listens to %q and has no handler for it (modules.On)", s.Name, info.Name))
		case handler.Handle == nil:
			errs = append(errs, fmt.Errorf("subscriber %q has OnParked for %q, but no job or handler: put both into one modules.Subscribe", s.Name, info.Name))
		case handler.Topic != info:
			errs = append(errs, fmt.Errorf("subscriber %q listens to %q but its handler has another schema or type", s.Name, info.Name))
		}
	}
	return h, errors.Join(errs...)
}

// combineHandlers returns a handler that runs the functions of first, and then those of second.
func combineHandlers(first, second Handler) Handler {
	second.Prepare = inSequence(first.Prepare, second.Prepare)
	second.Handle = inSequence(first.Handle, second.Handle)
	second.Parked = inSequence(first.Parked, second.Parked)
	second.NeedsTransaction = first.NeedsTransaction || second.NeedsTransaction
	return second
}

// inSequence returns a function that calls first and, if that succeeds, second. If one of them is nil, it returns the other.
func inSequence[T any](first, second func(context.Context, T) error) func(context.Context, T) error {
	switch {
	case first == nil:
		return second
	case second == nil:
		return first
	}
	return func(ctx context.Context, value T) error {
		if err := first(ctx, value); err != nil {
			return err
		}
		return second(ctx, value)
	}
}

// registerWithSource registers the subscriber with the message source, so that publishing nodes can query it. They query when it first subscribed
// and, after a restore from a backup, which events it has handled.
func (h *subscriberHandler) registerWithSource(ctx context.Context) (err error) {
	name, since := h.subscriber.Name, make(map[string]time.Time, len(h.byTopic))
	for topic := range h.byTopic {
		if since[topic], err = h.cfg.Ports.CatchUp.RecordSubscription(ctx, name, topic); err != nil {
			return err
		}
	}
	var responder *reconcile.Responder
	if h.forget != nil {
		if responder, err = reconcile.NewResponder(ctx, name, h.cfg.Ports, h.forgetOpenTenants); err != nil {
			return err
		}
	}
	forRestores := func(ctx context.Context, req model.ReconcileRequest) (model.ReconcileResponse, error) {
		return h.respondToReconcileRequest(ctx, responder, req)
	}
	h.detach = h.cfg.Source.Attach(name, since, model.RouteRequests(h.respondToJobRequest, forRestores))
	return nil
}

// respondToJobRequest answers a publishing node that lists or cancels this subscriber's jobs.
func (h *subscriberHandler) respondToJobRequest(ctx context.Context, req model.JobRequest) ([]model.RunningJob, error) {
	ctx, end, err := h.beginRequest(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	return h.jobs.ListOrCancel(ctx, req)
}

// respondToReconcileRequest answers a publishing node that checks or repairs this subscriber after a restore from a backup.
func (h *subscriberHandler) respondToReconcileRequest(ctx context.Context, responder *reconcile.Responder, req model.ReconcileRequest) (model.ReconcileResponse, error) {
	if responder == nil && len(req.Events) == 0 {
		return model.ReconcileResponse{}, nil
	}
	ctx, end, err := h.beginRequest(ctx)
	if err != nil {
		return model.ReconcileResponse{}, err
	}
	defer end()
	if responder == nil {
		return h.listHandled(ctx, req.Events)
	}
	return responder.Respond(ctx, req)
}

// listHandled tells a publishing node which of some events this subscriber has handled.
func (h *subscriberHandler) listHandled(ctx context.Context, events []string) (model.ReconcileResponse, error) {
	missed, err := h.cfg.Ports.Reconcile.Missed(ctx, h.subscriber.Name, events)
	if err != nil {
		return model.ReconcileResponse{}, err
	}
	handled := slices.DeleteFunc(slices.Clone(events), func(id string) bool { return slices.Contains(missed, id) })
	return model.ReconcileResponse{Handled: handled}, nil
}

// beginRequest registers a publishing node's request. If the consumer stops meanwhile, it cancels the returned context and waits for the
// call of end.
func (h *subscriberHandler) beginRequest(ctx context.Context) (_ context.Context, end func(), err error) {
	if !h.work.requests.Begin() {
		return nil, nil, fmt.Errorf("request to %s: %w", h.subscriber.Name, bus.ErrNobody)
	}
	ctx, cancel := context.WithCancel(ctx)
	stopWatching := context.AfterFunc(h.work.stopping, cancel)
	return ctx, func() {
		stopWatching()
		cancel()
		h.work.requests.End()
	}, nil
}

// consume handles one message. The watermill router calls it in a new goroutine for each message, so several events can wait for
// the effectWriter at once. The router acks the message if consume returns nil.
//
// consume registers the message as running work, because the router does not wait for a message that arrives while it closes. After an
// error, it writes the reason into the message's metadata, because a nack carries no reason.
func (h *subscriberHandler) consume(m *message.Message) error {
	var err error = jobs.ErrStopping
	if h.work.requests.Begin() {
		defer h.work.requests.End()
		err = h.handle(m)
	}
	if err != nil {
		failure := jobs.FailureFor(err)
		m.Metadata[model.AttrVerdict] = string(failure.Verdict)
		m.Metadata[model.AttrReason] = failure.Reason
		m.Nack()
	}
	return err
}

// handle decodes a message and dispatches its event. It records the span, the duration and the log message.
func (h *subscriberHandler) handle(m *message.Message) error {
	started := time.Now()
	ctx := m.Context()
	e, replay, err := model.FromMessage(m)
	if err != nil {
		err = fmt.Errorf("%w: %w", model.ErrPermanent, err)
		h.cfg.Log.ErrorContext(ctx, "could not decode an event", "subscriber", h.subscriber.Name, "err", err)
		return err
	}
	e.RemovedFields = h.removedFields(e, m)
	ctx, tenantErr := h.contextOf(ctx, e)
	defer h.cfg.Ports.Closed.Track(ctx, e.Key).End()
	if h.isClosed(ctx, e) {
		return h.drop(ctx, e, replay)
	}
	ctx, span := h.startSpan(ctx, e)
	ctx = callctx.WithCause(jobs.WithAttemptOf(ctx, m.Metadata), e.ID)
	ran, err := h.dispatch(ctx, e, replay, m, tenantErr)
	if h.isClosed(ctx, e) { // since the dispatch began
		err = h.drop(ctx, e, replay)
	}
	if errors.Is(err, jobs.ErrRunning) {
		span.SetAttributes(attribute.Bool("holon.running", true))
		span.End()
		return err
	}
	if err != nil {
		err = h.explainMissingTenant(e, err)
	}
	if parksEvent(ctx, err) {
		err = h.runParkedHook(ctx, e, err)
	}
	endSpan(ctx, span, ran, err)
	duration := time.Since(started)
	h.handlingTime().Observe(duration.Seconds())
	if err != nil {
		level := slog.LevelWarn
		if v := jobs.VerdictForError(err); v == model.VerdictPostponed || v == model.VerdictNeedsUpgrade {
			level = slog.LevelDebug // this repeats often, and the age of the backlog shows it
		}
		if jobs.VerdictForError(err) == model.VerdictNeedsUpgrade && h.upgradeWarning.RecordFailure(err) {
			level = slog.LevelWarn // an operator has to upgrade this node
		}
		h.cfg.Log.Log(tracedetail.AsCause(ctx), level, "subscriber returned an error", append(model.LogAttrs(h.subscriber.Name, e), "took", duration, "err", err)...)
		return err
	}
	h.logHandled(ctx, e, ran, duration)
	return nil
}

func (h *subscriberHandler) logHandled(ctx context.Context, e *model.Event, ran bool, duration time.Duration) {
	if log := h.cfg.Log; log.Enabled(ctx, slog.LevelDebug) {
		log.Log(ctx, slog.LevelDebug, "event handled", append(model.LogAttrs(h.subscriber.Name, e), "again", !ran, "took", duration)...)
	}
}

// parksEvent reports whether the relay will park the event after an attempt with this result.
func parksEvent(ctx context.Context, err error) bool {
	return err != nil && jobs.FateOf(jobs.FailureFor(err), jobs.AttemptOf(ctx).Last) == jobs.Park
}

// runParkedHook calls the function of delivery.OnParked, if the topic has one, and returns the error for the relay. The relay learns of the
// failure only afterwards, so a crash in between cannot skip the function.
func (h *subscriberHandler) runParkedHook(ctx context.Context, e *model.Event, failure error) error {
	hook := h.byTopic[e.Topic].Parked
	if hook == nil {
		return failure
	}
	a := jobs.Attempt{Number: jobs.AttemptOf(ctx).Number, Last: true, Failure: jobs.FailureFor(failure).Reason}
	receipt := model.Receipt{Subscriber: h.subscriber.Name + "#parked", Event: uuid.NewV7().String()} // an event can be parked more than once
	_, err := h.writer.runDetached(jobs.WithAttempt(ctx, a), receipt, true, func(ctx context.Context) (err error) {
		defer model.RecoverPanic(&err)
		return hook(ctx, e)
	})
	if err == nil || model.IsUnavailable(err) { // the event is postponed until the function can run
		return cmp.Or(err, failure)
	}
	return fmt.Errorf("OnParked has failed too (%s): %w", model.FirstLine(err.Error(), model.MaxReasonLength/2), failure)
}

// dispatch runs the handler of the event's topic, in the transaction that also records the event as handled. A panic of the handler
// counts as a failed attempt. tenantErr is the error of contextOf, which counts only if this release can read the event.
func (h *subscriberHandler) dispatch(ctx context.Context, e *model.Event, replay string, m *message.Message, tenantErr error) (ran bool, err error) {
	defer model.RecoverPanic(&err)
	handler, err := h.handlerFor(e, m.Metadata[model.AttrRelease])
	if err != nil {
		return false, err
	}
	r := h.receiptFor(e, replay)
	if handled, err := h.wasHandledUnderOtherName(ctx, r, m); handled || err != nil {
		return false, err
	}
	if tenantErr != nil {
		return false, tenantErr
	}
	if handler.Prepare != nil || h.middleware != nil {
		return h.jobs.Await(ctx, jobs.Request{
			Receipt: r, Event: e, Round: m.Metadata[model.AttrRound], NoWait: m.Metadata[model.AttrNoWait] != "",
			HasPrepareFunc: handler.Prepare != nil, Work: &jobWork{owner: h, receipt: r, event: e, handler: handler},
			Owner: h.cfg.Ports.Closed.OwnerOf(e.Key, callctx.EncodedValuesOf(ctx)),
		})
	}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.Settings.Timeout)
	defer cancel()
	call := h.writer.newCall(ctx, r, func(ctx context.Context) error { return handler.Handle(ctx, e) })
	if s := model.SuccessorsOf(ctx); s != nil && h.cfg.SharedCommits {
		return h.runWithSuccessors(jobs.WithAttemptOf(m.Context(), m.Metadata), call, e.Module(), s) // all of them are first attempts
	}
	return h.writer.runWithReceipt(ctx, call)
}

// wasHandledUnderOtherName reports whether the handler has had the event in another release, in which it belongs to another subscriber.
func (h *subscriberHandler) wasHandledUnderOtherName(ctx context.Context, r model.Receipt, m *message.Message) (bool, error) {
	for _, name := range splitList(m.Metadata[model.AttrOtherNames]) {
		other := model.Receipt{Subscriber: name, Event: r.Event, Replay: r.Replay, Timer: r.Timer}
		if handled, err := h.cfg.Ports.History.HasHandled(ctx, other); handled || err != nil {
			return handled, err
		}
	}
	return false, nil
}

// removedFields returns the value for Event.RemovedFields. Either node may have the later release.
func (h *subscriberHandler) removedFields(e *model.Event, m *message.Message) []string {
	return append(splitList(m.Metadata[model.AttrRemovedFields]), h.cfg.Ports.History.RemovedFields(e.Topic)...)
}

// runWithSuccessors runs a handler call, and offers its batch the successors up to the first that needs more than a transaction. ctx must
// not have the trace or the values of the call's event.
func (h *subscriberHandler) runWithSuccessors(ctx context.Context, call *queuedHandlerCall, module string, s *model.Successors) (bool, error) {
	started := time.Now()
	for i, m := range s.Messages {
		e, replay, err := model.FromMessage(m)
		if err != nil || e.Module() != module || m.Metadata[model.AttrOtherNames] != "" {
			break
		}
		handler, err := h.handlerFor(e, "")
		if err != nil || handler.Prepare != nil {
			break
		}
		e.RemovedFields = h.removedFields(e, m)
		ctx, err := h.contextOf(ctx, e)
		if err != nil {
			break
		}
		defer h.cfg.Ports.Closed.Track(ctx, e.Key).End() // the events of a shared module's key may be for several tenants
		if h.isClosed(ctx, e) {
			break
		}
		ctx = callctx.WithCause(ctx, e.ID)
		startSpan := sync.OnceValues(func() (context.Context, trace.Span) { return h.startSpan(ctx, e) })
		next := h.writer.newCall(ctx, h.receiptFor(e, replay), func(ctx context.Context) (err error) {
			defer model.RecoverPanic(&err)
			s.Started.Store(true)
			spanCtx, _ := startSpan()
			return handler.Handle(trace.ContextWithSpan(ctx, trace.SpanFromContext(spanCtx)), e)
		})
		call.successors = append(call.successors, next)
		defer func() {
			if i < call.effect.SuccessorsDone {
				ctx, span := startSpan()
				endSpan(ctx, span, next.effect.IsNew, nil)
				h.handlingTime().Observe(time.Since(started).Seconds())
				h.logHandled(ctx, e, next.effect.IsNew, time.Since(started))
			} else if next.runs > 0 {
				_, span := startSpan()
				span.SetAttributes(attribute.Bool("holon.rolled_back", true))
				span.End()
			}
		}()
	}
	defer func() { s.Committed.Store(uint32(call.effect.SuccessorsDone)) }()
	return h.writer.runWithReceipt(call.effect.Context, call)
}

// receiptFor returns the receipt that records an event as handled.
func (h *subscriberHandler) receiptFor(e *model.Event, replay string) model.Receipt {
	r := model.Receipt{Subscriber: h.subscriber.Name, Event: e.ID, Replay: replay}
	switch {
	case h.forget == nil:
		// Not for a subscriber that forgets: a restore undoes the timer's first effect, so it needs the second.
		r.Timer = model.EnvelopeOf(e).SourceID
	case !strings.HasPrefix(replay, reconcile.CurrentStatePrefix):
		r.Key = tenancy.Repair(e.Key) // the publisher may run release 0.6
	}
	return r
}

func splitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// needsUpgradeError means that the subscriber's release has no handler for an event's topic, or is too old to know its schema. The event
// waits until the deploy has reached the other node. The alternatives are worse: a dead letter might be forgotten, and an old handler would
// understand the event only partly.
type needsUpgradeError struct {
	subscriber, topic string
	// schema is the version of the event's payload format, and knownSchema is the version that the subscriber knows. knownSchema is 0
	// if the subscriber does not know the topic.
	schema, knownSchema int
	// publisherRelease and subscriberRelease are the program versions of the two nodes. Each is empty if it is unknown.
	publisherRelease, subscriberRelease string
}

func (e *needsUpgradeError) Error() string {
	publisher := model.ReleaseSuffixForError(e.publisherRelease)
	subscriber := e.subscriber + model.ReleaseSuffixForError(e.subscriberRelease)
	if e.knownSchema == 0 {
		return fmt.Sprintf("%s waits: subscriber %s has no handler for it, so finish the deploy or drop the event", e.topic, subscriber)
	}
	return fmt.Sprintf("%s (schema %d%s) waits for an upgrade: subscriber %s knows schema %d", e.topic, e.schema, publisher, subscriber, e.knownSchema)
}

// Unwrap gives the error its verdict.
func (*needsUpgradeError) Unwrap() error { return jobs.ErrNeedsUpgrade }

// As makes the error count as a status error with the code Unavailable, for errors.As and status.From.
func (e *needsUpgradeError) As(target any) bool {
	s, ok := target.(**status.Error)
	if ok {
		*s = status.New(status.Unavailable, "later_release", "%s", e.Error())
	}
	return ok
}

// handlerFor returns the handler of an event, or a *needsUpgradeError if this release does not know its topic or schema.
func (h *subscriberHandler) handlerFor(e *model.Event, release string) (Handler, error) {
	handler, ok := h.byTopic[e.Topic]
	if ok && e.Schema <= handler.Topic.Schema {
		return handler, nil
	}
	return Handler{}, &needsUpgradeError{
		subscriber: h.subscriber.Name, topic: e.Topic, schema: e.Schema, knownSchema: handler.Topic.Schema,
		publisherRelease: release, subscriberRelease: h.cfg.Release,
	}
}

const tracerName = "holon/transport/events"

// startSpan starts the span of an event's handling, as a child of the request that published the event. It costs nothing if tracing is
// off.
func (h *subscriberHandler) startSpan(ctx context.Context, e *model.Event) (context.Context, trace.Span) {
	if h.tracer == nil {
		return ctx, noop.Span{}
	}
	return h.tracer.Start(ctx, "process "+h.subscriber.Name,
		trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(
			attribute.String("messaging.system", "holon"),
			attribute.String("messaging.destination.name", e.Topic),
			attribute.String("messaging.message.id", e.ID),
			attribute.String("holon.subscriber", h.subscriber.Name)),
		trace.WithAttributes(model.KeySpanAttrs(e.Key)...))
}

// endSpan records the result and ends the span. ran is false if the event had been handled before.
func endSpan(ctx context.Context, span trace.Span, ran bool, err error) {
	defer span.End()
	switch {
	case !span.IsRecording():
	case err == nil:
		span.SetAttributes(attribute.Bool("holon.again", !ran))
	case jobs.FailureFor(err).Pause > 0:
		span.SetAttributes(attribute.Stringer("holon.snoozed", jobs.FailureFor(err).Pause))
	case parksEvent(ctx, err):
		span.SetAttributes(attribute.Bool("holon.parked", true))
		fallthrough
	default:
		span.SetStatus(codes.Error, status.From(err).Name())
	}
}

// validateLimits rejects a subscriber whose declared Timeout, Concurrency or Retry is probably a mistake.
func validateLimits(s contract.Subscriber) error {
	switch {
	case s.Timeout != 0 && s.Timeout < time.Millisecond:
		return fmt.Errorf("subscriber %q has the Timeout %s: give it a unit, as in 5 * time.Minute, or leave it out", s.Name, s.Timeout)
	case s.Concurrency < 0 || s.Concurrency > jobs.MaxConcurrency:
		return fmt.Errorf("subscriber %q has the Concurrency %d: use 1 to %d, or leave it out", s.Name, s.Concurrency, jobs.MaxConcurrency)
	case len(s.Retry) > 20 || slices.ContainsFunc(s.Retry, func(d time.Duration) bool { return d < time.Millisecond || d > 24*time.Hour }):
		return fmt.Errorf("subscriber %q has the Retry %v: list up to 20 pauses, each from 1ms to 24h", s.Name, s.Retry)
	case s.Forgets && !jobs.LimitsOf(s).IsBatched(): // a correction after a restore would have to wait for the jobs, or they would undo it
		return fmt.Errorf("subscriber %q declares Forgets and a Timeout or Concurrency: give the long work a subscriber of its own", s.Name)
	}
	return nil
}

// validateForgetHandler checks a subscriber's support for deleting its data after a restore. The subscriber must have a modules.Forget
// handler if, and only if, its contract sets Forgets. Such a subscriber must also allow replays, and listen to only one module.
func validateForgetHandler(s contract.Subscriber, hasForget bool) error {
	switch {
	case s.Forgets && !hasForget:
		return fmt.Errorf("subscriber %q declares that it forgets and has no handler for that (modules.Forget)", s.Name)
	case hasForget && !s.Forgets:
		return fmt.Errorf("subscriber %q has modules.Forget and does not declare it (Forgets)", s.Name)
	case hasForget && !s.Replayable:
		return fmt.Errorf("subscriber %q has a Forget handler and is not Replayable: a correction sends it events again", s.Name)
	case !hasForget:
		return nil
	}
	for _, t := range s.Topics {
		if t.Info().Module() != s.Topics[0].Info().Module() {
			return fmt.Errorf("subscriber %q has a Forget handler and listens to several modules: a key would not identify its module", s.Name)
		}
	}
	return nil
}
