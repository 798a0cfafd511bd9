package modules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holon/modules/internal/outlets"
	"holon/modules/internal/runmetrics"
	"holon/modules/internal/wiring"
	"holon/modules/storage/schedule"
	"holon/transport/rpc"
	"holon/transport/status"
)

// defaultStopTimeout applies to a module that sets no StopTimeout.
const defaultStopTimeout = 10 * time.Second

// moduleRun is one lifetime of a module on this node, from the wiring of its components until its database is closed. A restart
// creates a new moduleRun. It has no lock, because the caller of the Host takes only one step at a time for each module.
type moduleRun struct {
	components
	*nodeServices

	name string
	// part is the module's Offer. It is nil for a scope that a program has added to the graph with [Part], which has no contract.
	part *part
	// hooks is the run's lifecycle. It is nil if the program's own app runs the hooks. metrics tracks the metrics that the run has
	// registered. It is nil for a run in the node's graph, whose metrics last as long as the node.
	hooks   *wiring.Lifecycle
	metrics *runmetrics.Run
	probes  []*storeProbe

	// registered is true while the dispatcher and the adapter have the handlers. hooksStarted is true once the OnStart hooks have
	// begun, and running is true once the start is complete.
	registered, hooksStarted, running bool
	startedRunners                    []moduleRunner
	// hidden keeps the start or the stop of the run out of the StatusTable while the module moves between nodes.
	hidden bool
}

// register registers the run's method handlers, watchers and HTTP handler, unless it has already done so. The dispatcher and the
// adapter call the handlers only while the module serves.
func (run *moduleRun) register() error {
	if run.registered || run.part == nil {
		return nil
	}
	run.registered = true
	m := run.part.module
	var handlers []rpc.Handler
	for _, methods := range run.Methods {
		handlers = append(handlers, methods.handlers...)
	}
	for _, r := range run.Inlets {
		methods, hooks := r.HookMethods()
		m.Contract.Methods, handlers = slices.Concat(m.Contract.Methods, methods), append(handlers, hooks...)
		m.Contract.Module = cmp.Or(m.Contract.Module, m.Name) // a module without methods may leave the field empty
	}
	errs := []error{run.dispatcher.Register(m.Contract, handlers...), run.localEvents.Register(run.dispatcher, m.Subscribers), validateEventComponents(m, run.components)}
	for _, r := range run.Receivers {
		errs = append(errs, r.Register())
	}
	for _, handler := range run.HTTPHandlers {
		errs = append(errs, run.adapter.Register(handler.module, handler.handler, m.HTTP.Health))
	}
	return errors.Join(errs...)
}

// unregister stops accepting calls and requests for the module, and waits at most for the given time until the running ones have
// finished.
func (run *moduleRun) unregister(ctx context.Context, wait time.Duration) {
	if !run.registered {
		return
	}
	run.registered = false
	if !run.hidden {
		run.statuses.Set(run.name, Stopping)
	}
	run.adapter.Withdraw(run.name)
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if err := errors.Join(run.dispatcher.Unregister(ctx, run.name), run.adapter.Unregister(ctx, run.name)); err != nil {
		run.log.Warn("the module stops although a handler still runs", "module", run.name, "err", err)
	}
}

// openBrokers reads the secrets and certificates of the run's inlets and outlets, so that a problem shows before the start. It does
// not use the network.
func (run *moduleRun) openBrokers() error {
	var errs []error
	for _, r := range run.Inlets {
		errs = append(errs, r.Open())
	}
	for _, p := range runnersOfType[*outlets.Publisher](run) {
		errs = append(errs, p.CheckSenders())
	}
	return errors.Join(errs...)
}

// start runs the OnStart hooks, starts the runners and watchers, and lets the module serve calls. After an error, the caller must call
// stop to undo the partial start.
func (run *moduleRun) start(ctx context.Context) error {
	if err := run.register(); err != nil {
		return err
	}
	for _, r := range run.Inlets {
		if err := r.Open(); err != nil {
			return fmt.Errorf("start module %s: %w", run.name, err)
		}
	}
	run.watchHub.Open(run.name)
	if run.hooks != nil {
		run.hooksStarted = true
		if err := run.hooks.Start(ctx); err != nil {
			return fmt.Errorf("start module %s: OnStart hook: %w", run.name, err)
		}
	}
	for _, r := range run.Runners {
		if err := run.startRunner(ctx, r); err != nil {
			return fmt.Errorf("start module %s: %w", run.name, err)
		}
		run.startedRunners = append(run.startedRunners, r)
	}
	for _, r := range run.Receivers {
		r.Start()
	}
	if run.running, run.hidden = true, false; run.part != nil {
		run.dispatcher.Serve(run.name)
		run.adapter.Serve(run.name)
		run.statuses.Set(run.name, Ready)
		run.log.Debug("module ready", "module", run.name)
	}
	return nil
}

// startRunner calls r.Start. If ctx is cancelled, it keeps waiting, so that a runner that still starts successfully can be stopped. It
// gives up when the module's StopTimeout has passed since the cancellation.
func (run *moduleRun) startRunner(ctx context.Context, r Runner) error {
	waitCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(run.stopTimeout(), cancel) })()
	err := wiring.RunHook(waitCtx, func(context.Context) error { return r.Start(ctx) })
	if err != nil && waitCtx.Err() != nil {
		return fmt.Errorf("its Runner has not returned from Start, %s after the start was cancelled", run.stopTimeout())
	}
	return err
}

func (run *moduleRun) stopTimeout() time.Duration {
	if run.part != nil && run.part.module.StopTimeout > 0 {
		return run.part.module.StopTimeout
	}
	return defaultStopTimeout
}

// stop undoes start, after it has waited for the running calls for at most the given time. If a watcher, a runner or a hook exceeds
// the module's StopTimeout, stop leaves it running and returns an error.
func (run *moduleRun) stop(ctx context.Context, wait time.Duration) error {
	run.unregister(ctx, wait)
	defer run.watchHub.Close(ctx, run.name) // closed last, because a runner or a hook may still publish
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

// stopRunnersAndHooks stops the runners in reverse order, and then runs the OnStop hooks.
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

func (run *moduleRun) stopTimeoutError(what string) error {
	return fmt.Errorf("module %s did not stop within %s: %s has not returned; make it return sooner, or raise the module's StopTimeout",
		run.name, run.stopTimeout(), what)
}

// runnersOfType returns the runners of a run that have the type T.
func runnersOfType[T Runner](run *moduleRun) (found []T) {
	for _, r := range run.Runners {
		if runner, ok := r.Runner.(T); ok {
			found = append(found, runner)
		}
	}
	return found
}

// holdTimeout is how long Host.Hold waits for running calls. It is short because new calls wait meanwhile, and they must have enough
// time left to wait for the hand-over too.
const holdTimeout = 1500 * time.Millisecond

// hold stops the run's schedules, inlets and events, and then makes new calls wait. It returns the time at which calls began to wait.
// After an error, the caller must call resume.
//
// Calls come last, because an event handler on any node may call the module. Such a call would wait for the hand-over, while the
// hand-over waits for the handler.
func (run *moduleRun) hold(ctx context.Context) (since time.Time, err error) {
	for _, scheduler := range runnersOfType[*schedule.Scheduler](run) {
		scheduler.Stop()
	}
	stopConcurrently(run.Inlets)
	for _, o := range run.Outboxes {
		if err := o.Hold(ctx); err != nil {
			return since, err
		}
	}
	runList{run}.stopRouters()
	if err := ctx.Err(); err != nil {
		return since, err
	}
	since = time.Now()
	wait, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	// Hold HTTP requests before calls, because an HTTP handler may call its own module.
	err = run.adapter.Hold(wait, run.name)
	if err == nil {
		err = run.dispatcher.Hold(wait, run.name)
	}
	if err == nil || ctx.Err() != nil {
		return since, ctx.Err()
	}
	return since, status.New(status.Conflict, "module_busy", "module %s did not become idle within %s: %v", run.name, holdTimeout, err)
}

// resume undoes hold. It lets calls through first.
func (run *moduleRun) resume(ctx context.Context) error {
	run.dispatcher.Serve(run.name)
	run.adapter.Serve(run.name)
	runs := runList{run}
	runs.stopRouters() // hold may have failed before it stopped the consumers
	err := runs.startRouters(ctx)
	for _, o := range run.Outboxes {
		o.Resume()
	}
	for _, r := range run.Inlets {
		r.Start()
	}
	for _, scheduler := range runnersOfType[*schedule.Scheduler](run) {
		err = errors.Join(err, scheduler.Start(ctx))
	}
	return err
}
