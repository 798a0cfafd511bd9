// Package consumer runs the handlers of a module's subscribers, so that each event has its effect once. It is holon's machinery.
//
// A [Consumer] runs a watermill router with one subscriberHandler (handler.go) for each subscriber. That decodes a message, finds the
// topic's handler, and passes it to the effectWriter (writer.go), which commits the effects of concurrent events together with their
// receipts. An event with a preparation or with middleware (middleware.go) first goes through the subscriber's jobRunner (job.go).
package consumer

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
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/events/internal/model"
	"holon/transport/wake"
)

// Config is what a Consumer needs. The consumer and its parts only read it.
type Config struct {
	// events.ConsumerParams documents the fields from Module to Tracer. Store is its field Ports.
	Module, Release string
	Store           *model.Ports
	Middleware      []message.HandlerMiddleware
	Source          message.Subscriber
	Settings        model.Settings
	Log             *slog.Logger
	Tracer          trace.TracerProvider
	// Attach is nil if the source or the inbox cannot serve a publisher's requests.
	Attach model.AttachFunc
	// Now returns the time by which receipts expire.
	Now     func() time.Time
	Metrics Metrics
}

// Metrics is the part of a node's metrics that a consumer updates.
type Metrics interface {
	// HandlingTime returns a subscriber's histogram, which is created on first use.
	HandlingTime(subscriber string) func() prometheus.Observer
	// ShowJobSlots reports the use of a subscriber's job slots until HideJobSlots is called. If the slots of an earlier consumer are
	// still reported, they are replaced only if replace is true.
	ShowJobSlots(subscriber string, slots chan struct{}, replace bool)
	HideJobSlots(subscriber string, slots chan struct{})
}

// Subscription is a subscriber together with its handlers.
type Subscription struct {
	contract.Subscriber
	Handlers []Handler
}

// Handler is a subscriber's code for one topic, or its Forget function.
type Handler struct {
	Topic contract.TopicInfo
	// Prepare runs before the transaction and may be nil. Handle runs in the transaction.
	Prepare, Handle func(context.Context, *model.Event) error
	// If Forget is set, the other fields are not.
	Forget func(ctx context.Context, keys []string) error
}

// Consumer runs the handlers of one module's subscribers in a watermill Router.
type Consumer struct {
	cfg      *Config
	handlers []*subscriberHandler
	work     *activeWork
	// stopTimeout is how long Stop waits for handlers.
	stopTimeout time.Duration
	// stop is nil before Start and after Stop.
	stop func()
}

// activeWork tracks the running work of a consumer, so that Stop can cancel it and wait for it.
type activeWork struct {
	// requests counts the messages and reconcile requests that are being handled. It is closed when the consumer stops.
	requests wake.InFlight
	// jobs is never closed, because an accepted message may start a job during the stop.
	jobs wake.InFlight
	// stopping ends when jobs and reconcile requests must give up. Start sets it.
	stopping context.Context
}

// New validates the subscriptions against the declared subscribers, and returns their consumer.
func New(cfg Config, declared []contract.Subscriber, subscriptions []Subscription) (*Consumer, error) {
	c := &Consumer{cfg: &cfg, work: new(activeWork), stopTimeout: model.StopTimeout}
	writer, claimHolder := newEffectWriter(c.cfg), uuid.NewString()
	var errs []error
	handled := make(map[string]bool)
	for _, s := range subscriptions {
		i := slices.IndexFunc(declared, func(d contract.Subscriber) bool { return d.Name == s.Name })
		switch {
		case s.Module() != cfg.Module:
			errs = append(errs, fmt.Errorf("module %q handles subscriber %q, which is not its own", cfg.Module, s.Name))
		case i < 0:
			errs = append(errs, fmt.Errorf("module %q handles subscriber %q but does not declare it", cfg.Module, s.Name))
		case handled[s.Name]:
			errs = append(errs, fmt.Errorf("module %q handles subscriber %q twice", cfg.Module, s.Name))
		default:
			handled[s.Name] = true
			jobs := newJobRunner(c.cfg, declared[i], c.work, writer, claimHolder)
			cfg.Metrics.ShowJobSlots(s.Name, jobs.slots, false)
			h, err := newSubscriberHandler(jobs, s.Handlers)
			c.handlers, errs = append(c.handlers, h), append(errs, err)
		}
	}
	for _, d := range declared {
		if !handled[d.Name] {
			errs = append(errs, fmt.Errorf("module %q declares subscriber %q but has no subscription for it", cfg.Module, d.Name))
		}
	}
	return c, errors.Join(errs...)
}

// SetStopTimeout sets how long Stop waits for handlers. It is for tests. It is not a method, because the alias events.Consumer would make a
// method public.
func SetStopTimeout(c *Consumer, d time.Duration) { c.stopTimeout = d }

// Module returns the name of the module.
func (c *Consumer) Module() string { return c.cfg.Module }

// Start subscribes to the module's events, which may arrive before it returns. A module that starts again gets a new consumer, after the
// old one has stopped.
func (c *Consumer) Start(ctx context.Context) error {
	router, err := message.NewRouter(message.RouterConfig{CloseTimeout: c.stopTimeout}, routerLogger{c.cfg.Log})
	if err != nil {
		return fmt.Errorf("create the router of %s: %w", c.cfg.Module, err)
	}
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopping, stopJobs := context.WithCancel(runCtx)
	c.work.stopping = stopping
	c.work.requests.Open()
	var running sync.WaitGroup
	shutDown := func() {
		stopJobs()
		cancel()
		running.Wait()
		c.detach()
	}
	for _, h := range c.handlers {
		if err := h.attach(ctx); err != nil {
			shutDown()
			return err
		}
		router.AddConsumerHandler(h.subscriber.Name, h.subscriber.Name, unclosedSource{c.cfg.Source}, h.consume)
	}
	routerErr := make(chan error, 1)
	running.Go(func() { routerErr <- router.Run(runCtx) })
	running.Go(func() {
		model.CleanUp(runCtx, c.cfg.Now, c.cfg.Log, "receipts", c.cfg.Settings.Keep+model.ReceiptGrace, c.cfg.Store.Inbox.ForgetReceipts)
	})
	select {
	case <-router.Running():
	case err := <-routerErr:
		shutDown()
		return fmt.Errorf("run the router of %s: %w", c.cfg.Module, err)
	}
	for _, h := range c.handlers {
		c.cfg.Metrics.ShowJobSlots(h.subscriber.Name, h.jobs.slots, true)
	}
	c.stop = func() {
		defer time.AfterFunc(c.stopTimeout/2, stopJobs).Stop()
		c.work.requests.Close()
		if router.Close() != nil || !c.work.wait(c.stopTimeout) {
			c.cfg.Log.Error("handlers were still running when the consumer stopped")
		}
		shutDown()
	}
	return nil
}

// Stop accepts no more events, and waits for the running handlers. The contexts of preparations end after five seconds. Afterwards the
// store may be closed, and neither the metrics nor the source refer to the consumer.
func (c *Consumer) Stop() {
	if c.stop != nil {
		c.stop()
		c.stop = nil
	}
	c.detach()
}

// detach removes the consumer from the metrics and from the source.
func (c *Consumer) detach() {
	for _, h := range c.handlers {
		c.cfg.Metrics.HideJobSlots(h.subscriber.Name, h.jobs.slots)
		h.detach()
	}
}

// wait reports whether all work has ended within the timeout. It waits for the requests first, because they can start jobs.
func (w *activeWork) wait(timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return w.requests.Wait(ctx) == nil && w.jobs.Wait(ctx) == nil
}

// unclosedSource keeps a closing router from closing the source, which other consumers share.
type unclosedSource struct{ message.Subscriber }

func (unclosedSource) Close() error { return nil }

// routerLogger logs watermill's errors and infos at debug level, and drops the rest. This package logs the important cases itself,
// with more detail.
type routerLogger struct{ log *slog.Logger }

// Error receives the errors of handlers, which subscriberHandler.handle has logged already.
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
