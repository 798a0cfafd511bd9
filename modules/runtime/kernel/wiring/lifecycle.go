package wiring

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"

	"go.uber.org/fx"
)

// Lifecycle runs the start and stop hooks of one module. It replaces fx's own lifecycle, which has three drawbacks:
//   - It belongs to a whole app, not to one module.
//   - It skips the OnStop hooks if a start is cancelled.
//   - It lets a panic in a hook end the process.
type Lifecycle struct {
	mu    sync.Mutex
	hooks []fx.Hook
	// started holds the hooks whose OnStart has succeeded. It needs no lock, because Start and Stop are never called concurrently.
	started []fx.Hook
}

// Append adds a pair of start and stop hooks. The start hook runs in the next call of Start.
func (l *Lifecycle) Append(h fx.Hook) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hooks = append(l.hooks, h)
}

// Start runs the OnStart hooks in order, until one fails or ctx ends. The caller must call Stop even if Start fails.
func (l *Lifecycle) Start(ctx context.Context) error {
	l.mu.Lock()
	hooks := l.hooks
	l.mu.Unlock()
	for _, h := range hooks {
		if err := RunHook(ctx, h.OnStart); err != nil {
			return err
		}
		l.started = append(l.started, h)
	}
	return nil
}

// Stop runs the OnStop functions of the started hooks in reverse order. When ctx ends, it skips the remaining hooks.
func (l *Lifecycle) Stop(ctx context.Context) error {
	var errs []error
	for _, h := range slices.Backward(l.started) {
		errs = append(errs, RunHook(ctx, h.OnStop))
	}
	l.started = nil
	return errors.Join(errs...)
}

// RunHook calls a hook, which may be nil, and converts a panic to an error. If ctx ends first, RunHook returns ctx.Err() and leaves
// the hook running.
func RunHook(ctx context.Context, hook func(context.Context) error) error {
	if hook == nil {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() {
		err := errors.New("the hook called runtime.Goexit instead of returning")
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v, at %s", p, panicSite())
			}
			done <- err
		}()
		err = hook(ctx)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// panicSite returns the file and line at which a panic began. Call it from the deferred function that recovers the panic. The result
// has no stack trace, because it ends up in the responses to health probes.
func panicSite() string {
	calls := make([]uintptr, 16)
	frames := runtime.CallersFrames(calls[:runtime.Callers(3, calls)])
	for {
		if f, more := frames.Next(); !more || !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, "internal/") {
			return fmt.Sprintf("%s:%d", f.File, f.Line)
		}
	}
}

// Shutdowner adapts a function to the interface fx.Shutdowner. It replaces fx's own implementation, because waiting for that one to
// request a shutdown also installs handlers for the process's signals.
type Shutdowner func(exitCode int)

// maxExitCode is the highest code with which a process can exit.
const maxExitCode = 255

// Shutdown calls s with the code of the fx.ExitCode option, or with 0 if there is no such option.
func (s Shutdowner) Shutdown(options ...fx.ShutdownOption) error {
	code := 0
	for candidate := -maxExitCode; candidate <= maxExitCode; candidate++ { // fx has no API that reads the option
		if slices.Contains(options, fx.ExitCode(candidate)) {
			code = candidate
		}
	}
	s(code)
	return nil
}
