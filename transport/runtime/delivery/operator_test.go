package delivery_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/status"
)

// manualPreparation is a preparation that blocks each sale of the key "held" until the test releases or rejects it.
type manualPreparation struct {
	arrived chan struct{}
	answer  chan error
}

func newManualPreparation() *manualPreparation {
	return &manualPreparation{arrived: make(chan struct{}, 100), answer: make(chan error)}
}

func (d *manualPreparation) prepare(ctx context.Context, s sale) error {
	if s.Key != "held" {
		return nil
	}
	d.arrived <- struct{}{}
	select {
	case err := <-d.answer:
		return err
	case <-ctx.Done():
		return errors.New("the test has forgotten about it")
	}
}

// runWithManualPreparation returns a running fixture whose preparation is controlled by the test.
func runWithManualPreparation(t *testing.T) (*fixture, *manualPreparation) {
	t.Helper()
	h, d := newFixture(t), newManualPreparation()
	h.runWithHandler(t, delivery.OnPrepared(sold, d.prepare, h.post))
	return h, d
}

// First attempts are still sent while slow retries occupy all retry slots.
func TestRetriesDoNotBlockFirstAttempts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		release := make(chan struct{})
		var tries atomic.Int64
		const many = 200
		h.runWithHandler(t, delivery.OnPrepared(sold, func(_ context.Context, s sale) error {
			if s.Note == "" {
				return nil
			}
			if tries.Add(1) <= many {
				return errInk
			}
			<-release
			return nil
		}, h.post))
		var slow []sale
		for i := range many {
			slow = append(slow, sale{Key: fmt.Sprint("slow-", i), Version: 1, Note: "slow"})
		}
		h.sell(t, slow...)
		advance(2 * time.Second)
		require.EqualValues(t, many+relay.MaxSends, tries.Load())
		for i := range 10 {
			h.sell(t, sale{Key: fmt.Sprint("quick-", i), Version: 1})
		}
		advance(0)
		require.Len(t, h.postings(t), 10)
		close(release)
		advance(time.Second)
		require.Len(t, h.postings(t), 10+many)
	})
}

// An operator's retry resets the attempts of a delivery in flight, so its next failure counts as the first.
func TestRetryOfOneInFlight(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, d := runWithManualPreparation(t)
		h.sell(t, sale{Key: "held", Version: 1})
		<-d.arrived
		d.answer <- errInk
		advance(2 * time.Second)
		<-d.arrived
		require.Equal(t, 1, h.entries(t, model.Retrying)[0].Attempts)
		n, err := h.outbox.Retry(t.Context(), model.Filter{})
		require.NoError(t, err)
		require.Equal(t, 1, n)
		d.answer <- errInk
		advance(saveTime)
		require.Equal(t, 1, h.entries(t, model.Retrying)[0].Attempts)
		n, err = h.outbox.Retry(t.Context(), model.Filter{})
		require.NoError(t, err)
		require.Equal(t, 1, n)
		<-d.arrived // at once
		d.answer <- nil
		advance(saveTime)
		h.requireOrder(t, 1)
	})
}

// An operator's retry sends a delivery at once that an earlier process has parked.
func TestRetryAfterAStart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Retry = nil
		h.handle = refuseAll
		h.run(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		h.outbox.Stop()
		h.consumer.Stop()
		h.handle = h.post
		h.run(t)
		advance(time.Second)
		require.Empty(t, h.postings(t))
		n, err := h.outbox.Retry(t.Context(), model.Filter{State: model.Parked})
		require.NoError(t, err)
		require.Equal(t, 1, n)
		advance(0)
		require.Len(t, h.postings(t), 1)
	})
}

// The cursor moves back for a parked delivery, past one that is already queued.
func TestRetryReadsNothingTwice(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Retry = nil
		var calm atomic.Bool
		h.handle = func(ctx context.Context, s sale) error {
			switch {
			case calm.Load():
				return h.post(ctx, s)
			case s.Key == "poison":
				return errInk
			default:
				return status.New(status.Unavailable, "", "away")
			}
		}
		h.run(t)
		h.sell(t, sale{Key: "poison", Version: 1}, sale{Key: "a", Version: 1}, sale{Key: "a", Version: 2}, sale{Key: "b", Version: 1})
		advance(saveTime)
		require.Len(t, h.entries(t, model.Parked), 1)
		calm.Store(true)
		n, err := h.outbox.Retry(t.Context(), model.Filter{State: model.Parked})
		require.NoError(t, err)
		require.Equal(t, 1, n)
		advance(time.Minute)
		h.requireOrder(t, 4)
		for _, told := range h.logs.of("event handled") {
			require.Equal(t, false, told.attrs["again"], told.attrs["key"])
		}
		h.sell(t, sale{Key: "a", Version: 3}) // new commits still reach the queue
		advance(0)
		h.requireOrder(t, 5)
	})
}

// A delivery that is dropped in flight unblocks its key when its response arrives, whatever that is.
func TestDropOfOneInFlight(t *testing.T) {
	for name, respond := range map[string]error{"delivered": nil, "refused": errInk} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h, d := runWithManualPreparation(t)
				h.sell(t, sale{Key: "held", Version: 1})
				<-d.arrived
				h.sell(t, sale{Key: "held", Version: 2})
				n, err := h.outbox.Drop(t.Context(), model.Filter{ID: h.sales(t)[0].ID})
				require.NoError(t, err)
				require.Equal(t, 1, n)
				advance(10 * time.Second)
				require.Empty(t, d.arrived, "its key waits")
				d.answer <- respond
				<-d.arrived
				d.answer <- nil
				advance(time.Minute)
				require.Empty(t, d.arrived)
				postings := h.postings(t)
				require.EqualValues(t, 2, postings[len(postings)-1].Version)
				backlog, err := h.shop.Backlog(t.Context())
				require.NoError(t, err)
				require.Empty(t, backlog)
			})
		})
	}
}

// A delivery that is dropped while it waits unblocks its key at once.
func TestDropOfOneThatWaits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, d := runWithManualPreparation(t)
		h.sell(t, sale{Key: "held", Version: 1})
		<-d.arrived
		d.answer <- errInk
		advance(saveTime)
		h.sell(t, sale{Key: "held", Version: 2})
		n, err := h.outbox.Drop(t.Context(), model.Filter{State: model.Retrying})
		require.NoError(t, err)
		require.Equal(t, 1, n)
		<-d.arrived
		d.answer <- nil
		advance(saveTime)
		require.EqualValues(t, 2, h.postings(t)[0].Version)
	})
}

func TestOperatorCommandsReportStoreErrors(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	broken := errors.New("a bad sector")
	log := &faultyLog{eventLog: h.shop}
	h.log = log
	h.build(t)
	h.sell(t, sale{Key: "a", Version: 1})
	log.fail(&log.backlog, func() error { return broken })
	n, err := h.outbox.Drop(t.Context(), model.Filter{})
	require.ErrorIs(t, err, broken, "it is done, and the count is not")
	require.Equal(t, 1, n)
	require.NoError(t, h.shop.db.Close(t.Context()))
	for what, do := range map[string]func() (int, error){
		"retry":  func() (int, error) { return h.outbox.Retry(t.Context(), model.Filter{}) },
		"drop":   func() (int, error) { return h.outbox.Drop(t.Context(), model.Filter{}) },
		"replay": func() (int, error) { return h.outbox.Replay(t.Context(), ledger.Name, "r", model.Filter{}) },
	} {
		_, err := do()
		require.ErrorContains(t, err, what+" events of shop: ")
	}
}

// An operator retries and replays while deliveries are being sent and rejected.
func TestOperatorCommandsDuringDelivery(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Retry = slices.Repeat([]time.Duration{time.Microsecond}, 1000)
		var calm atomic.Bool
		h.handle = func(ctx context.Context, s sale) error {
			if !calm.Load() {
				return errInk
			}
			return h.post(ctx, s)
		}
		h.run(t)
		h.sellEach(t, 10, 1, 2)
		var operators sync.WaitGroup
		for range 4 {
			operators.Go(func() {
				for range 25 {
					if _, err := h.outbox.Retry(t.Context(), model.Filter{}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		operators.Wait()
		calm.Store(true)
		for range 3 { // a result that was still unsaved may park a delivery that was just retried
			advance(time.Second)
			_, err := h.outbox.Retry(t.Context(), model.Filter{})
			require.NoError(t, err)
		}
		advance(time.Second)
		require.Len(t, h.postings(t), 20)
		require.Zero(t, h.countOpen(t))
	})
}
