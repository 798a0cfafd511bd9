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
	"holon/transport/wake"
)

// step is a part of the boot, with what undoes it and how long that may take.
type step struct {
	name        string
	start       func(context.Context) error
	stop        func(context.Context) error
	stopTimeout time.Duration
	// errorPrefix says what failed, for a start whose errors do not say that themselves. It may be empty.
	errorPrefix string
	// stopTimeoutFunc replaces budget where that depends on the modules, which may come and go.
	stopTimeoutFunc func() time.Duration
	// waitAttrs says for the countdown what the stop waits for, as attributes of a log line. It may be nil.
	waitAttrs func() []any
}

// noop is the start of what is there already.
func noop(context.Context) error { return nil }

// abandonOnTimeout gives up on a stop that takes more than its time: the steps below it matter more.
func abandonOnTimeout(stop func()) func(context.Context) error {
	return func(ctx context.Context) error { return waitUntilDone(ctx, func() error { stop(); return nil }) }
}

// waitUntilDone waits for do until the context ends.
func waitUntilDone(ctx context.Context, do func() error) error {
	done := make(chan error, 1)
	go func() { done <- do() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// setupRunner runs the steps that come before the node has a state to report. They have no time limit, and their stop may be nil.
type setupRunner struct{ started []step }

func (r *setupRunner) start(ctx context.Context, steps []step) error {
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

// stepRunner starts steps in order and stops them in reverse, each within its own time. It reports its progress and obeys signals.
type stepRunner struct {
	state   *lifecycle.State
	signals <-chan os.Signal
	// faults cancel the start.
	faults <-chan error
	// stopTimeout limits the whole stop.
	stopTimeout func() time.Duration
	log         *slog.Logger

	started []step
}

// start runs the steps, or gives up the start when a signal says so; then it reports stopped. A start that fails undoes itself.
func (r *stepRunner) start(ctx context.Context, steps []step) (stopped bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() {
		err := r.startAll(ctx, steps)
		if err != nil && ctx.Err() != nil {
			err = ctx.Err() // an interrupted step may report the interruption in any form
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
		err = r.stop(ctx) // a start that won the race is undone; one that was given up has undone itself
	}
	return fault == nil, errors.Join(fault, err)
}

// stop stops the node in order, or not at all when another signal says so.
func (r *stepRunner) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.stopTimeout())
	defer cancel()
	stopped := make(chan error, 1)
	go func() { stopped <- waitUntilDone(ctx, func() error { return r.stopAll(ctx) }) }()
	if err := waitUnlessSecondSignal(stopped, r.signals); err != nil {
		return fmt.Errorf("the node did not stop cleanly: %w", err)
	}
	return nil
}

func (r *stepRunner) startAll(ctx context.Context, steps []step) error {
	r.state.RecordStart()
	for _, s := range steps {
		err := ctx.Err()
		if err == nil {
			r.state.SetStage("starting: " + s.name)
			err = reportWhileRunning(func() error { return s.start(ctx) }, r.reportStartProgress, wake.Backoff{Min: time.Second, Max: time.Minute})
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

// stopAll undoes the steps that were started, all of them, whatever one of them says.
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

// stopStep stops one step within its budget, and counts the seconds down while it lasts: whoever watches a process stop wants
// to know what for, and how long yet.
func (r *stepRunner) stopStep(ctx context.Context, s step) error {
	if s.stopTimeoutFunc != nil {
		s.stopTimeout = s.stopTimeoutFunc()
	}
	ctx, cancel := context.WithTimeout(ctx, s.stopTimeout)
	defer cancel()
	began := time.Now()
	deadline, _ := ctx.Deadline() // that of the whole stop, if it comes first
	r.state.SetStage("stopping: " + s.name)
	err := reportWhileRunning(func() error { return s.stop(ctx) }, func() {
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

// reportStartProgress says what a start waits for that takes its time, to whoever watches and to the service manager.
func (r *stepRunner) reportStartProgress() {
	text := r.state.Stage()
	r.log.Info("starting: waiting", "for", strings.TrimPrefix(text, "starting: "), "since", r.state.Uptime().Round(time.Second).String())
	notifyServiceManager(r.log, "STATUS="+text)
}

// reportWhileRunning has something said, each time after a pause, until do has returned. The pause depends on how often it was said.
func reportWhileRunning(do func() error, report func(), interval wake.Backoff) error {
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

// DuplicateSignalWindow is the time in which signals are taken for one: a Ctrl-C reaches a process from the terminal and again
// from whatever passes it on.
const DuplicateSignalWindow = 500 * time.Millisecond

// waitUnlessSecondSignal waits for what is being done, or for a second signal.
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
