package consumer

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/events/internal/model"
	"holon/transport/wake"
)

// undoingInbox undoes every effect of a batch, as PostgreSQL's inbox does with a pipelined effect that has failed.
type undoingInbox struct{ model.InboxPort }

func (undoingInbox) OnceEach(_ context.Context, effects []*model.Effect) error {
	for _, e := range effects {
		e.Ran, e.Undone, _ = true, true, e.Run(e.Context)
	}
	return nil
}

func (undoingInbox) Once(ctx context.Context, _ model.Receipt, run func(context.Context) error) (bool, error) {
	return true, run(ctx)
}

// An undone effect is never reported as done. Its handler runs again, because even its own error may rest on a write that fails.
func TestUndoneEffects(t *testing.T) {
	t.Parallel()
	errHandler, errStatement := errors.New("from the handler"), errors.New("from a statement")
	for _, results := range [][]error{{errHandler, errStatement}, {nil, errStatement}} {
		w := newEffectWriter(&Config{Ports: &model.Ports{Inbox: undoingInbox{}, Shared: true}, Settings: model.Settings{Timeout: time.Minute}, SharedCommits: true}, new(wake.InFlight))
		runs := 0
		_, err := w.runWithReceipt(t.Context(), w.newCall(t.Context(), model.Receipt{}, func(context.Context) error {
			runs++
			return results[runs-1]
		}))
		require.ErrorIs(t, err, errStatement)
		require.Len(t, results, runs)
	}
}

// failingInbox fails every batch, so that each handler runs again alone.
type failingInbox struct{ undoingInbox }

func (failingInbox) OnceEach(context.Context, []*model.Effect) error { return errRunAlone }

// The handlers of a failing subscriber must not fill the queue for PostgreSQL, where requests would wait behind them.
func TestFewHandlersRunAloneAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newEffectWriter(&Config{Ports: &model.Ports{Inbox: failingInbox{}, Shared: true}, Settings: model.Settings{Timeout: time.Minute}, SharedCommits: true}, new(wake.InFlight))
		var begun atomic.Int64
		release := make(chan struct{})
		for range 100 {
			go func() {
				_, _ = w.runWithReceipt(t.Context(), w.newCall(t.Context(), model.Receipt{}, func(context.Context) error {
					begun.Add(1)
					<-release
					return nil
				}))
			}()
		}
		synctest.Wait()
		require.EqualValues(t, parallelTransactions/2, begun.Load())
		close(release)
		synctest.Wait()
		require.EqualValues(t, 100, begun.Load())
	})
}
