package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

// Config is what a Consumer needs. The consumer and its parts only read it.
type Config struct {
	// The fields from Module to Tracer are the consumer's options, which delivery.ConsumerParams documents. Module is the module's name,
	// and Release is the program's version. Ports gives access to the module's database.
	Module, Release string
	Ports           *model.Ports
	Middleware      []message.HandlerMiddleware
	Source          model.Source
	Settings        model.Settings
	Log             *slog.Logger
	HasCrashed      bool
	SharedCommits   bool
	Tracer          trace.TracerProvider
	// Now is the clock that decides when the records of handled events (receipts) are old enough to delete.
	Now     func() time.Time
	Metrics Metrics
	// TenantRules has a rule for each topic whose handlers do not get the publisher's tenant.
	TenantRules map[string]TenantRule
}

// Metrics is the part of a node's metrics that a consumer updates.
type Metrics interface {
	// HandlingTime returns a function that returns the histogram of a subscriber's handler durations. The histogram is created on
	// first use.
	HandlingTime(subscriber string) func() prometheus.Observer
	// RegisterJobSemaphore exports how full a subscriber's concurrency semaphore is, until UnregisterJobSemaphore is called. If the semaphore of an
	// earlier consumer is still exported, it is replaced only if replace is true.
	RegisterJobSemaphore(subscriber string, slots chan struct{}, replace bool)
	UnregisterJobSemaphore(subscriber string, slots chan struct{})
}

// Subscription is a subscriber together with its handlers.
type Subscription struct {
	contract.Subscriber
	Handlers []Handler
}

// Handler holds one of a subscriber's callbacks: either the code for one topic, or the function that deletes the data of some keys
// after a restore (Forget).
type Handler struct {
	Topic contract.TopicInfo
	// Prepare runs before the transaction and may be nil. Handle runs in the transaction. Parked may be nil, and runs in a transaction
	// after the last attempt has failed.
	Prepare, Handle, Parked func(context.Context, *model.Event) error
	// NeedsTransaction is false if Handle does nothing, as for a job.
	NeedsTransaction bool
	// Forget is the function passed to modules.Forget, which deletes the subscriber's data for some keys. If it is set, the other
	// fields are empty.
	Forget func(ctx context.Context, keys []string) error
}

// Consumer runs the handlers of one module's subscribers in a watermill Router.
type Consumer struct {
	cfg      *Config
	handlers []*subscriberHandler
	work     *workTracker
	writer   *effectWriter
	// stopTimeout is how long Stop waits for handlers.
	stopTimeout time.Duration
	// stop shuts the router down and waits for the handlers. It is nil before Start and after Stop.
	stop func()
}

// workTracker tracks the running work of a consumer, so that Stop can cancel it and wait for it.
type workTracker struct {
	// requests counts the requests that are being handled: deliveries of events, and a publisher's checks after a restore. It refuses
	// new requests once the consumer stops.
	requests wake.InFlight
	// jobs counts the background goroutines that are handling events. It admits new jobs even while the consumer stops,
	// because a message that was accepted earlier may still start a job.
	jobs wake.InFlight
	// stopping is canceled when the consumer stops and its background work must give up. Start sets it.
	stopping context.Context
	// hasStopBegun is true from the call of Stop, which is some seconds earlier.
	hasStopBegun atomic.Bool
}

// New validates the subscriptions against the declared subscribers, and returns their consumer.
func New(cfg Config, declared []contract.Subscriber, subscriptions []Subscription) (*Consumer, error) {
	c := &Consumer{cfg: &cfg, work: new(workTracker), stopTimeout: model.StopTimeout}
	c.writer = newEffectWriter(c.cfg, &c.work.jobs)
	jobCfg := jobs.Config{
		Ports: cfg.Ports, Claims: jobs.NewClaimWriter(cfg.Ports.Jobs, cfg.Log, &c.work.jobs), Log: cfg.Log, NodeHasCrashed: cfg.HasCrashed,
		Goroutines: &c.work.jobs, Stopping: func() context.Context { return c.work.stopping }, HasStopBegun: &c.work.hasStopBegun,
	}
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
			runner := jobs.NewRunner(jobCfg, declared[i])
			cfg.Metrics.RegisterJobSemaphore(s.Name, runner.Slots, false)
			h, err := newSubscriberHandler(c, declared[i], runner, s.Handlers)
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

// SetStopTimeout sets how long Stop waits for handlers. It is for tests.
func (c *Consumer) SetStopTimeout(timeout time.Duration) { c.stopTimeout = timeout }

// Module returns the name of the module.
func (c *Consumer) Module() string { return c.cfg.Module }

// Start subscribes to the module's events. Handlers may run before Start returns. A module that restarts gets a new consumer, after
// the old consumer has stopped.
func (c *Consumer) Start(ctx context.Context) error {
	router, err := message.NewRouter(message.RouterConfig{CloseTimeout: c.stopTimeout}, routerLogger{c.cfg.Log})
	if err != nil {
		return fmt.Errorf("create the router of %s: %w", c.cfg.Module, err)
	}
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopping, stopJobs := context.WithCancel(runCtx)
	c.work.stopping = stopping
	c.work.hasStopBegun.Store(false)
	c.work.requests.Open()
	var running sync.WaitGroup
	shutDown := func() {
		stopJobs()
		cancel()
		running.Wait()
		c.unregisterSubscribers()
	}
	for _, h := range c.handlers {
		if err := h.registerWithSource(ctx); err != nil {
			shutDown()
			return err
		}
		router.AddConsumerHandler(h.subscriber.Name, h.subscriber.Name, nopCloseSubscriber{c.cfg.Source}, h.consume)
	}
	routerErr := make(chan error, 1)
	running.Go(func() { routerErr <- router.Run(runCtx) })
	running.Go(func() {
		model.DeleteExpiredPeriodically(runCtx, c.cfg.Now, c.cfg.Log, "receipts", c.cfg.Settings.Keep+model.ReceiptGrace, c.cfg.Ports.Inbox.ForgetReceipts)
	})
	select {
	case <-router.Running():
	case err := <-routerErr:
		shutDown()
		return fmt.Errorf("run the router of %s: %w", c.cfg.Module, err)
	}
	for _, h := range c.handlers {
		c.cfg.Metrics.RegisterJobSemaphore(h.subscriber.Name, h.jobs.Slots, true)
	}
	c.stop = func() {
		defer time.AfterFunc(c.stopTimeout/2, stopJobs).Stop()
		c.work.hasStopBegun.Store(true)
		c.work.requests.Close()
		if router.Close() != nil || !c.work.wait(c.stopTimeout) {
			c.cfg.Log.Error("handlers were still running when the consumer stopped")
		}
		shutDown()
	}
	return nil
}

// Stop refuses new events, and waits for the running handlers. Prepare functions that are still running are canceled after five
// seconds. When Stop returns, the database may be closed, and the consumer is unregistered from the metrics and the message source.
func (c *Consumer) Stop() {
	if c.stop != nil {
		c.stop()
		c.stop = nil
	}
	c.unregisterSubscribers()
}

// unregisterSubscribers removes the consumer's subscribers from the metrics and from the message source.
func (c *Consumer) unregisterSubscribers() {
	for _, h := range c.handlers {
		c.cfg.Metrics.UnregisterJobSemaphore(h.subscriber.Name, h.jobs.Slots)
		h.detach()
	}
}

// wait waits for all requests and background jobs to end, and returns false if the timeout passes first. It waits for the requests
// first, because they can start jobs.
func (w *workTracker) wait(timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return w.requests.Wait(ctx) == nil && w.jobs.Wait(ctx) == nil
}

// nopCloseSubscriber keeps a closing router from closing the source, which other consumers share.
type nopCloseSubscriber struct{ message.Subscriber }

func (nopCloseSubscriber) Close() error { return nil }

// routerLogger logs watermill's errors and infos at debug level, and drops the rest. This package logs the important cases itself,
// with more detail.
type routerLogger struct{ log *slog.Logger }

// Error logs at debug level only. The router calls it with the errors of handlers, which subscriberHandler.handle has logged already.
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
