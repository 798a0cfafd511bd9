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

// defaultStopTimeout is that of a module that sets none.
const defaultStopTimeout = 10 * time.Second

// moduleRun is one run of a module: its objects from their wiring until its store is closed. The next run gets new ones.
type moduleRun struct {
	components
	*nodeServices

	name string
	// part is nil for what a program has added to the graph with Part, which has no contract.
	part *part
	// hooks are the run's, and metrics what it has registered. Each is nil where it is the node's.
	hooks   *wiring.Lifecycle
	metrics *runmetrics.Run
	probes  []*storeProbe

	// registered says that the dispatcher and the adapter have the handlers, hooked that the OnStart hooks have begun, and running that
	// the start is complete.
	registered, hooksStarted, running bool
	startedRunners                    []moduleRunner
	// hidden keeps the run's start or stop off the board, while its module changes nodes.
	hidden bool
}

// register hands the handlers to the dispatcher and the adapter, which call them only while the module serves.
func (run *moduleRun) register() error {
	if run.registered || run.part == nil {
		return nil
	}
	run.registered = true
	m := run.part.module
	var handlers []rpc.Handler
	for _, o := range run.Methods {
		handlers = append(handlers, o.handlers...)
	}
	for _, r := range run.Inlets {
		methods, hooks := r.HookMethods()
		m.Contract.Methods, handlers = slices.Concat(m.Contract.Methods, methods), append(handlers, hooks...)
		m.Contract.Module = cmp.Or(m.Contract.Module, m.Name) // a module without methods may leave it out
	}
	errs := []error{run.dispatcher.Register(m.Contract, handlers...), run.localEvents.Register(run.dispatcher, m.Subscribers), validateEventComponents(m, run.components)}
	for _, r := range run.Receivers {
		errs = append(errs, r.Register())
	}
	for _, own := range run.HTTPHandlers {
		errs = append(errs, run.adapter.Register(own.module, own.handler, m.HTTP.Health))
	}
	return errors.Join(errs...)
}

// unregister closes the module to calls and requests, and waits for those that run, at most for the given time.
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

// openBrokers reads the secrets and certificates of the run's inlets and outlets, as its start will. It does not use the network.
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

// start runs the hooks, starts the runners and opens the module to calls. After a failure, stop undoes what was done.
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

// startRunner waits for a runner after the start is cancelled, so that one that succeeds is stopped, but only for the module's StopTimeout.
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

// stop undoes start, after waiting for running calls. It leaves behind a watcher, a runner or a hook that outlasts the module's StopTimeout.
func (run *moduleRun) stop(ctx context.Context, wait time.Duration) error {
	run.unregister(ctx, wait)
	defer run.watchHub.Close(ctx, run.name) // last, because a runner or a hook may announce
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

// stopRunnersAndHooks stops the runners and runs the OnStop hooks.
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

// holdTimeout is how long Hold waits for running calls. New calls wait meanwhile, and must have time left for the hand-over.
const holdTimeout = 1500 * time.Millisecond

// hold lets the run's work end, and closes it to calls. After an error, resume undoes that.
//
// Calls come last, because a handler of an event may call the module, from any node. Such a call would wait for the hand-over, and the
// hand-over for the handler.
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
	// Requests before calls: a handler may call its own module.
	err = run.adapter.Hold(wait, run.name)
	if err == nil {
		err = run.dispatcher.Hold(wait, run.name)
	}
	if err == nil || ctx.Err() != nil {
		return since, ctx.Err()
	}
	return since, status.New(status.Conflict, "module_busy", "module %s did not become idle within %s: %v", run.name, holdTimeout, err)
}

// resume undoes hold, calls first.
func (run *moduleRun) resume(ctx context.Context) error {
	run.dispatcher.Serve(run.name)
	run.adapter.Serve(run.name)
	runs := runList{run}
	runs.stopRouters() // hold may not have come so far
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
