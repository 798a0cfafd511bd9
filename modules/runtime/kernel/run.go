package kernel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holon/modules/runtime/erasure"
	"holon/modules/runtime/kernel/runmetrics"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/outlets"
	"holon/modules/runtime/messaging/watching"
	"holon/modules/runtime/work/scheduler"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
	"holon/transport/web"
)

// defaultStopTimeout applies to a module that sets no StopTimeout.
const defaultStopTimeout = 10 * time.Second

// moduleRun is one lifetime of a module on this node, from its constructors until its database is closed. A restart creates a new
// moduleRun.
//
// A moduleRun needs no lock, because a module is never started or stopped by two goroutines at once.
type moduleRun struct {
	moduleComponents
	*nodeServices

	name string
	// part holds the module's declaration and fx options.
	part *modulePart
	// hooks holds the module's OnStart and OnStop hooks.
	//
	// metrics tracks the metrics that the module has registered. It is nil if the module shares the node's fx.App, because its metrics
	// then last as long as the node.
	hooks   *wiring.Lifecycle
	metrics *runmetrics.ModuleRegisterer
	probes  []*databaseHealthChecker

	// registered is true while the module's method handlers and HTTP handler are registered with the node. hooksStarted is true once
	// the OnStart hooks have begun. running is true once the start is complete.
	registered, hooksStarted, running bool
	startedRunners                    []moduleRunner
	// hidden keeps status reports from showing the module as starting or stopping. It is true while the module moves between nodes.
	hidden bool
}

// registerHandlers registers the module's handlers for methods, broadcast events and HTTP requests with the node. The handlers receive
// no calls until the module has started. A second call of registerHandlers does nothing.
func (run *moduleRun) registerHandlers() error {
	if run.registered {
		return nil
	}
	run.registered = true
	m := run.part.module
	var handlers []rpc.Handler
	for _, methods := range run.Methods {
		handlers = append(handlers, methods.handlers...)
	}
	for _, r := range run.Inlets {
		methods, hooks := r.WebhookRPCMethods()
		m.Contract.Methods, handlers = slices.Concat(m.Contract.Methods, methods), append(handlers, hooks...)
	}
	errs := []error{
		run.dispatcher.Register(m.Contract, handlers...),
		run.localEvents.Register(run.dispatcher, m.Subscribers),
		validateEventComponents(m, run.moduleComponents),
	}
	for _, r := range run.Receivers {
		errs = append(errs, r.RegisterRPCMethod())
	}
	for _, p := range runnersOfType[*erasure.Participant](run) {
		errs = append(errs, p.Register())
	}
	for _, handler := range run.HTTPHandlers {
		errs = append(errs, run.adapter.Register(handler.module, handler.handler, m.HTTP.Health))
		if limit := m.HTTP.maxRequests(); limit > 0 {
			run.adapter.SetMaxRequests(handler.module, limit)
		}
		if m.HTTP.Access != web.Public {
			run.adapter.RequireSignIn(handler.module)
		}
	}
	return errors.Join(errs...)
}

// unregisterHandlers stops accepting calls and HTTP requests for the module. It then waits for those in flight to finish, up to the given
// timeout.
func (run *moduleRun) unregisterHandlers(ctx context.Context, callsTimeout time.Duration) {
	if !run.registered {
		return
	}
	run.registered = false
	if !run.hidden {
		run.statuses.Set(run.name, Stopping)
	}
	run.adapter.Withdraw(run.name)
	ctx, cancel := context.WithTimeout(ctx, callsTimeout)
	defer cancel()
	if err := errors.Join(run.dispatcher.Unregister(ctx, run.name), run.adapter.Unregister(ctx, run.name)); err != nil {
		run.log.Warn("the module stops although a handler still runs", "module", run.name, "err", err)
	}
}

// loadBrokerCredentials reads the secrets and certificates for the module's message brokers and webhooks, so that a wrong setting is
// found before the module starts. It does not use the network.
func (run *moduleRun) loadBrokerCredentials() error {
	var errs []error
	for _, r := range run.Inlets {
		errs = append(errs, r.Open())
	}
	for _, p := range runnersOfType[*outlets.Publisher](run) {
		errs = append(errs, p.CheckBrokerCredentials())
	}
	return errors.Join(errs...)
}

// startSendingToWatchers lets watchers get the module's events, until the method stop.
func (run *moduleRun) startSendingToWatchers(ctx context.Context) {
	var log watching.SharedLog
	for _, l := range run.SharedLogs {
		log = l.log
	}
	run.watchHub.StartSending(ctx, run.name, log)
}

// start runs the module's OnStart hooks, starts its background work, and lets the module serve calls. The background work includes the
// handlers of broadcast events. After an error, the caller must call stop to undo the partial start.
func (run *moduleRun) start(ctx context.Context) error {
	if err := run.registerHandlers(); err != nil {
		return err
	}
	for _, r := range run.Inlets {
		if err := r.Open(); err != nil {
			return fmt.Errorf("start module %s: %w", run.name, err)
		}
	}
	run.hooksStarted = true
	if err := run.hooks.Start(ctx); err != nil {
		return fmt.Errorf("start module %s: OnStart hook: %w", run.name, err)
	}
	runners := slices.Clone(run.Runners)
	for _, s := range run.Releases {
		runners = append(runners, moduleRunner{run.name, &s.Takeover})
	}
	slices.SortStableFunc(runners, func(a, b moduleRunner) int { return cmp.Compare(startRank(a), startRank(b)) })
	for _, r := range runners {
		if err := run.startRunner(ctx, r); err != nil {
			return fmt.Errorf("start module %s: %w", run.name, err)
		}
		run.startedRunners = append(run.startedRunners, r)
	}
	for _, r := range run.Receivers {
		r.Start()
	}
	run.running = true
	run.hidden = false
	run.dispatcher.Serve(run.name)
	run.adapter.Serve(run.name)
	run.statuses.Set(run.name, Ready)
	run.log.Debug("module ready", "module", run.name)
	return nil
}

// startRank puts the runners last that call the module's functions, because those may need what a worker has started.
func startRank(r moduleRunner) int {
	switch r.Runner.(type) {
	case *scheduler.Scheduler, *erasure.Participant:
		return 1
	}
	return 0
}

// startRunner starts a background worker. If ctx is cancelled, startRunner still waits for r.Start to return, so that a worker that
// did start can be stopped. The module's StopTimeout limits this extra wait.
func (run *moduleRun) startRunner(ctx context.Context, r Runner) error {
	waitCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(run.stopTimeout(), cancel) })()
	err := wiring.RunHook(waitCtx, func(context.Context) error { return r.Start(callctx.InBackground(ctx)) })
	if err != nil && waitCtx.Err() != nil {
		return fmt.Errorf("its Runner has not returned from Start, %s after the start was cancelled", run.stopTimeout())
	}
	return err
}

func (run *moduleRun) stopTimeout() time.Duration {
	if run.part.module.StopTimeout > 0 {
		return run.part.module.StopTimeout
	}
	return defaultStopTimeout
}

// stop stops the module. It first waits up to callsTimeout for the calls in flight.
//
// The module's StopTimeout limits the wait for its broadcast event handlers, background workers and OnStop hooks. If any of these
// takes longer, stop leaves it running and returns an error.
func (run *moduleRun) stop(ctx context.Context, callsTimeout time.Duration) error {
	run.unregisterHandlers(ctx, callsTimeout)
	moduleRunList{run}.unloadErasures()
	defer run.watchHub.StopSending(ctx, run.name) // stopped last, because a runner or a hook may still publish
	ctx, cancel := context.WithTimeout(ctx, run.stopTimeout())
	defer cancel()
	var watcherErr error
	for _, r := range run.Receivers {
		if r.Stop(ctx) != nil {
			watcherErr = run.stopTimeoutError("a watcher")
		}
	}
	return cmp.Or(watcherErr, run.stopRunnersAndHooks(ctx))
}

// stopRunnersAndHooks stops the module's background workers in reverse start order, and then runs its OnStop hooks.
func (run *moduleRun) stopRunnersAndHooks(ctx context.Context) error {
	runners, hooksStarted := run.startedRunners, run.hooksStarted
	run.startedRunners, run.hooksStarted, run.running = nil, false, false
	if runners == nil && !hooksStarted {
		return nil
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for _, r := range slices.Backward(runners) {
			r.Stop()
		}
	}()
	select {
	case <-stopped:
	case <-ctx.Done():
		return run.stopTimeoutError("its Runner")
	}
	if !hooksStarted {
		return nil
	}
	switch err := run.hooks.Stop(ctx); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return run.stopTimeoutError("an OnStop hook")
	default:
		return fmt.Errorf("module %s: OnStop hook: %w", run.name, err)
	}
}

func (run *moduleRun) stopTimeoutError(component string) error {
	return fmt.Errorf("module %s did not stop within %s: %s has not returned; make it return sooner, or raise the module's StopTimeout",
		run.name, run.stopTimeout(), component)
}

// runnersOfType returns those of a module's background workers that have the type T.
func runnersOfType[T Runner](run *moduleRun) (found []T) {
	for _, r := range run.Runners {
		if runner, ok := r.Runner.(T); ok {
			found = append(found, runner)
		}
	}
	return found
}

// holdTimeout is how long a module that is about to move to another node waits for its running calls. The timeout is short because new
// calls are blocked meanwhile. The blocked calls need enough time left to wait for the other node to take over.
const holdTimeout = 1500 * time.Millisecond

// pauseForMove pauses a module that is about to move to another node. It stops the module's schedules, its events and its reading from
// brokers, and then blocks new calls. It returns the time at which it began to block calls. After an error, the caller must call
// resumeAfterPause.
//
// Calls are blocked last to avoid a deadlock. Otherwise an event handler on any node could call the module and wait for the move,
// while the move waits for that handler.
func (run *moduleRun) pauseForMove(ctx context.Context) (blockedAt time.Time, err error) {
	for _, scheduler := range runnersOfType[*scheduler.Scheduler](run) {
		scheduler.Stop()
	}
	stopConcurrently(run.Inlets)
	for _, o := range run.Outboxes {
		if err := o.Hold(ctx); err != nil {
			return blockedAt, err
		}
	}
	moduleRunList{run}.stopConsumers()
	if err := ctx.Err(); err != nil {
		return blockedAt, err
	}
	blockedAt = time.Now()
	wait, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	// Block new HTTP requests before blocking method calls, because an HTTP handler may call a method of its own module.
	err = run.adapter.Hold(wait, run.name)
	if err == nil {
		err = run.dispatcher.Hold(wait, run.name)
	}
	if err == nil || ctx.Err() != nil {
		return blockedAt, ctx.Err()
	}
	return blockedAt, status.New(status.Conflict, "module_busy", "module %s did not become idle within %s: %v", run.name, holdTimeout, err)
}

// resumeAfterPause undoes the pause for a move to another node. It unblocks calls first, and then restarts events and schedules.
func (run *moduleRun) resumeAfterPause(ctx context.Context) error {
	run.dispatcher.Serve(run.name)
	run.adapter.Serve(run.name)
	runs := moduleRunList{run}
	runs.stopConsumers() // pauseForMove may have failed before it stopped the consumers
	err := runs.startConsumers(ctx)
	for _, o := range run.Outboxes {
		o.Resume()
	}
	for _, r := range run.Inlets {
		r.Start()
	}
	for _, scheduler := range runnersOfType[*scheduler.Scheduler](run) {
		err = errors.Join(err, scheduler.Start(ctx))
	}
	return err
}
