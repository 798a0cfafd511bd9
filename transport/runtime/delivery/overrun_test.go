package delivery_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

const overrunMessage = "an event handler holds its transaction for longer than delivery.timeout, and writes of the module wait for it"

// A handler waits in its transaction for 15 minutes, or until its context ends. The module continues after delivery.timeout, the log
// names the event, and an operator drops it.
func TestHandlerThatWaits(t *testing.T) {
	testenv.Slow(t)
	localAndRemote(t, func(t *testing.T, h *fixture) {
		h.settings.Retry = []time.Duration{time.Hour}
		var waits atomic.Int64
		h.handle = func(ctx context.Context, s sale) error {
			if s.Key != "key-1" {
				return h.post(ctx, s)
			}
			waits.Add(1)
			select {
			case <-ctx.Done():
			case <-time.After(15 * time.Minute):
			}
			return ctx.Err()
		}
		h.run(t)
		defer advance(20 * time.Minute)
		h.sellEach(t, 3, 1, 1)
		advance(45 * time.Second)
		h.requireOrder(t, 2)
		require.EqualValues(t, 1, waits.Load(), "it is not tried again alone, as the others of its transaction are")
		retrying := h.entries(t, model.Retrying)
		require.Len(t, retrying, 1)
		require.Equal(t, "the handler takes longer than delivery.timeout (30s) in its transaction: context canceled", retrying[0].Reason)
		told := h.logs.of(overrunMessage)
		require.Len(t, told, 1)
		require.Equal(t, []any{ledger.Name, retrying[0].Event.ID}, []any{told[0].attrs["subscriber"], told[0].attrs["event"]})

		n, err := h.outbox.Drop(t.Context(), model.Filter{ID: retrying[0].Event.ID})
		require.NoError(t, err)
		require.Equal(t, 1, n)
	})
}

// A handler hangs on an event of its own module, so that no result can be saved. The operator sees which event it is, cannot drop it,
// and parks it with a setting at the next start.
func TestHandlerThatNeverReturns(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.till = h.shop
		var hangs atomic.Int64
		killed := make(chan struct{})
		h.handle = func(_ context.Context, s sale) error {
			if s.Key != "bad" {
				return nil
			}
			hangs.Add(1)
			<-killed
			return errDiskFull
		}
		h.build(t)
		office := delivery.NewAdmin([]*delivery.Outbox{h.outbox}, h.subscribers)
		h.startConsumer(t)
		h.startOutbox(t)
		h.sell(t, sale{Key: "bad", Version: 1})
		advance(40 * time.Second)
		entries, listErr := office.List(t.Context(), model.Filter{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, dropErr := office.Drop(ctx, model.Filter{Key: "bad"})
		close(killed)
		h.outbox.Stop()
		require.NoError(t, listErr)
		require.Equal(t, "the handler takes longer than delivery.timeout (30s) in its transaction: it ignores its context, and has not returned", entries[0].Reason)
		require.ErrorContains(t, dropErr, "the module's database has taken no write for 45s")
		require.Len(t, h.logs.of(overrunMessage), 1)

		_, _, err := h.shop.Retry(t.Context(), model.Filter{}, model.RetryRules{}) // a killed process saves no results
		require.NoError(t, err)
		h.settings.Park = []string{entries[0].Event.ID}
		h.outbox, err = delivery.NewOutbox(h.outboxParams())
		require.NoError(t, err)
		h.startOutbox(t)
		h.sell(t, sale{Key: "good", Version: 1})
		advance(saveTime)
		require.Equal(t, "the setting delivery.park names the event", h.entries(t, model.Parked)[0].Reason)
		require.Zero(t, h.countOpen(t))
		require.EqualValues(t, 1, hangs.Load())
	})
}
