package delivery_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/sony/gobreaker"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

var (
	errBadSale = errors.New("bad sale")
	oneSale    = sale{Key: "a", Version: 1}
)

// runWithMiddleware builds and starts the fixture with middleware around one handler.
func (h *fixture) runWithMiddleware(t *testing.T, handler delivery.Handler, around ...message.HandlerMiddleware) {
	t.Helper()
	s := contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{sold}}
	h.subscribers = []contract.Subscriber{s, mirror}
	h.build(t)
	p := h.consumerParams()
	p.Declared, p.Subscriptions, p.Middleware = []contract.Subscriber{s}, []delivery.Subscription{delivery.Subscribe(s, handler)}, around
	var err error
	h.consumer, err = delivery.NewConsumer(p)
	require.NoError(t, err)
	h.startConsumer(t)
	h.startOutbox(t)
}

// bothKinds runs a test with a transactional handler and with a prepared one.
func bothKinds(t *testing.T, test func(t *testing.T, h *fixture, on func(func(context.Context, sale) error) delivery.Handler)) {
	t.Helper()
	t.Parallel()
	t.Run("On", func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			test(t, newFixture(t), func(handle func(context.Context, sale) error) delivery.Handler { return delivery.On(sold, handle) })
		})
	})
	t.Run("OnPrepared", func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			test(t, newFixture(t), func(handle func(context.Context, sale) error) delivery.Handler {
				return delivery.OnPrepared(sold, func(context.Context, sale) error { return nil }, handle)
			})
		})
	})
}

// postAndFail writes, and then fails.
func (h *fixture) postAndFail(ctx context.Context, s sale) error {
	if err := h.post(ctx, s); err != nil {
		return err
	}
	return errBadSale
}

func (h *fixture) parkedWith(t *testing.T, reason string) {
	t.Helper()
	advance(time.Minute)
	parked := h.entries(t, model.Parked)
	require.Len(t, parked, 1)
	require.Contains(t, parked[0].Reason, reason)
	require.Empty(t, h.postings(t))
}

// The test also has Duplicator request a second effect.
func TestRetryRollsBackEachAttempt(t *testing.T) {
	bothKinds(t, func(t *testing.T, h *fixture, on func(func(context.Context, sale) error) delivery.Handler) {
		var runs atomic.Int32
		h.runWithMiddleware(t, on(func(ctx context.Context, s sale) error {
			if runs.Add(1) < 3 {
				return h.postAndFail(ctx, s)
			}
			return h.post(ctx, s)
		}), middleware.Duplicator, middleware.Retry{MaxRetries: 2, InitialInterval: time.Millisecond}.Middleware)
		h.sell(t, oneSale)
		advance(500 * time.Millisecond) // the relay's own retry comes after a second
		require.Len(t, h.postings(t), 1)
		require.EqualValues(t, 3, runs.Load())
		require.Empty(t, h.logs.of("subscriber returned an error"))
	})
}

// TestRetryAfterAnAbortedTransaction fails a statement on PostgreSQL, which then refuses all others of that transaction.
func TestRetryAfterAnAbortedTransaction(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	h := newFixture(t)
	h.till = openOnServer(t, "till")
	h.settings.Retry = []time.Duration{time.Hour}

	var mended atomic.Bool
	retry := middleware.Retry{MaxRetries: 1, ShouldRetry: func(middleware.RetryParams) bool { return !mended.Swap(true) }}
	h.runWithMiddleware(t, delivery.On(sold, func(ctx context.Context, s sale) error {
		if err := h.post(ctx, s); err != nil || mended.Load() {
			return err
		}
		tx, err := h.till.queries.Within(ctx)
		if err == nil {
			_, err = tx.ExecContext(ctx, "SELECT 1/0")
		}
		return err
	}), retry.Middleware)
	h.sell(t, oneSale)
	require.Eventually(t, func() bool { return len(h.entries(t, model.Delivered)) == 1 }, time.Minute, 10*time.Millisecond)
	require.True(t, mended.Load())
	require.Len(t, h.postings(t), 1)
}

// Each timeout counts as an attempt, also inside a Retry that continues with the expired context.
func TestTimeoutEndsTheHandler(t *testing.T) {
	bothKinds(t, func(t *testing.T, h *fixture, on func(func(context.Context, sale) error) delivery.Handler) {
		h.runWithMiddleware(t, on(func(ctx context.Context, s sale) error {
			if err := h.post(ctx, s); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		}), middleware.Retry{MaxRetries: 1}.Middleware, middleware.Timeout(time.Second))
		h.sell(t, oneSale)
		h.parkedWith(t, "the time limit of a middleware has passed")
	})
}

// A backlog waits much longer than a delivery may take. No event passes the throttle twice, and none fails.
func TestThrottleOutlastsDeliveries(t *testing.T) {
	localAndRemote(t, func(t *testing.T, h *fixture) {
		var entered atomic.Int32
		h.runWithMiddleware(t, delivery.On(sold, h.post), before(func(*message.Message) { entered.Add(1) }), middleware.NewThrottle(1, 5*time.Second).Middleware)
		var sales []sale
		for i := range 20 {
			sales = append(sales, sale{Key: strconv.Itoa(i), Version: 1})
		}
		h.sell(t, sales...)
		advance(52 * time.Second)
		require.Len(t, h.postings(t), 10)
		advance(time.Minute)
		require.Len(t, h.entries(t, model.Delivered), 20)
		require.EqualValues(t, 20, entered.Load())
		require.Empty(t, h.logs.of("subscriber returned an error"))
	})
}

func before(do func(*message.Message)) message.HandlerMiddleware {
	return func(next message.HandlerFunc) message.HandlerFunc {
		return func(m *message.Message) ([]*message.Message, error) {
			do(m)
			return next(m)
		}
	}
}

// TestDroppedEventHasAReceipt checks that an event whose error is swallowed has no effect, now or when it is delivered again.
func TestDroppedEventHasAReceipt(t *testing.T) {
	dropped := func(t *testing.T, h *fixture) {
		t.Helper()
		h.sell(t, oneSale)
		advance(500 * time.Millisecond)
		require.Len(t, h.entries(t, model.Delivered), 1)
		require.Empty(t, h.postings(t))
		has, err := h.till.HasReceipt(t.Context(), model.Receipt{Subscriber: ledger.Name, Event: h.sales(t)[0].ID})
		require.NoError(t, err)
		require.True(t, has)
	}
	t.Parallel()
	t.Run("IgnoreErrors", func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			h := newFixture(t)
			refuse := func(context.Context, sale) error { return errBadSale }
			h.runWithMiddleware(t, delivery.OnPrepared(sold, refuse, h.post), middleware.NewIgnoreErrors([]error{errBadSale}).Middleware)
			dropped(t, h)
		})
	})
	t.Run("PoisonQueue", func(t *testing.T) {
		bothKinds(t, func(t *testing.T, h *fixture, on func(func(context.Context, sale) error) delivery.Handler) {
			queue := gochannel.NewGoChannel(gochannel.Config{}, watermill.NopLogger{})
			defer queue.Close()
			poisoned, err := queue.Subscribe(t.Context(), "poison")
			require.NoError(t, err)
			poison, err := middleware.PoisonQueue(queue, "poison")
			require.NoError(t, err)
			h.runWithMiddleware(t, on(h.postAndFail), poison)
			dropped(t, h)
			m := <-poisoned
			m.Ack()
			require.Equal(t, h.sales(t)[0].ID, m.UUID)
			require.Contains(t, m.Metadata.Get(middleware.ReasonForPoisonedKey), errBadSale.Error())
			require.Equal(t, ledger.Name, m.Metadata.Get(middleware.PoisonedHandlerKey))
		})
	})
}

func TestMiddlewareCannotSwallowUnavailable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		away := status.New(status.Unavailable, "", "a module is away")
		var back atomic.Bool
		h.runWithMiddleware(t, delivery.On(sold, func(ctx context.Context, s sale) error {
			if !back.Load() {
				return away
			}
			return h.post(ctx, s)
		}), middleware.NewIgnoreErrors([]error{away}).Middleware)
		h.sell(t, oneSale)
		advance(time.Minute)
		back.Store(true)
		advance(time.Minute)
		require.Len(t, h.postings(t), 1)
	})
}

// TestOpenBreakerCostsNoAttempt keeps the breaker open for longer than all of the relay's retries.
func TestOpenBreakerCostsNoAttempt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		breaker := middleware.NewCircuitBreaker(gobreaker.Settings{Timeout: time.Minute, ReadyToTrip: func(gobreaker.Counts) bool { return true }})
		var failed atomic.Bool
		h.runWithMiddleware(t, delivery.On(sold, func(ctx context.Context, s sale) error {
			if !failed.Swap(true) {
				return errBadSale
			}
			return h.post(ctx, s)
		}), breaker.Middleware)
		h.sell(t, oneSale)
		advance(3 * time.Minute)
		require.Empty(t, h.entries(t, model.Parked))
		require.Len(t, h.postings(t), 1)
	})
}

// TestFailuresThroughMiddleware parks the event with a reason, and keeps nothing that the handler wrote.
func TestFailuresThroughMiddleware(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	instead := func(h message.HandlerFunc) message.HandlerMiddleware {
		return func(message.HandlerFunc) message.HandlerFunc { return h }
	}
	for reason, around := range map[string]message.HandlerMiddleware{
		"bad sale":                       middleware.InstantAck,
		"panic: oops":                    before(func(*message.Message) { panic("oops") }),
		"replaced the message's context": before(func(m *message.Message) { m.SetContext(context.Background()) }),
		"decode shop.sold":               before(func(m *message.Message) { m.Payload = []byte("[") }),
		"called Nack":                    instead(func(m *message.Message) ([]*message.Message, error) { m.Nack(); return nil, nil }),
		"returned 1 messages":            instead(func(m *message.Message) ([]*message.Message, error) { return []*message.Message{m}, nil }),
	} {
		t.Run(reason, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.runWithMiddleware(t, delivery.On(sold, h.postAndFail), around)
				h.sell(t, oneSale)
				h.parkedWith(t, reason)
			})
		})
	}
}

func TestRetryAfterAPanic(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"prepare", "handle"} {
		t.Run(where, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				var panicked atomic.Bool
				once := func(here string) {
					if here == where && !panicked.Swap(true) {
						panic("oops")
					}
				}
				h.runWithMiddleware(t, delivery.OnPrepared(sold,
					func(context.Context, sale) error { once("prepare"); return nil },
					func(ctx context.Context, s sale) error { defer once("handle"); return h.post(ctx, s) },
				), middleware.Retry{MaxRetries: 1}.Middleware, middleware.Recoverer)
				h.sell(t, oneSale)
				advance(500 * time.Millisecond)
				require.Len(t, h.postings(t), 1)
			})
		})
	}
}

func TestMessagesReturnedAfterTheCommitAreLogged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.runWithMiddleware(t, delivery.On(sold, h.post), middleware.CorrelationID, func(next message.HandlerFunc) message.HandlerFunc {
			return func(m *message.Message) ([]*message.Message, error) {
				_, err := next(m)
				return []*message.Message{m.Copy()}, err
			}
		})
		h.sell(t, oneSale)
		advance(time.Minute)
		require.Len(t, h.postings(t), 1)
		require.Len(t, h.entries(t, model.Delivered), 1)
		logged := h.logs.of("a middleware failed after the event's effect was committed")
		require.Len(t, logged, 1)
		require.Equal(t, slog.LevelError, logged[0].level)
	})
}

// Deduplicator would take the retry of a failed event for a duplicate, and drop it.
func TestDeduplicatorIsRefused(t *testing.T) {
	deduplicator := &middleware.Deduplicator{Repository: noKeys{}}
	wrapped := func(next message.HandlerFunc) message.HandlerFunc { return deduplicator.Middleware(next) }
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		for _, m := range []message.HandlerMiddleware{deduplicator.Middleware, wrapped} {
			p := h.consumerParams()
			p.Middleware = []message.HandlerMiddleware{middleware.Recoverer, m}
			_, err := delivery.NewConsumer(p)
			require.ErrorContains(t, err, "remove watermill's Deduplicator")
		}
	})
}

// noKeys replaces the default repository of a Deduplicator, whose goroutine never ends.
type noKeys struct{}

func (noKeys) IsDuplicate(context.Context, string) (bool, error) { return false, nil }
