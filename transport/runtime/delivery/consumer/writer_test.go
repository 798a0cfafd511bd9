package consumer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

// plainInbox runs every handler.
type plainInbox struct{ model.InboxPort }

func (plainInbox) HandleBatch(_ context.Context, effects []*model.Effect) error {
	for _, e := range effects {
		if err := e.Run(e.Context); err != nil {
			return err
		}
	}
	return nil
}

func (plainInbox) HandleOne(ctx context.Context, _ model.Receipt, run func(context.Context) error) (bool, error) {
	return true, run(ctx)
}

func (in plainInbox) HandleInSequence(e *model.Effect, _ func() *model.Effect, _ func(bool)) error {
	_, err := in.HandleOne(e.Context, e.Receipt, e.Run)
	return err
}

// failingInbox fails every batch, so that each handler runs again alone.
type failingInbox struct{ plainInbox }

func (failingInbox) HandleBatch(context.Context, []*model.Effect) error { return errRunAlone }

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
		<-time.After(time.Second)
		require.EqualValues(t, parallelHandlers, begun.Load())
		close(release)
		synctest.Wait()
		require.EqualValues(t, 100, begun.Load())
	})
}

// fakeInbox runs each single handler as often as runs says, as after conflicts. It records the sizes of the batches, and fails those of
// several handlers with batchErr.
type fakeInbox struct {
	model.InboxPort
	runs     int
	batchErr error
	sizes    []int
}

func (in *fakeInbox) HandleOne(ctx context.Context, _ model.Receipt, run func(context.Context) error) (ran bool, err error) {
	for range in.runs {
		err = run(ctx)
	}
	return true, err
}

func (in *fakeInbox) HandleBatch(_ context.Context, effects []*model.Effect) error {
	in.sizes = append(in.sizes, len(effects))
	<-time.After(time.Millisecond)
	if len(effects) == 1 { // the error would be the handler's result
		return nil
	}
	return in.batchErr
}

func (in *fakeInbox) HandleInSequence(e *model.Effect, _ func() *model.Effect, _ func(bool)) error {
	_, err := in.HandleOne(e.Context, e.Receipt, e.Run)
	return err
}

// handleAll handles count events at once in a bubble. Each run takes 50 ms. It returns the time for all of them.
func handleAll(t *testing.T, w *effectWriter, count int) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for range count {
		all.Go(func() {
			_, err := w.runWithReceipt(t.Context(), w.newCall(t.Context(), model.Receipt{}, func(context.Context) error {
				<-time.After(50 * time.Millisecond)
				return nil
			}))
			require.NoError(t, err)
		})
	}
	all.Wait()
	return time.Since(began)
}

func TestConflictingHandlersRunOneAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		inbox := &fakeInbox{runs: 3}
		w := newEffectWriter(&Config{Ports: &model.Ports{Inbox: inbox, Shared: true}, Settings: model.Settings{Timeout: time.Minute}}, new(wake.InFlight))
		handleAll(t, w, maxConflictScore)
		inbox.runs = 1
		require.Equal(t, 400*time.Millisecond, handleAll(t, w, 8))
		<-time.After(serialPeriod)
		require.Equal(t, 50*time.Millisecond+extraDelay, handleAll(t, w, 8))
		require.Empty(t, inbox.sizes, "no batch without SharedCommits")
	})
}

func TestBatchesGrowAndShrink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		inbox := new(fakeInbox)
		cfg := &Config{Ports: &model.Ports{Inbox: inbox, Shared: true}, Settings: model.Settings{Timeout: time.Minute}, SharedCommits: true}
		w := newEffectWriter(cfg, new(wake.InFlight))
		handleAll(t, w, 5000)
		require.Equal(t, postgresBatchSize, slices.Max(inbox.sizes))
		inbox.batchErr = errors.New("on purpose")
		handleAll(t, w, 1100)
		require.Equal(t, 2, w.batches.size)
	})
}

// On PostgreSQL, a function of storage.AfterCommit panics on the worker's goroutine.
func TestPanicOnAWorker(t *testing.T) {
	t.Parallel()
	for _, shares := range []bool{false, true} {
		cfg := &Config{Ports: &model.Ports{Inbox: plainInbox{}}, Settings: model.Settings{Timeout: time.Minute}, SharedCommits: shares}
		w := newEffectWriter(cfg, new(wake.InFlight))
		_, err := w.runWithReceipt(t.Context(), w.newCall(t.Context(), model.Receipt{}, func(context.Context) error { panic("on purpose") }))
		require.ErrorContains(t, err, "on purpose")
	}
}
