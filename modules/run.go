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

// instance is one run of a module: its objects from their wiring until its store is closed. The next run gets new ones.
type instance struct {
	placed
	*services

	name string
	// part is nil for what a program has added to the graph with Part, which has no contract.
	part *part
	// hooks are the run's, and metrics what it has registered. Each is nil where it is the node's.
	hooks   *wiring.Lifecycle
	metrics *runmetrics.Run
	probes  []*probe

	// registered says that the dispatcher and the adapter have the handlers, hooked that the OnStart hooks have begun, and running that
	// the start is complete.
	registered, hooked, running bool
	started                     []running
	// unseen keeps the run's start or stop off the board, while its module changes nodes.
	unseen bool
}

// register hands the handlers to the dispatcher and the adapter, which call them only while the module serves.
func (i *instance) register() error {
	if i.registered || i.part == nil {
		return nil
	}
	i.registered = true
	m := i.part.module
	var handlers []rpc.Handler
	for _, o := range i.Offers {
		handlers = append(handlers, o.handlers...)
	}
	for _, r := range i.Inlets {
		methods, hooks := r.HookMethods()
		m.Contract.Methods, handlers = slices.Concat(m.Contract.Methods, methods), append(handlers, hooks...)
		m.Contract.Module = cmp.Or(m.Contract.Module, m.Name) // a module without methods may leave it out
	}
	errs := []error{i.dispatcher.Register(m.Contract, handlers...), i.local.Register(i.dispatcher, m.Subscribers), checkPlaced(m, i.placed)}
	for _, r := range i.Receivers {
		errs = append(errs, r.Register())
	}
	for _, own := range i.Handlers {
		errs = append(errs, i.adapter.Register(own.module, own.handler, m.HTTP.Health))
	}
	return errors.Join(errs...)
}

// unregister closes the module to calls and requests, and waits for those that run, at most for the given time.
func (i *instance) unregister(ctx context.Context, wait time.Duration) {
	if !i.registered {
		return
	}
	i.registered = false
	if !i.unseen {
		i.board.Set(i.name, Stopping)
	}
	i.adapter.Withdraw(i.name)
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if err := errors.Join(i.dispatcher.Unregister(ctx, i.name), i.adapter.Unregister(ctx, i.name)); err != nil {
		i.log.Warn("the module stops although a handler still runs", "module", i.name, "err", err)
	}
}

// openBrokers reads the secrets and certificates of the run's inlets and outlets, as its start will. It does not use the network.
func (i *instance) openBrokers() error {
	var errs []error
	for _, r := range i.Inlets {
		errs = append(errs, r.Open())
	}
	for _, p := range runnersOfType[*outlets.Publisher](i) {
		errs = append(errs, p.CheckSenders())
	}
	return errors.Join(errs...)
}

// start runs the hooks, starts the runners and opens the module to calls. After a failure, stop undoes what was done.
func (i *instance) start(ctx context.Context) error {
	if err := i.register(); err != nil {
		return err
	}
	for _, r := range i.Inlets {
		if err := r.Open(); err != nil {
			return fmt.Errorf("start module %s: %w", i.name, err)
		}
	}
	i.hub.Open(i.name)
	if i.hooks != nil {
		i.hooked = true
		if err := i.hooks.Start(ctx); err != nil {
			return fmt.Errorf("start module %s: OnStart hook: %w", i.name, err)
		}
	}
	for _, r := range i.Runners {
		if err := i.startRunner(ctx, r); err != nil {
			return fmt.Errorf("start module %s: %w", i.name, err)
		}
		i.started = append(i.started, r)
	}
	for _, r := range i.Receivers {
		r.Start()
	}
	if i.running, i.unseen = true, false; i.part != nil {
		i.dispatcher.Serve(i.name)
		i.adapter.Serve(i.name)
		i.board.Set(i.name, Ready)
		i.log.Debug("module ready", "module", i.name)
	}
	return nil
}

// startRunner waits for a runner after the start is cancelled, so that one that succeeds is stopped, but only for the module's StopTimeout.
func (i *instance) startRunner(ctx context.Context, r Runner) error {
	patience, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(i.stopTimeout(), giveUp) })()
	err := wiring.RunHook(patience, func(context.Context) error { return r.Start(ctx) })
	if err != nil && patience.Err() != nil {
		return fmt.Errorf("its Runner has not returned from Start, %s after the start was cancelled", i.stopTimeout())
	}
	return err
}

func (i *instance) stopTimeout() time.Duration {
	if i.part != nil && i.part.module.StopTimeout > 0 {
		return i.part.module.StopTimeout
	}
	return defaultStopTimeout
}

// stop undoes start, after waiting for running calls. It leaves behind a watcher, a runner or a hook that outlasts the module's StopTimeout.
func (i *instance) stop(ctx context.Context, wait time.Duration) error {
	i.unregister(ctx, wait)
	defer i.hub.Close(ctx, i.name) // last, because a runner or a hook may announce
	ctx, cancel := context.WithTimeout(ctx, i.stopTimeout())
	defer cancel()
	var slow error
	for _, r := range i.Receivers {
		if r.Stop(ctx) != nil {
			slow = i.tooSlow("a watcher")
		}
	}
	return cmp.Or(slow, i.stopWork(ctx))
}

// stopWork stops the runners and runs the OnStop hooks.
func (i *instance) stopWork(ctx context.Context) error {
	runners, hooked := i.started, i.hooked
	i.started, i.hooked, i.running = nil, false, false
	if runners == nil && !hooked {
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
		return i.tooSlow("its Runner")
	}
	if !hooked {
		return nil
	}
	switch err := i.hooks.Stop(ctx); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return i.tooSlow("an OnStop hook")
	default:
		return fmt.Errorf("module %s: OnStop hook: %w", i.name, err)
	}
}

func (i *instance) tooSlow(what string) error {
	return fmt.Errorf("module %s did not stop within %s: %s has not returned; have it end sooner, or raise the module's StopTimeout",
		i.name, i.stopTimeout(), what)
}

// runnersOfType returns the runners of a run that have the type T.
func runnersOfType[T Runner](i *instance) (found []T) {
	for _, r := range i.Runners {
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
func (i *instance) hold(ctx context.Context) (since time.Time, err error) {
	for _, b := range runnersOfType[*schedule.Scheduler](i) {
		b.Stop()
	}
	stopConcurrently(i.Inlets)
	for _, o := range i.Outboxes {
		if err := o.Hold(ctx); err != nil {
			return since, err
		}
	}
	instances{i}.stopRouters()
	if err := ctx.Err(); err != nil {
		return since, err
	}
	since = time.Now()
	wait, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	// Requests before calls: a handler may call its own module.
	err = i.adapter.Hold(wait, i.name)
	if err == nil {
		err = i.dispatcher.Hold(wait, i.name)
	}
	if err == nil || ctx.Err() != nil {
		return since, ctx.Err()
	}
	return since, status.New(status.Conflict, "module_busy", "module %s did not become idle within %s: %v", i.name, holdTimeout, err)
}

// resume undoes hold, calls first.
func (i *instance) resume(ctx context.Context) error {
	i.dispatcher.Serve(i.name)
	i.adapter.Serve(i.name)
	one := instances{i}
	one.stopRouters() // hold may not have come so far
	err := one.startRouters(ctx)
	for _, o := range i.Outboxes {
		o.Resume()
	}
	for _, r := range i.Inlets {
		r.Start()
	}
	for _, b := range runnersOfType[*schedule.Scheduler](i) {
		err = errors.Join(err, b.Start(ctx))
	}
	return err
}
