package events

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"holon/transport/contract"
	"holon/transport/status"
)

// subscriberHandler is one subscriber at work.
type subscriberHandler struct {
	intake       *Consumer
	subscriber   contract.Subscriber
	byTopic      map[string]Handler
	forget       func(context.Context, []string) error // nil for a subscriber that cannot
	handlingTime func() prometheus.Observer
	tracer       trace.Tracer // nil for none
	// upgradeWarning are events of later releases.
	upgradeWarning trouble
	jobs           *jobRunner
	// responder is nil for a subscriber that cannot be compared.
	responder *asked
	// middleware is nil for a subscriber without any.
	middleware message.HandlerFunc
}

func newSubscriberHandler(in *Consumer, s Subscription, declared contract.Subscriber) (*subscriberHandler, error) {
	h := &subscriberHandler{intake: in, subscriber: declared, byTopic: make(map[string]Handler, len(s.handlers)),
		handlingTime: lazyHistogram(in.params.Metrics.handlingTime, s.Name), middleware: buildChain(in.params.Middleware)}
	if in.params.Tracer != nil {
		h.tracer = in.params.Tracer.Tracer(tracerName)
	}
	h.jobs = newJobRunner(h)
	in.params.Metrics.watchJobs(h.jobs, false)
	errs := []error{validateLimits(declared)}
	for _, handler := range s.handlers {
		if handler.forget != nil {
			h.forget = handler.forget
			continue
		}
		if _, twice := h.byTopic[handler.topic.Name]; twice {
			errs = append(errs, fmt.Errorf("subscriber %q handles %q twice", s.Name, handler.topic.Name))
		}
		if !slices.ContainsFunc(declared.Topics, func(t contract.AnyTopic) bool { return t.Info().Name == handler.topic.Name }) {
			errs = append(errs, fmt.Errorf("subscriber %q handles %q and does not declare that it listens to it", s.Name, handler.topic.Name))
		}
		h.byTopic[handler.topic.Name] = handler
	}
	errs = append(errs, validateForget(declared, h.forget != nil))
	for _, t := range declared.Topics {
		info := t.Info()
		handler, ok := h.byTopic[info.Name]
		switch {
		case !ok:
			errs = append(errs, fmt.Errorf("subscriber %q listens to %q and has no handler for it (events.On)", s.Name, info.Name))
		case handler.topic != info:
			errs = append(errs, fmt.Errorf("subscriber %q listens to %q and handles another shape of it", s.Name, info.Name))
		}
	}
	return h, errors.Join(errs...)
}

// handle runs for every message. The error is for the router, which says no more than that there was one; why travels
// on the message.
func (h *subscriberHandler) handle(m *message.Message) error {
	started := time.Now()
	ctx := m.Context()
	e, replay, err := fromMessage(m)
	if err != nil {
		err = fmt.Errorf("%w: %w", errPermanent, err)
		h.intake.params.Log.ErrorContext(ctx, "could not decode an event", "subscriber", h.subscriber.Name, "err", err)
		nack(m, err)
		return err
	}
	ctx, span := h.startSpan(withTrace(ctx, e.Trace), e)
	ctx = contract.WithCause(ctx, e.ID)
	ran, err := h.dispatch(ctx, e, replay, m.Metadata)
	if errors.Is(err, errJobRunning) {
		span.End()
		nack(m, err)
		return err
	}
	endSpan(span, ran, err)
	duration := time.Since(started)
	h.handlingTime().Observe(duration.Seconds())
	if err != nil {
		level := slog.LevelWarn
		if v := classify(err); v == verdictPostponed || v == verdictNeedsUpgrade {
			level = slog.LevelDebug // it comes again and again, and the backlog's age tells
		}
		if _, later := errors.AsType[*needsUpgradeError](err); later && h.upgradeWarning.again(err) {
			level = slog.LevelWarn // somebody has to upgrade this node
		}
		h.intake.params.Log.Log(ctx, level, "subscriber returned an error", append(h.logAttrs(e), "took", duration, "err", err)...)
		nack(m, err)
		return err
	}
	if log := h.intake.params.Log; log.Enabled(ctx, levelHandled) {
		log.Log(ctx, levelHandled, "event handled", append(h.logAttrs(e), "again", !ran, "took", duration)...)
	}
	return nil
}

// logAttrs are what the log lines of a handler say of the event; the trace comes with the context.
func (h *subscriberHandler) logAttrs(e *Event) []any {
	out := []any{"subscriber", h.subscriber.Name, "topic", e.Topic, "event", e.ID, "key", e.Key, "version", e.Version}
	if e.Cause != "" {
		out = append(out, "cause", e.Cause)
	}
	return out
}

// dispatch runs the handler in one transaction with the receipt. A handler's panic is its own refusal.
func (h *subscriberHandler) dispatch(ctx context.Context, e *Event, replay string, attrs message.Metadata) (ran bool, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = status.Wrap(fmt.Errorf("panic: %v\n%s", r, debug.Stack()))
		}
	}()
	handler, err := h.handlerFor(e, attrs[attrRelease])
	if err != nil {
		return false, err
	}
	r := Receipt{Subscriber: h.subscriber.Name, Event: e.ID, Replay: replay}
	switch {
	case h.forget == nil:
		r.Timer = e.Timer // a subscriber that forgets loses the timer's first effect after a restore, and needs the second
	case !strings.HasPrefix(replay, currentStatePrefix):
		r.Key = e.Key
	}
	if handler.prepare != nil || h.middleware != nil {
		return h.jobs.await(ctx, r, e, handler, attrs[attrNoWait] != "")
	}
	ctx, cancel := context.WithTimeout(ctx, h.intake.params.Settings.Timeout)
	defer cancel()
	return h.intake.writer.runOnce(ctx, r,
		func(ctx context.Context) error { return handler.handle(ctx, e) })
}

// needsUpgradeError says that an event is of a later release than its subscriber's node. It waits until that node is upgraded, as it
// would for a module that is away: parked it would be forgotten, and handled it would be half understood.
//
// So a subscriber keeps a handler for each topic of which events may still be open, or an operator drops those.
type needsUpgradeError struct {
	subscriber, topic string
	// schema is the event's, knows the subscriber's, 0 where it does not know the topic.
	schema, knownSchema int
	// publisherRelease and ours are the releases, "" where one is not known.
	publisherRelease, subscriberRelease string
}

func (e *needsUpgradeError) Error() string {
	knows := "does not know the topic"
	if e.knownSchema > 0 {
		knows = fmt.Sprintf("knows schema %d", e.knownSchema)
	}
	return fmt.Sprintf("%s (schema %d%s) waits for an upgrade: subscriber %s%s %s",
		e.topic, e.schema, releaseSuffix(e.publisherRelease), e.subscriber, releaseSuffix(e.subscriberRelease), knows)
}

// As lets status.From see what it means to the relay: not now.
func (e *needsUpgradeError) As(target any) bool {
	s, ok := target.(**status.Error)
	if ok {
		*s = status.New(status.Unavailable, "later_release", "%s", e.Error())
	}
	return ok
}

func releaseSuffix(release string) string {
	if release == "" {
		return ""
	}
	return " of release " + release
}

// handlerFor returns the handler of an event, or a *needsUpgradeError when this release cannot know what it means.
func (h *subscriberHandler) handlerFor(e *Event, release string) (Handler, error) {
	handler, ok := h.byTopic[e.Topic]
	if ok && e.Schema <= handler.topic.Schema {
		return handler, nil
	}
	return Handler{}, &needsUpgradeError{
		subscriber: h.subscriber.Name, topic: e.Topic, schema: e.Schema, knownSchema: handler.topic.Schema,
		publisherRelease: release, subscriberRelease: h.intake.params.Release,
	}
}

const tracerName = "holon/transport/events"

// startSpan opens the span of an event's handling, below the request that announced the event. Without a provider nobody
// pays.
func (h *subscriberHandler) startSpan(ctx context.Context, e *Event) (context.Context, trace.Span) {
	if h.tracer == nil {
		return ctx, noop.Span{}
	}
	return h.tracer.Start(ctx, "process "+h.subscriber.Name,
		trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(
			attribute.String("messaging.system", "holon"),
			attribute.String("messaging.destination.name", e.Topic),
			attribute.String("messaging.message.id", e.ID),
			attribute.String("holon.subscriber", h.subscriber.Name),
			attribute.String("holon.key", e.Key)))
}

// endSpan says what came of it; ran is false when the event had been handled before.
func endSpan(span trace.Span, ran bool, err error) {
	if span.IsRecording() {
		if err != nil {
			span.SetStatus(codes.Error, status.From(err).Name())
		} else {
			span.SetAttributes(attribute.Bool("holon.again", !ran))
		}
	}
	span.End()
}
