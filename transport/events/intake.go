package events

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
)

// Consumer is the subscribing side of one module: a watermill Router whose handlers run once for every event.
type Consumer struct {
	module string
	params ConsumerParams
	inbox  inboxStore
	// inquired is nil for a Source that only brings messages.
	inquired inquiredSource
	handlers []*subscriberHandler
	writer   effectWriter
	// stopTimeout is how long Stop waits for handlers.
	stopTimeout time.Duration
	stop        func()
	// working are the jobs of all subscribers, and stopped ends their contexts. holder is the name in which they are claimed.
	// Handlers and questions count as working too. Once the intake is closed, none begins.
	working sync.WaitGroup
	stopped context.Context
	holder  string
	mu      sync.Mutex
	closed  bool
}

// ConsumerParams are what an Intake needs.
type ConsumerParams struct {
	Module string
	// Declared are the module's subscribers as others know them; Subscriptions must be exactly those.
	Declared      []contract.Subscriber
	Subscriptions []Subscription
	// Inbox should implement Store.
	Inbox Inbox
	// Middleware wraps the handling of each event, the first outermost.
	Middleware []message.HandlerMiddleware
	// Source is where the module's messages come from, under the subscriber's name as the topic. Only a *Local, or a value that embeds
	// one, brings a Publisher's questions too: with another, a new subscriber does not catch up, and none is compared after a restore.
	Source   message.Subscriber
	Settings Settings
	Log      *slog.Logger
	Metrics  *Metrics
	// Clock tells which receipts are old; nil for one of the intake's own.
	Clock *Clock
	// Release is the program's version, told when an event is of a later one; it may be empty.
	Release string
	// Tracer records how events are handled; nil for nobody.
	Tracer trace.TracerProvider
}

// NewConsumer checks the subscriptions against what was declared.
func NewConsumer(p ConsumerParams) (*Consumer, error) {
	if p.Clock == nil {
		p.Clock = NewClock(p.Log)
	}
	in := &Consumer{module: p.Module, params: p, stopTimeout: stopTimeout, holder: uuid.NewString()}
	var lacks missing
	in.inbox, in.inquired = adaptInbox(p.Inbox, &lacks), optional[inquiredSource](p.Source, nil, &lacks, catchingUp, comparison)
	lacks.warn(p.Log, p.Module, "give NewIntake an events.Store as its Inbox and an *events.Local as its Source")
	in.writer = effectWriter{inbox: p.Inbox, sizer: newBatchSizer(in.inbox.shared), watchdog: watchdog{timeout: p.Settings.Timeout, log: p.Log, stuck: make(map[Receipt]bool)}}
	var errs []error
	handled := make(map[string]bool)
	for _, s := range p.Subscriptions {
		at := slices.IndexFunc(p.Declared, func(d contract.Subscriber) bool { return d.Name == s.Name })
		switch {
		case s.Module() != p.Module:
			errs = append(errs, fmt.Errorf("module %q handles subscriber %q, which is not its own", p.Module, s.Name))
		case at < 0:
			errs = append(errs, fmt.Errorf("module %q handles subscriber %q and declares it nowhere", p.Module, s.Name))
		case handled[s.Name]:
			errs = append(errs, fmt.Errorf("module %q handles subscriber %q twice", p.Module, s.Name))
		default:
			handled[s.Name] = true
			h, err := newSubscriberHandler(in, s, p.Declared[at])
			in.handlers, errs = append(in.handlers, h), append(errs, err)
		}
	}
	for _, d := range p.Declared {
		if !handled[d.Name] {
			errs = append(errs, fmt.Errorf("module %q declares subscriber %q and handles it nowhere", p.Module, d.Name))
		}
	}
	return in, errors.Join(errs...)
}

// Module returns the name of the module.
func (c *Consumer) Module() string { return c.module }

// stopTimeout is how long handlers that are under way may take when the intake stops.
const stopTimeout = 10 * time.Second

// Start opens the module to events. They may come before it returns. A module that starts again gets a new intake, after the old one
// has stopped.
func (c *Consumer) Start(ctx context.Context) error {
	router, err := message.NewRouter(message.RouterConfig{CloseTimeout: c.stopTimeout}, routerLogger{c.params.Log})
	if err != nil {
		return fmt.Errorf("make the router of %s: %w", c.module, err)
	}
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopped, stopJobs := context.WithCancel(runCtx)
	c.stopped = stopped
	c.setClosed(false)
	var running sync.WaitGroup
	shutDown := func() {
		stopJobs()
		cancel()
		running.Wait()
		c.detach()
	}
	for _, h := range c.handlers {
		if err := h.listen(ctx); err != nil {
			shutDown()
			return err
		}
		router.AddConsumerHandler(h.subscriber.Name, h.subscriber.Name, unclosedSource{c.params.Source}, h.consume)
	}
	routerErr := make(chan error, 1)
	running.Go(func() { routerErr <- router.Run(runCtx) })
	running.Go(func() {
		tidy(runCtx, c.params.Clock, c.params.Log, "receipts", c.params.Settings.Keep+receiptGrace, c.params.Inbox.ForgetReceipts)
	})
	select {
	case <-router.Running():
	case err := <-routerErr:
		shutDown()
		return fmt.Errorf("run the router of %s: %w", c.module, err)
	}
	for _, h := range c.handlers {
		c.params.Metrics.watchJobs(h.jobs, true)
	}
	c.stop = func() {
		defer time.AfterFunc(c.stopTimeout/2, stopJobs).Stop()
		c.setClosed(true)
		if router.Close() != nil || !ended(&c.working, c.stopTimeout) {
			c.params.Log.Error("handlers still at work when the intake closed")
		}
		shutDown()
	}
	return nil
}

// Stop takes no more events and waits for the handlers that are at work. The contexts of preparations end after five seconds. Then
// the store may be closed, and neither the Metrics nor the Source refer to the intake.
func (c *Consumer) Stop() {
	if c.stop != nil {
		c.stop()
		c.stop = nil
	}
	c.detach()
}

// listen says since when the subscriber listens and answers questions for it, where that can be remembered and told.
func (h *subscriberHandler) listen(ctx context.Context) (err error) {
	inbox, source := h.intake.inbox.listener, h.intake.inquired
	if inbox == nil || source == nil {
		return nil
	}
	since := make(map[string]time.Time, len(h.byTopic))
	for topic := range h.byTopic {
		if since[topic], err = inbox.Listen(ctx, h.subscriber.Name, topic); err != nil {
			return err
		}
	}
	if h.responder, err = h.newAsked(ctx); err != nil {
		return err
	}
	source.attach(h, since)
	return nil
}

// detach has the Metrics and the Source forget the intake.
func (c *Consumer) detach() {
	for _, h := range c.handlers {
		c.params.Metrics.unwatchJobs(h.jobs)
		if c.inquired != nil {
			c.inquired.detach(h)
		}
	}
}

func (c *Consumer) setClosed(closed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = closed
}

// begin counts a handler or a question as working, or reports false if the intake is closed.
func (c *Consumer) begin() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.working.Add(1)
	}
	return !c.closed
}

// consume is the router's handler. The router does not wait for a message that arrives while it closes, so the intake does.
func (h *subscriberHandler) consume(m *message.Message) error {
	if !h.intake.begin() {
		nack(m, errStopping)
		return errStopping
	}
	defer h.intake.working.Done()
	return h.handle(m)
}

// unclosedSource keeps the router from closing what it does not own when it closes.
type unclosedSource struct{ message.Subscriber }

func (unclosedSource) Close() error { return nil }

// levelHandled is the level of the line that says an event was handled.
const levelHandled = slog.LevelDebug

// routerLogger keeps little of watermill's log, at debug level: what matters of it, this package says itself and with more.
type routerLogger struct{ log *slog.Logger }

// Error is of handlers, whose refusals this package logs itself.
func (l routerLogger) Error(msg string, err error, f watermill.LogFields) {
	l.Info(msg, f.Add(watermill.LogFields{"err": err}))
}

func (l routerLogger) Info(msg string, f watermill.LogFields) {
	l.log.Debug("watermill", append(fieldsToAttrs(f), "says", msg)...)
}

func (routerLogger) Debug(string, watermill.LogFields) {}
func (routerLogger) Trace(string, watermill.LogFields) {}

func (l routerLogger) With(f watermill.LogFields) watermill.LoggerAdapter {
	return routerLogger{l.log.With(fieldsToAttrs(f)...)}
}

func fieldsToAttrs(f watermill.LogFields) []any {
	out := make([]any, 0, 2*len(f))
	for _, name := range slices.Sorted(maps.Keys(f)) {
		out = append(out, name, f[name])
	}
	return out
}

var _ watermill.LoggerAdapter = routerLogger{}
