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

// handling is one subscriber at work.
type handling struct {
	intake     *Consumer
	subscriber contract.Subscriber
	byTopic    map[string]Handler
	forget     func(context.Context, []string) error // nil for a subscriber that cannot
	took       func() prometheus.Observer
	tracer     trace.Tracer // nil for none
	// later are events of later releases.
	later trouble
	jobs  *jobs
	// asked is nil for a subscriber that cannot be compared.
	asked *asked
	// middleware is nil for a subscriber without any.
	middleware message.HandlerFunc
}

func newHandling(in *Consumer, s Subscription, declared contract.Subscriber) (*handling, error) {
	h := &handling{intake: in, subscriber: declared, byTopic: make(map[string]Handler, len(s.handlers)),
		took: atFirstUse(in.params.Metrics.handling, s.Name), middleware: chain(in.params.Middleware)}
	if in.params.Tracer != nil {
		h.tracer = in.params.Tracer.Tracer(tracerName)
	}
	h.jobs = newJobs(h)
	in.params.Metrics.watchJobs(h.jobs, false)
	errs := []error{checkLimits(declared)}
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
	errs = append(errs, checkForget(declared, h.forget != nil))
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
func (h *handling) handle(m *message.Message) error {
	started := time.Now()
	ctx := m.Context()
	e, replay, err := fromMessage(m)
	if err != nil {
		err = fmt.Errorf("%w: %w", errHopeless, err)
		h.intake.params.Log.ErrorContext(ctx, "could not decode an event", "subscriber", h.subscriber.Name, "err", err)
		refuse(m, err)
		return err
	}
	ctx, span := h.startSpan(withTrace(ctx, e.Trace), e)
	ctx = contract.WithCause(ctx, e.ID)
	ran, err := h.once(ctx, e, replay, m.Metadata)
	if errors.Is(err, errWorking) {
		span.End()
		refuse(m, err)
		return err
	}
	endSpan(span, ran, err)
	took := time.Since(started)
	h.took().Observe(took.Seconds())
	if err != nil {
		level := slog.LevelWarn
		if v := judge(err); v == notNow || v == tooNew {
			level = slog.LevelDebug // it comes again and again, and the backlog's age tells
		}
		if _, later := errors.AsType[*laterError](err); later && h.later.again(err) {
			level = slog.LevelWarn // somebody has to upgrade this node
		}
		h.intake.params.Log.Log(ctx, level, "subscriber returned an error", append(h.attrs(e), "took", took, "err", err)...)
		refuse(m, err)
		return err
	}
	if log := h.intake.params.Log; log.Enabled(ctx, levelHandled) {
		log.Log(ctx, levelHandled, "event handled", append(h.attrs(e), "again", !ran, "took", took)...)
	}
	return nil
}

// attrs are what the log lines of a handler say of the event; the trace comes with the context.
func (h *handling) attrs(e *Event) []any {
	out := []any{"subscriber", h.subscriber.Name, "topic", e.Topic, "event", e.ID, "key", e.Key, "version", e.Version}
	if e.Cause != "" {
		out = append(out, "cause", e.Cause)
	}
	return out
}

// once runs the handler in one transaction with the receipt. A handler's panic is its own refusal.
func (h *handling) once(ctx context.Context, e *Event, replay string, attrs message.Metadata) (ran bool, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = status.Wrap(fmt.Errorf("panic: %v\n%s", r, debug.Stack()))
		}
	}()
	handler, err := h.understands(e, attrs[attrRelease])
	if err != nil {
		return false, err
	}
	r := Receipt{Subscriber: h.subscriber.Name, Event: e.ID, Replay: replay}
	switch {
	case h.forget == nil:
		r.Timer = e.Timer // a subscriber that forgets loses the timer's first effect after a restore, and needs the second
	case !strings.HasPrefix(replay, asIs):
		r.Key = e.Key
	}
	if handler.prepare != nil || h.middleware != nil {
		return h.jobs.await(ctx, r, e, handler, attrs[attrAtOnce] != "")
	}
	ctx, cancel := context.WithTimeout(ctx, h.intake.params.Settings.Timeout)
	defer cancel()
	return h.intake.applier.once(ctx, r,
		func(ctx context.Context) error { return handler.handle(ctx, e) })
}

// laterError says that an event is of a later release than its subscriber's node. It waits until that node is upgraded, as it
// would for a module that is away: parked it would be forgotten, and handled it would be half understood.
//
// So a subscriber keeps a handler for each topic of which events may still be open, or an operator drops those.
type laterError struct {
	subscriber, topic string
	// schema is the event's, knows the subscriber's, 0 where it does not know the topic.
	schema, knows int
	// theirs and ours are the releases, "" where one is not known.
	theirs, ours string
}

func (e *laterError) Error() string {
	knows := "does not know the topic"
	if e.knows > 0 {
		knows = fmt.Sprintf("knows schema %d", e.knows)
	}
	return fmt.Sprintf("%s (schema %d%s) waits for an upgrade: subscriber %s%s %s",
		e.topic, e.schema, ofRelease(e.theirs), e.subscriber, ofRelease(e.ours), knows)
}

// As lets status.From see what it means to the relay: not now.
func (e *laterError) As(target any) bool {
	s, ok := target.(**status.Error)
	if ok {
		*s = status.New(status.Unavailable, "later_release", "%s", e.Error())
	}
	return ok
}

func ofRelease(release string) string {
	if release == "" {
		return ""
	}
	return " of release " + release
}

// understands returns the handler of an event, or a *laterError when this release cannot know what it means.
func (h *handling) understands(e *Event, release string) (Handler, error) {
	handler, ok := h.byTopic[e.Topic]
	if ok && e.Schema <= handler.topic.Schema {
		return handler, nil
	}
	return Handler{}, &laterError{
		subscriber: h.subscriber.Name, topic: e.Topic, schema: e.Schema, knows: handler.topic.Schema,
		theirs: release, ours: h.intake.params.Release,
	}
}

const tracerName = "holon/transport/events"

// startSpan opens the span of an event's handling, below the request that announced the event. Without a provider nobody
// pays.
func (h *handling) startSpan(ctx context.Context, e *Event) (context.Context, trace.Span) {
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
