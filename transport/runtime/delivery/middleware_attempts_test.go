package delivery_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/sony/gobreaker"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// A middleware gives up on an event, and still calls its handler after the key's next event.
func TestNoAttemptAfterTheMiddlewareReturned(t *testing.T) {
	bothKinds(t, func(t *testing.T, h *fixture, on func(func(context.Context, sale) error) delivery.Handler) {
		h.settings.Retry = nil
		var gaveUp atomic.Bool
		late := make(chan error, 1)
		h.runWithMiddleware(t, on(h.post), func(next message.HandlerFunc) message.HandlerFunc {
			return func(m *message.Message) ([]*message.Message, error) {
				if gaveUp.Swap(true) {
					return next(m)
				}
				m.SetContext(context.WithoutCancel(m.Context()))
				time.AfterFunc(time.Second, func() {
					_, err := next(m)
					late <- err
				})
				return nil, errors.New("gave up")
			}
		})
		h.sell(t, oneSale, sale{Key: oneSale.Key, Version: 2})
		advance(time.Minute)
		require.Len(t, h.entries(t, model.Parked), 1)
		require.Len(t, h.postings(t), 1, "the parked event had its effect after the next one")
		require.ErrorContains(t, <-late, "after it had returned")
	})
}

func TestConcurrentAttemptsHaveOneEffect(t *testing.T) {
	bothKinds(t, func(t *testing.T, h *fixture, on func(func(context.Context, sale) error) delivery.Handler) {
		h.runWithMiddleware(t, on(h.post), func(next message.HandlerFunc) message.HandlerFunc {
			return func(m *message.Message) ([]*message.Message, error) {
				var all sync.WaitGroup
				for range 4 {
					all.Go(func() { _, _ = next(m) })
				}
				all.Wait()
				return nil, nil
			}
		})
		h.sell(t, oneSale)
		advance(time.Minute)
		require.Len(t, h.postings(t), 1)
	})
}

func TestPanicAfterTheCommitIsLogged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Retry = nil
		h.runWithMiddleware(t, delivery.On(sold, h.post), func(next message.HandlerFunc) message.HandlerFunc {
			return func(m *message.Message) ([]*message.Message, error) {
				_, _ = next(m)
				panic("oops")
			}
		})
		h.sell(t, oneSale)
		advance(time.Minute)
		require.Len(t, h.postings(t), 1)
		require.Empty(t, h.entries(t, model.Parked))
		require.Len(t, h.logs.of("a middleware failed after the event's effect was committed"), 1)
	})
}

// Retry always ends with the breaker's error, while a module is unavailable for longer than all retries.
func TestUnavailableBehindAnotherError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		breaker := middleware.NewCircuitBreaker(gobreaker.Settings{Timeout: time.Second, ReadyToTrip: func(gobreaker.Counts) bool { return true }})
		var back atomic.Bool
		h.runWithMiddleware(t, delivery.On(sold, func(ctx context.Context, s sale) error {
			if !back.Load() {
				return status.New(status.Unavailable, "", "a module is away")
			}
			return h.post(ctx, s)
		}), middleware.Retry{MaxRetries: 1, InitialInterval: time.Millisecond}.Middleware, breaker.Middleware)
		h.sell(t, oneSale)
		advance(2 * time.Minute)
		back.Store(true)
		advance(time.Minute)
		require.Empty(t, h.entries(t, model.Parked))
		require.Len(t, h.postings(t), 1)
	})
}

// Events wait for the store while a slow one uses up their timeout.
func TestTimeoutSparesTheNeighbours(t *testing.T) {
	bothKinds(t, func(t *testing.T, h *fixture, on func(func(context.Context, sale) error) delivery.Handler) {
		h.settings.Retry = nil
		h.runWithMiddleware(t, on(func(ctx context.Context, s sale) error {
			if s.Key == oneSale.Key {
				<-ctx.Done()
				return ctx.Err()
			}
			return h.post(ctx, s)
		}), middleware.Timeout(time.Second))
		var sales []sale
		for i := range 10 {
			sales = append(sales, sale{Key: strconv.Itoa(i), Version: 1})
		}
		h.sell(t, append(sales, oneSale)...)
		advance(time.Minute)
		require.Len(t, h.postings(t), 10)
		require.Len(t, h.entries(t, model.Parked), 1)
	})
}

// An event starts its work after others have used up most of its timeout.
func TestTimeoutSparesALateStart(t *testing.T) {
	bothKinds(t, func(t *testing.T, h *fixture, on func(func(context.Context, sale) error) delivery.Handler) {
		h.settings.Retry = nil
		h.runWithMiddleware(t, on(func(ctx context.Context, s sale) error {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(400 * time.Millisecond):
				return h.post(ctx, s)
			}
		}), middleware.Timeout(time.Second))
		h.sell(t, sale{Key: "a", Version: 1}, sale{Key: "b", Version: 1}, sale{Key: "c", Version: 1})
		advance(time.Minute)
		require.Empty(t, h.entries(t, model.Parked))
		require.Len(t, h.postings(t), 3)
	})
}

// A canceled preparation counts as an attempt whatever it returns, so that the event is not repeated forever.
func TestEndedPreparationIsAnAttempt(t *testing.T) {
	t.Parallel()
	for name, result := range map[string]error{"fails": context.Canceled, "ends well": nil} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.runWithMiddleware(t, delivery.OnPrepared(sold, func(ctx context.Context, _ sale) error { <-ctx.Done(); return result }, h.post),
					before(func(m *message.Message) {
						ctx, cancel := context.WithCancel(m.Context())
						time.AfterFunc(time.Second, cancel)
						m.SetContext(ctx)
					}))
				h.sell(t, oneSale)
				h.parkedWith(t, "a middleware has canceled")
			})
		})
	}
}
