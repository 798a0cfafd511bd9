package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cmd/internal/node/lifecycle"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/wake"
)

// lifecycleStep is one step of a node's start, with the function that undoes it at the stop.
type lifecycleStep struct {
	// name appears in the log and in /readyz while a stepRunner runs the step.
	name        string
	start       func(context.Context) error
	stop        func(context.Context) error
	stopTimeout time.Duration
	// errorPrefix is prepended to an error from the start function. It is set only for steps whose errors do not say what failed.
	errorPrefix string
	// stopTimeoutFunc replaces stopTimeout if it is set. It is for limits that depend on the modules, which can move while the node
	// runs.
	stopTimeoutFunc func() time.Duration
	// waitAttrs returns log attributes that show why the step is slow to stop, such as the number of running requests. It may be nil.
	waitAttrs func() []any
}

// noop does nothing. It fills in for the missing function of a step that only starts or only stops something.
func noop(context.Context) error { return nil }

// abandonOnTimeout wraps a stop function that takes no context, so that the caller stops waiting when the context ends. The stop
// function then keeps running, and does not delay the rest of the node's shutdown.
func abandonOnTimeout(stop func()) func(context.Context) error {
	return func(ctx context.Context) error { return runOrAbandon(ctx, func() error { stop(); return nil }) }
}

// runOrAbandon runs do in a goroutine and returns its result. If ctx ends first, it returns ctx.Err() and leaves do running.
func runOrAbandon(ctx context.Context, do func() error) error {
	done := make(chan error, 1)
	go func() { done <- do() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// setupRunner runs the early steps of a node's start, and undoes them at the stop. It reports no progress, because the node has no
// lifecycle.State yet. The steps have no time limit, and a step's stop function may be nil.
type setupRunner struct{ started []lifecycleStep }

func (r *setupRunner) start(ctx context.Context, steps []lifecycleStep) error {
	for _, s := range steps {
		if err := s.start(ctx); err != nil {
			return err
		}
		r.started = append(r.started, s)
	}
	return nil
}

func (r *setupRunner) stop(ctx context.Context) (err error) {
	for _, s := range slices.Backward(r.started) {
		if s.stop != nil {
			err = errors.Join(err, s.stop(ctx))
		}
	}
	return err
}

// stepRunner starts steps in order and stops them in reverse order, each within its timeout. It reports its progress and handles
// signals.
type stepRunner struct {
	state   *lifecycle.State
	signals <-chan os.Signal
	// faults receives an error that cancels the start.
	faults <-chan error
	// stopTimeout returns the time limit for stopping all steps.
	stopTimeout func() time.Duration
	// notify sends a state to the service manager.
	notify func(state string)
	log    *slog.Logger

	// started lists the steps that have started and not yet stopped.
	started []lifecycleStep
}

// start runs the steps in order. If the start is aborted, it stops the steps that have started. The cause can be a failed step, a
// signal or an error on r.faults. The result stopped is true if it was a signal.
func (r *stepRunner) start(ctx context.Context, steps []lifecycleStep) (stopped bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() {
		err := r.startAll(ctx, steps)
		if err != nil && ctx.Err() != nil {
			err = ctx.Err() // a cancelled step may return any error
		}
		result <- err
	}()
	var fault error
	select {
	case err := <-result:
		return false, err
	case fault = <-r.faults:
	case sig := <-r.signals:
		r.log.Info("start cancelled; a second signal stops at once", "signal", sig.String())
	}
	cancel()
	if err = waitUnlessSecondSignal(result, r.signals); err == nil || errors.Is(err, context.Canceled) {
		err = r.stop(ctx) // needed if the start finished before the cancellation; otherwise no step is left
	}
	return fault == nil, errors.Join(fault, err)
}

// stop stops the started steps within the time limit of the whole stop. A further signal makes it return at once, with an error.
func (r *stepRunner) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.stopTimeout())
	defer cancel()
	stopped := make(chan error, 1)
	go func() { stopped <- runOrAbandon(ctx, func() error { return r.stopAll(ctx) }) }()
	if err := waitUnlessSecondSignal(stopped, r.signals); err != nil {
		return fmt.Errorf("the node did not stop cleanly: %w", err)
	}
	return nil
}

// startAll starts the steps in order. If one fails, it stops the earlier ones.
func (r *stepRunner) startAll(ctx context.Context, steps []lifecycleStep) error {
	r.state.RecordStartTime()
	for _, s := range steps {
		err := ctx.Err()
		if err == nil {
			r.state.SetCurrentStep("starting: " + s.name)
			err = runWithProgressReports(func() error { return s.start(ctx) }, r.reportStartProgress, wake.Backoff{Min: time.Second, Max: time.Minute})
		}
		if _, isExitError := errors.AsType[*exit.Error](err); err != nil && !isExitError && s.errorPrefix != "" {
			err = fmt.Errorf("%s: %w", s.errorPrefix, err)
		}
		if err != nil {
			return errors.Join(err, r.stopAll(context.WithoutCancel(ctx)))
		}
		r.started = append(r.started, s)
		r.log.Debug("started", "step", s.name, "took", r.state.Uptime().Round(time.Microsecond))
	}
	return nil
}

// stopAll stops all started steps in reverse order, and continues after an error.
func (r *stepRunner) stopAll(ctx context.Context) error {
	var errs []error
	for _, s := range slices.Backward(r.started) {
		if err := r.stopStep(ctx, s); err != nil {
			errs = append(errs, fmt.Errorf("%w (in the stop step %q)", err, s.name))
		}
	}
	r.started = nil
	return errors.Join(errs...)
}

// stopStep stops one step within its timeout. Every second it logs what the step waits for, and how much time is left.
func (r *stepRunner) stopStep(ctx context.Context, s lifecycleStep) error {
	if s.stopTimeoutFunc != nil {
		s.stopTimeout = s.stopTimeoutFunc()
	}
	ctx, cancel := context.WithTimeout(ctx, s.stopTimeout)
	defer cancel()
	began := time.Now()
	deadline, _ := ctx.Deadline() // this is the whole stop's deadline if that is earlier
	r.state.SetCurrentStep("stopping: " + s.name)
	err := runWithProgressReports(func() error { return s.stop(ctx) }, func() {
		left := max(time.Until(deadline), 0).Round(time.Second)
		attrs := []any{"for", s.name, "left", left.String()}
		if s.waitAttrs != nil {
			attrs = append(attrs, s.waitAttrs()...)
		}
		r.log.Info("stopping: waiting", attrs...)
	}, wake.Backoff{Min: time.Second, Max: time.Second})
	r.log.Debug("stopped", "step", s.name, "took", time.Since(began).Round(time.Microsecond))
	return err
}

// reportStartProgress reports the current step of a slow start, to the log and to the service manager.
func (r *stepRunner) reportStartProgress() {
	text := r.state.CurrentStep()
	r.log.Info("starting: waiting", "for", strings.TrimPrefix(text, "starting: "), "since", r.state.Uptime().Round(time.Second).String())
	r.notify("STATUS=" + text)
}

// runWithProgressReports runs do, and calls report from another goroutine at the given intervals until do returns.
func runWithProgressReports(do func() error, report func(), interval wake.Backoff) error {
	ctx, cancel := context.WithCancel(context.Background())
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for reports := 0; wake.Sleep(ctx, interval.Delay(reports)) == nil; reports++ {
			report()
		}
	})
	defer reporter.Wait()
	defer cancel()
	return do()
}

// DuplicateSignalWindow is the time within which several signals count as one. One Ctrl-C can reach a process twice: from the
// terminal, and from a parent process that forwards it.
const DuplicateSignalWindow = 500 * time.Millisecond

// waitUnlessSecondSignal waits for the result from done, but gives up with an error if the process receives another stop signal.
// Signals during the first DuplicateSignalWindow are ignored, as duplicates of the first signal.
func waitUnlessSecondSignal(done <-chan error, signals <-chan os.Signal) error {
	windowEnd := time.After(DuplicateSignalWindow)
	for windowEnded := false; ; {
		select {
		case err := <-done:
			return err
		case <-windowEnd:
			windowEnded = true
		case <-signals:
			if windowEnded {
				return exit.Errorf("", "stopped at once by a second signal; all confirmed data is safe")
			}
		}
	}
}
