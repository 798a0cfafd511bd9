package delivery_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/testkit/testenv"
)

// maxBackoffTime is the longest backoff, plus the time to save the results after it.
const maxBackoffTime = 12*time.Second + saveTime

// failStuckKeys makes till fail with a full disk for the keys that begin with "stuck".
func (h *fixture) failStuckKeys() {
	h.handle = func(ctx context.Context, s sale) error {
		if strings.HasPrefix(s.Key, "stuck") {
			return errDiskFull
		}
		return h.post(ctx, s)
	}
}

// sellStuck publishes sales for n of those keys.
func (h *fixture) sellStuck(t *testing.T, n int) {
	t.Helper()
	var sales []sale
	for i := range n {
		sales = append(sales, sale{Key: fmt.Sprint("stuck-", i), Version: 1})
	}
	h.sell(t, sales...)
}

// Many stuck keys cost the others two pauses, until the relay has identified them, and then nothing.
func TestManyStuckKeys(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.failStuckKeys()
		h.run(t)
		h.sellStuck(t, 5*relay.BatchSize)
		advance(time.Minute)
		require.True(t, h.outbox.RelayStates()[0].IsPaused)
		const keys = 2 * relay.BatchSize
		h.sellEach(t, keys, 1, 1)
		advance(maxBackoffTime)
		h.requireOrder(t, keys)
		h.sellEach(t, keys, 2, 4)
		advance(maxBackoffTime)
		h.requireOrder(t, 4*keys)
		for v := int64(5); v < 15; v++ {
			advance(10 * time.Second)
			h.sellEach(t, keys, v, v)
			advance(saveTime)
			h.requireOrder(t, int(v)*keys)
			require.False(t, h.outbox.RelayStates()[0].IsPaused)
		}
		require.Len(t, h.entries(t, model.Waiting), 5*relay.BatchSize)
	})
}

// An event that was postponed together with stuck keys still gets its turn in a probe.
func TestPostponedBehindStuckKeys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var full atomic.Bool
		full.Store(true)
		h.handle = func(ctx context.Context, s sale) error {
			if full.Load() || strings.HasPrefix(s.Key, "stuck") {
				return errDiskFull
			}
			return h.post(ctx, s)
		}
		h.build(t)
		h.sellStuck(t, relay.BatchSize+10)
		h.sellEach(t, 10, 1, 1)
		h.startConsumer(t)
		h.startOutbox(t)
		advance(time.Minute)
		full.Store(false)
		advance(2 * maxBackoffTime)
		h.requireOrder(t, 10)
	})
}

// A retry that has become due gets its turn in a probe too.
func TestRetryBehindStuckKey(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var refused atomic.Bool
		h.handle = func(ctx context.Context, s sale) error {
			switch {
			case s.Key == "stuck":
				return errDiskFull
			case refused.CompareAndSwap(false, true):
				return errInk
			}
			return h.post(ctx, s)
		}
		h.run(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		require.Len(t, h.entries(t, model.Retrying), 1)
		h.sell(t, sale{Key: "stuck", Version: 1})
		advance(6 * time.Second)
		h.requireOrder(t, 1)
	})
}

// The disk has space for one event now and then, so all others seem to be stuck by themselves. When the disk is full for good, the
// relay does not try them one by one.
func TestDiskThatFlickers(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var r smallDisk
		h.handle = r.handle(h.post)
		widths := h.recordBatchSizes()
		h.run(t)
		const keys = 3 * relay.BatchSize
		h.sellEach(t, keys, 1, 1)
		advance(time.Minute)
		for range 10 {
			r.more(1)
			advance(13 * time.Second)
		}
		advance(2 * time.Minute)
		_ = widths()
		tries := r.tried()
		advance(5 * time.Minute)
		require.Less(t, len(widths()), 45)
		require.Less(t, r.tried()-tries, 45*2*relay.BatchSize, "each once in its batch and once alone")
		require.True(t, h.outbox.RelayStates()[0].IsPaused)
		r.more(keys)
		advance(maxBackoffTime)
		h.requireOrder(t, keys)
	})
}

// A backoff ends when an operator has dropped its deliveries, and the next one starts short.
func TestBackoffEndsWhenItsEventsAreDropped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.failStuckKeys()
		h.run(t)
		h.sellStuck(t, 3)
		advance(time.Minute)
		require.True(t, h.outbox.RelayStates()[0].IsPaused)
		_, err := h.outbox.Drop(t.Context(), model.Filter{})
		require.NoError(t, err)
		advance(time.Second)
		require.Equal(t, relay.RelayState{Module: "shop", Subscriber: "till.ledger"}, h.outbox.RelayStates()[0])
		advance(time.Hour)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		require.Empty(t, h.logs.of("a subscriber accepts events again"), "that rest was over before")
		advance(time.Minute)
		began := time.Now()
		h.sellStuck(t, 1)
		advance(time.Second)
		require.WithinDuration(t, began, h.outbox.RelayStates()[0].Since, time.Second)
	})
}

// An operator's retry ends a backoff at once, also for deliveries without a failed attempt, which the command does not select.
func TestRetryEndsABackoff(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var full atomic.Bool
		full.Store(true)
		h.handle = func(ctx context.Context, s sale) error {
			if full.Load() {
				return errDiskFull
			}
			return h.post(ctx, s)
		}
		h.run(t)
		h.sellEach(t, 10, 1, 2)
		advance(5 * time.Minute)
		advance(time.Until(h.outbox.RelayStates()[0].Until) + time.Second) // a pause has begun
		full.Store(false)
		_, err := h.outbox.Retry(t.Context(), model.Filter{Subscriber: mirror.Name})
		require.NoError(t, err)
		advance(saveTime)
		require.Empty(t, h.postings(t), "another's")
		_, err = h.outbox.Retry(t.Context(), model.Filter{Subscriber: ledger.Name})
		require.NoError(t, err)
		advance(saveTime)
		h.requireOrder(t, 20)
	})
}

// The log and the subscriber fail at the same time. The log's recovery does not end the subscriber's backoff.
func TestLogAndSubscriberFail(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		log := &faultyLog{eventLog: h.shop}
		h.log = log
		h.failStuckKeys()
		widths := h.recordBatchSizes()
		h.run(t)
		h.sellStuck(t, 1)
		advance(time.Minute)
		before := h.outbox.RelayStates()[0]
		log.fail(&log.open, func() error { return errors.New("a bad sector") })
		advance(time.Minute)
		require.Len(t, h.logs.of("could not read deliveries"), 1)
		_ = widths()
		log.fail(&log.open, nil)
		advance(time.Minute)
		require.Len(t, h.logs.of("deliveries can be read again"), 1)
		after := h.outbox.RelayStates()[0]
		require.Equal(t, before.Since, after.Since)
		require.Equal(t, "storage_full: no room", after.Reason)
		require.LessOrEqual(t, len(widths()), 8, "it rests as before")
	})
}
