package wiring

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"

	"go.uber.org/fx"
)

// Lifecycle is the fx.Lifecycle of one module. That of fx belongs to a whole app, drops the OnStop hooks when a start is cancelled, and lets
// a hook's panic end the process.
type Lifecycle struct {
	mu    sync.Mutex
	hooks []fx.Hook
	// started are the hooks that Stop undoes. Start and Stop are called one at a time.
	started []fx.Hook
}

// Append adds a hook for the next Start.
func (l *Lifecycle) Append(h fx.Hook) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hooks = append(l.hooks, h)
}

// Start runs the OnStart hooks in order, until one fails or ctx ends. Call Stop also after a failure.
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

// Stop runs the OnStop hooks of those that have started, in reverse order. When ctx ends, it skips the rest.
func (l *Lifecycle) Stop(ctx context.Context) error {
	var errs []error
	for _, h := range slices.Backward(l.started) {
		errs = append(errs, RunHook(ctx, h.OnStop))
	}
	l.started = nil
	return errors.Join(errs...)
}

// RunHook turns a panic into an error, and leaves behind a hook that outlasts ctx.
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

// panicSite is where the panic began that the caller recovers. The error is shown by probes, so it has no whole stack.
func panicSite() string {
	calls := make([]uintptr, 16)
	frames := runtime.CallersFrames(calls[:runtime.Callers(3, calls)])
	for {
		if f, more := frames.Next(); !more || !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, "internal/") {
			return fmt.Sprintf("%s:%d", f.File, f.Line)
		}
	}
}

// Shutdowner is an fx.Shutdowner that calls a function. The one of fx can only be watched by taking over the signals of the process.
type Shutdowner func(exitCode int)

// Shutdown passes on the code of fx.ExitCode, or 0.
func (s Shutdowner) Shutdown(options ...fx.ShutdownOption) error {
	code := 0
	for _, o := range options {
		if reflect.TypeOf(o) == reflect.TypeOf(fx.ExitCode(0)) {
			code = int(reflect.ValueOf(o).Int())
		}
	}
	s(code)
	return nil
}
