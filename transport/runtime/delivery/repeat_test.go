package delivery_test

import (
	"context"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/events"
	"holon/transport/runtime/delivery"
)

func TestRepeatRunsTwiceAndCommitsOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, steps := newFixture(t), make(chan string, 10)
		inner := func(next message.HandlerFunc) message.HandlerFunc {
			return func(m *message.Message) ([]*message.Message, error) {
				steps <- "middleware"
				return next(m)
			}
		}
		h.runWithMiddleware(t, delivery.OnPrepared(sold, func(context.Context, sale) error {
			steps <- "prepare"
			return nil
		}, func(ctx context.Context, s sale) error {
			steps <- "handle"
			return h.post(ctx, s)
		}), events.Repeat, inner)
		h.sell(t, oneSale)
		advance(500 * time.Millisecond) // before a retry of the relay
		require.Len(t, steps, 5)
		for _, want := range []string{"middleware", "prepare", "handle", "prepare", "handle"} {
			require.Equal(t, want, <-steps)
		}
		require.Len(t, h.postings(t), 1)
		require.Empty(t, h.logs.of("subscriber returned an error"))
	})
}

func TestRepeatKeepsTheHandlersError(t *testing.T) {
	bothKinds(t, func(t *testing.T, h *fixture, on func(func(context.Context, sale) error) delivery.Handler) {
		h.runWithMiddleware(t, on(h.postAndFail), events.Repeat)
		h.sell(t, oneSale)
		h.parkedWith(t, errBadSale.Error())
	})
}
