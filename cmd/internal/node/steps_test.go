package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/node/lifecycle"
)

// idleHost opens no store.
type idleHost struct{ lifecycle.ModuleHost }

func (idleHost) StoreOpenProgress() (module, progress string) { return "", "" }

// TestInterruptedStartIsUndone ends a start in each way while its second step runs.
func TestInterruptedStartIsUndone(t *testing.T) {
	t.Parallel()
	failure := errors.New("failure")
	for name, c := range map[string]struct {
		signal, fault bool
		// result is what the second step returns, once it is cancelled if a signal or a fault comes.
		result  error
		stopped bool
		err     error
		undone  []string
	}{
		"step fails":              {result: failure, err: failure, undone: []string{"first"}},
		"signal":                  {signal: true, result: errors.New("interrupted"), stopped: true, undone: []string{"first"}},
		"signal as the step ends": {signal: true, stopped: true, undone: []string{"second", "first"}},
		"fault":                   {fault: true, result: errors.New("interrupted"), err: failure, undone: []string{"first"}},
		"fault as the step ends":  {fault: true, err: failure, undone: []string{"second", "first"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			signals, faults := make(chan os.Signal, 1), make(chan error, 1)
			b := &stepRunner{state: &lifecycle.State{Host: idleHost{}}, notify: func(string) {}, signals: signals, faults: faults, stopTimeout: oneMinute, log: slog.New(slog.DiscardHandler)}
			var undone []string
			recorded := func(name string, start func(context.Context) error) lifecycleStep {
				return lifecycleStep{name: name, start: start, stopTimeout: time.Minute, stop: func(ctx context.Context) error {
					undone = append(undone, name)
					return ctx.Err()
				}}
			}
			stopped, err := b.start(t.Context(), []lifecycleStep{recorded("first", noop), recorded("second", func(ctx context.Context) error {
				switch {
				case c.signal:
					signals <- os.Interrupt
				case c.fault:
					faults <- failure
				default:
					return c.result
				}
				<-ctx.Done()
				return c.result
			})})
			require.ErrorIs(t, err, c.err)
			require.Equal(t, c.stopped, stopped)
			require.Equal(t, c.undone, undone)
		})
	}
}

func oneMinute() time.Duration { return time.Minute }

func TestCountdownEndsWithTheWholeStop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		b := &stepRunner{state: &lifecycle.State{Host: idleHost{}}, notify: func(string) {}, stopTimeout: oneMinute, log: slog.New(slog.NewTextHandler(&log, nil))}
		b.started = []lifecycleStep{{name: "modules", stopTimeout: time.Hour, stop: func(context.Context) error {
			<-time.After(1500 * time.Millisecond)
			return nil
		}}}
		require.NoError(t, b.stop(t.Context()))
		require.Contains(t, log.String(), "for=modules left=59s")
	})
}
