package delivery_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/testkit/testenv"
)

// countOpen counts the open deliveries in shop's log.
func (h *fixture) countOpen(t *testing.T) (n int) {
	t.Helper()
	backlog, err := h.shop.Backlog(t.Context())
	require.NoError(t, err)
	for _, b := range backlog {
		n += b.Open
	}
	return n
}

// Results that cannot be saved are saved later, and no event is sent again for that.
func TestResultsThatCannotBeSaved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var failures atomic.Int64
		h.log = &faultyLog{eventLog: h.shop, save: func() error {
			if failures.Add(1) <= 3 {
				return errors.New("a bad sector")
			}
			return nil
		}}
		handed := h.recordSends()
		h.run(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		require.Equal(t, 1, h.countOpen(t))
		h.sell(t, sale{Key: "a", Version: 2})
		advance(2 * relay.FlushRetryDelay)
		require.Equal(t, 2, h.countOpen(t))
		require.EqualValues(t, 3, failures.Load())
		require.Len(t, h.logs.of("could not save the results of deliveries; the events are sent again unless a later try succeeds"), 1, "told when it begins")
		advance(relay.FlushRetryDelay)
		require.Zero(t, h.countOpen(t))
		require.Len(t, h.logs.of("the results of deliveries can be saved again"), 1, "and when it is over")
		h.requireOrder(t, 2)
		for _, e := range h.sales(t) {
			require.Len(t, handed.of(e.ID), 1)
		}
	})
}

// If results are lost, the events are sent again after a start, and take effect once.
func TestResultsThatAreLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.log = &faultyLog{eventLog: h.shop, save: func() error { return errors.New("a bad sector") }}
		handed := h.recordSends()
		h.run(t)
		h.sellEach(t, 4, 1, 2)
		advance(time.Second)
		h.outbox.Stop()
		h.consumer.Stop()
		require.Equal(t, 8, h.countOpen(t))
		h.log = h.shop
		h.run(t)
		advance(time.Second)
		require.Zero(t, h.countOpen(t))
		h.requireOrder(t, 8)
		for _, e := range h.sales(t) {
			require.Len(t, handed.of(e.ID), 2)
		}
	})
}

// The relay stops sending while too many results are unsaved.
func TestTooManyUnsavedResults(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var handed atomic.Int64
		h.publisher = publisherFunc(func(_ string, messages ...*message.Message) error {
			handed.Add(int64(len(messages)))
			return nil
		})
		var broken atomic.Bool
		broken.Store(true)
		h.log = &faultyLog{eventLog: h.shop, save: func() error {
			if broken.Load() {
				return errors.New("a bad sector")
			}
			return nil
		}}
		h.build(t)
		const keys, transactions = 500, relay.MaxUnsavedResults/500 + 6
		h.sellEach(t, keys, 1, transactions)
		h.startOutbox(t)
		advance(10 * time.Minute)
		require.LessOrEqual(t, len(h.logs.of("could not save the results of deliveries; the events are sent again unless a later try succeeds")), 11, "a line a minute")
		state := h.outbox.RelayStates()[0]
		require.True(t, state.IsPaused)
		require.Equal(t, "could not save the results of deliveries: a bad sector", state.Reason)
		require.GreaterOrEqual(t, int(handed.Load()), relay.MaxUnsavedResults)
		require.LessOrEqual(t, int(handed.Load()), relay.MaxUnsavedResults+relay.MaxSends*relay.BatchSize)
		broken.Store(false)
		advance(10 * time.Second)
		require.EqualValues(t, keys*transactions, handed.Load())
		require.Zero(t, h.countOpen(t))
		require.False(t, h.outbox.RelayStates()[0].IsPaused)
	})
}
