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
	name   string
	start  func(context.Context) error
	stop   func(context.Context) error
	budget time.Duration
	// budgetNow replaces budget where that depends on the modules, which may come and go.
	budgetNow func() time.Duration
	// waiting says for the countdown what the stop waits for, as attributes of a log line. It may be nil.
	waiting func() []any
}

// nothing is the start of what is there already.
func nothing(context.Context) error { return nil }

// stopping gives up on a stop that takes more than its time: the steps below it matter more.
func stopping(stop func()) func(context.Context) error {
	return func(ctx context.Context) error { return within(ctx, func() error { stop(); return nil }) }
}

// within waits for do until the context ends.
func within(ctx context.Context, do func() error) error {
	done := make(chan error, 1)
	go func() { done <- do() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// setup runs the steps that come before the node has a state to report. They have no time limit, and their stop may be nil.
type setup struct{ done []step }

func (p *setup) start(ctx context.Context, steps []step) error {
	for _, s := range steps {
		if err := s.start(ctx); err != nil {
			return err
		}
		p.done = append(p.done, s)
	}
	return nil
}

func (p *setup) stop(ctx context.Context) (err error) {
	for _, s := range slices.Backward(p.done) {
		if s.stop != nil {
			err = errors.Join(err, s.stop(ctx))
		}
	}
	return err
}

// boot starts steps in order and stops them in reverse, each within its own time. It reports its progress and obeys signals.
type boot struct {
	state   *lifecycle.State
	signals <-chan os.Signal
	// faults cancel the start.
	faults <-chan error
	// stopTimeout limits the whole stop.
	stopTimeout func() time.Duration
	log         *slog.Logger

	running []step
}

// start runs the steps, or gives up the start when a signal says so; then it reports stopped. A start that fails undoes itself.
func (b *boot) start(ctx context.Context, steps []step) (stopped bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	started := make(chan error, 1)
	go func() {
		err := b.startAll(ctx, steps)
		if err != nil && ctx.Err() != nil {
			err = ctx.Err() // an interrupted step may report the interruption in any form
		}
		started <- err
	}()
	var fault error
	select {
	case err := <-started:
		return false, err
	case fault = <-b.faults:
	case sig := <-b.signals:
		b.log.Info("start cancelled; a second signal stops at once", "signal", sig.String())
	}
	cancel()
	if err = unlessTwice(started, b.signals); err == nil || errors.Is(err, context.Canceled) {
		err = b.stop(ctx) // a start that won the race is undone; one that was given up has undone itself
	}
	return fault == nil, errors.Join(fault, err)
}

// stop stops the node in order, or not at all when another signal says so.
func (b *boot) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), b.stopTimeout())
	defer cancel()
	stopped := make(chan error, 1)
	go func() { stopped <- within(ctx, func() error { return b.stopAll(ctx) }) }()
	if err := unlessTwice(stopped, b.signals); err != nil {
		return fmt.Errorf("unclean stop: %w", err)
	}
	return nil
}

func (b *boot) startAll(ctx context.Context, steps []step) error {
	b.state.Begin()
	for _, s := range steps {
		err := ctx.Err()
		if err == nil {
			b.state.SetStage("starting: " + s.name)
			err = while(func() error { return s.start(ctx) }, b.tellStart, wake.Backoff{Min: time.Second, Max: time.Minute})
		}
		if _, told := errors.AsType[*exit.Error](err); err != nil && !told { // such an error says enough by itself
			err = fmt.Errorf("start the %s: %w", s.name, err)
		}
		if err != nil {
			return errors.Join(err, b.stopAll(context.WithoutCancel(ctx)))
		}
		b.running = append(b.running, s)
		b.log.Debug("started", "step", s.name, "took", b.state.Uptime().Round(time.Microsecond))
	}
	return nil
}

// stopAll undoes the steps that were started, all of them, whatever one of them says.
func (b *boot) stopAll(ctx context.Context) error {
	var errs []error
	for _, s := range slices.Backward(b.running) {
		if err := b.undo(ctx, s); err != nil {
			errs = append(errs, fmt.Errorf("stop the %s: %w", s.name, err))
		}
	}
	b.running = nil
	return errors.Join(errs...)
}

// undo stops one step within its budget, and counts the seconds down while it lasts: whoever watches a process stop wants
// to know what for, and how long yet.
func (b *boot) undo(ctx context.Context, s step) error {
	if s.budgetNow != nil {
		s.budget = s.budgetNow()
	}
	ctx, cancel := context.WithTimeout(ctx, s.budget)
	defer cancel()
	started := time.Now()
	deadline, _ := ctx.Deadline() // that of the whole stop, if it comes first
	b.state.SetStage("stopping: " + s.name)
	err := while(func() error { return s.stop(ctx) }, func() {
		left := max(time.Until(deadline), 0).Round(time.Second)
		attrs := []any{"for", s.name, "left", left.String()}
		if s.waiting != nil {
			attrs = append(attrs, s.waiting()...)
		}
		b.log.Info("stopping: waiting", attrs...)
	}, wake.Backoff{Min: time.Second, Max: time.Second})
	b.log.Debug("stopped", "step", s.name, "took", time.Since(started).Round(time.Microsecond))
	return err
}

// tellStart says what a start waits for that takes its time, to whoever watches and to the service manager.
func (b *boot) tellStart() {
	text := b.state.Stage()
	b.log.Info("starting: waiting", "for", strings.TrimPrefix(text, "starting: "), "since", b.state.Uptime().Round(time.Second).String())
	tellManager(b.log, "STATUS="+text)
}

// while has something said, each time after a pause, until do has returned. The pause depends on how often it was said.
func while(do func() error, say func(), interval wake.Backoff) error {
	ctx, cancel := context.WithCancel(context.Background())
	var saying sync.WaitGroup
	saying.Go(func() {
		for said := 0; wake.Sleep(ctx, interval.Delay(said)) == nil; said++ {
			say()
		}
	})
	defer saying.Wait()
	defer cancel()
	return do()
}

// OnceWithin is the time in which signals are taken for one: a Ctrl-C reaches a process from the terminal and again
// from whatever passes it on.
const OnceWithin = 500 * time.Millisecond

// unlessTwice waits for what is being done, or for a second signal.
func unlessTwice(done <-chan error, signals <-chan os.Signal) error {
	first := time.After(OnceWithin)
	for counting := false; ; {
		select {
		case err := <-done:
			return err
		case <-first:
			counting = true
		case <-signals:
			if counting {
				return exit.Errorf("", "stopped at once by a second signal; all confirmed data is safe")
			}
		}
	}
}
