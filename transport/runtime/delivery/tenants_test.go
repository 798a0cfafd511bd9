package delivery_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

var (
	tenant          = contract.ContextValue[string]{Name: "tenant"}
	errProviderDown = status.New(status.Unavailable, "", "the provider is down")
)

func newTenantFixture(t *testing.T) *fixture {
	t.Helper()
	h := newFixture(t)
	h.tenant = tenancy.Name(tenant.Name)
	return h
}

// withTenantsOnBothEngines runs a test in which shop's database is on SQLite, and then on PostgreSQL.
func withTenantsOnBothEngines(t *testing.T, test func(*testing.T, *fixture)) {
	t.Helper()
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { bubble(t, func(t *testing.T) { test(t, newTenantFixture(t)) }) })
	t.Run("postgres", func(t *testing.T) {
		testenv.Slow(t)
		t.Parallel()
		h := newTenantFixture(t)
		h.shop = openOnServer(t, "shop")
		h.log = h.shop
		test(t, h)
	})
}

func as(t testing.TB, id string) context.Context {
	t.Helper()
	ctx, err := tenant.With(t.Context(), id)
	require.NoError(t, err)
	return ctx
}

func tenantOf(ctx context.Context) string {
	id, _ := tenant.Of(ctx)
	return id
}

// salesOf returns the versions from 1 to versions of some keys.
func salesOf(keys int, versions int64) (sales []sale) {
	for v := range versions {
		for k := range keys {
			sales = append(sales, sale{Key: fmt.Sprint("key-", k), Version: v + 1})
		}
	}
	return sales
}

func (h *fixture) sellAs(t *testing.T, id string, sales ...sale) {
	t.Helper()
	require.NoError(t, h.publish(as(t, id), sold, sales...))
}

// postedFor counts a tenant's postings.
func (h *fixture) postedFor(t *testing.T, id string) int {
	t.Helper()
	return len(slices.DeleteFunc(h.postings(t), func(e model.Event) bool { return !tenancy.PatternOf("", id).Matches(e.Key) }))
}

func (h *fixture) awaitPostedFor(t *testing.T, id string, n int) {
	t.Helper()
	require.Eventually(t, func() bool { return h.postedFor(t, id) == n }, time.Minute, saveTime, "tenant %s", id)
}

func TestJobStartsBesideAnotherTenantsTrouble(t *testing.T) {
	t.Parallel()
	failing := func(err error) func(context.Context) error {
		return func(context.Context) error { <-time.After(time.Second); return err }
	}
	for name, trouble := range map[string]func(context.Context) error{
		"slow":        failing(nil),
		"hanging":     func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"failing":     failing(errors.New("refused")),
		"unavailable": failing(errProviderDown),
		"flow":        failing(model.WaitForService("mail", "down")),
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newTenantFixture(t)
				h.runJobs(t, 8, func(ctx context.Context, _ sale) error {
					if tenantOf(ctx) == "a" {
						return trouble(ctx)
					}
					return nil
				})
				h.sellAs(t, "a", salesOf(100, 1)...)
				for v := range 4 {
					advance(1700 * time.Millisecond)
					h.sellAs(t, "b", sale{Key: "key-0", Version: int64(v + 1)})
					advance(saveTime)
					require.Equal(t, v+1, h.postedFor(t, "b"))
				}
			})
		})
	}
}

// No place is reserved, so the next free one must go to the tenant that has none, and not to a retry.
func TestTenantsTakeTurnsAtOnePlace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newTenantFixture(t)
		var order strings.Builder
		h.runJobs(t, 1, func(ctx context.Context, _ sale) error {
			order.WriteString(tenantOf(ctx))
			<-time.After(time.Second)
			if tenantOf(ctx) == "a" {
				return errors.New("refused")
			}
			return nil
		})
		h.sellAs(t, "a", salesOf(50, 1)...)
		advance(5500 * time.Millisecond)
		h.sellAs(t, "b", salesOf(2, 1)...)
		h.sellAs(t, "c", salesOf(2, 1)...)
		advance(8 * time.Second)
		require.Equal(t, "aaaaaa"+"bcabcaaa", order.String())
	})
}

func TestRunsOfTwoTenantsWaitForOneServiceSeparately(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newTenantFixture(t)
		var hasFailed atomic.Bool
		h.runJobs(t, 8, func(ctx context.Context, _ sale) error {
			if tenantOf(ctx) == "a" || !hasFailed.Swap(true) {
				return model.WaitForService("mail", "down")
			}
			return nil
		})
		h.sellAs(t, "a", salesOf(100, 1)...)
		advance(30 * time.Second)
		h.sellAs(t, "b", salesOf(1, 1)...)
		advance(time.Second)
		require.Equal(t, 1, h.postedFor(t, "b"))
	})
}

// The queue has space for 256 deliveries. An operator's retry makes the reader begin again meanwhile.
func TestHandlerReachesTenantBehindMoreThanFitInMemory(t *testing.T) {
	withTenantsOnBothEngines(t, func(t *testing.T, h *fixture) {
		var isOver atomic.Bool
		h.handle = func(ctx context.Context, s sale) error {
			switch id := tenantOf(ctx); {
			case id == "b" || isOver.Load():
				return h.post(ctx, s)
			case id == "parked":
				return events.Permanent(errors.New("refused"))
			default:
				return errProviderDown
			}
		}
		h.build(t)
		delivery.SetQueueLimit(h.outbox, 256)
		h.sellAs(t, "parked", salesOf(1, 1)...)
		h.sellAs(t, "a", salesOf(30, 10)...)
		h.sellAs(t, "b", salesOf(2, 5)...)
		h.startConsumer(t)
		h.startOutbox(t)
		h.awaitPostedFor(t, "b", 10)

		h.sellAs(t, "c", salesOf(20, 10)...)
		h.sellAs(t, "b", sale{Key: "key-0", Version: 6})
		h.awaitPostedFor(t, "b", 11)
		require.Eventually(t, func() bool { return len(h.entries(t, model.Parked)) == 1 }, time.Minute, saveTime)

		isOver.Store(true)
		_, err := h.outbox.Retry(t.Context(), model.Filter{})
		require.NoError(t, err)
		h.awaitPostedFor(t, "a", 300)
		h.awaitPostedFor(t, "c", 200)
		h.awaitPostedFor(t, "parked", 1)
		h.requireOrder(t, 512)
	})
}

// Tenants publish at the same time, faster than the queue can hold, and now and then an event is postponed.
func TestTenantsKeepTheirOrderBeyondTheirShares(t *testing.T) {
	testenv.Slow(t)
	withTenantsOnBothEngines(t, func(t *testing.T, h *fixture) {
		var calls atomic.Int64
		h.handle = func(ctx context.Context, s sale) error {
			if calls.Add(1)%200 == 0 {
				return errProviderDown
			}
			return h.post(ctx, s)
		}
		h.build(t)
		delivery.SetQueueLimit(h.outbox, 128)
		h.startConsumer(t)
		h.startOutbox(t)
		tenants := []string{"a", "b", "c", "d"}
		errs := make([]error, len(tenants))
		var publishers sync.WaitGroup
		for i, id := range tenants {
			ctx := as(t, id)
			publishers.Go(func() {
				for sales := range slices.Chunk(salesOf(1+7*i, int64(400/(1+7*i))), 50) {
					errs[i] = errors.Join(errs[i], h.publish(ctx, sold, sales...))
				}
			})
		}
		publishers.Wait()
		require.NoError(t, errors.Join(errs...))
		total := len(h.sales(t))
		require.Eventually(t, func() bool { return len(h.postings(t)) == total }, time.Minute, 10*saveTime)
		h.requireOrder(t, total)
	})
}

func TestOperatorSeesWhichTenantIsPaused(t *testing.T) {
	withTenantsOnBothEngines(t, func(t *testing.T, h *fixture) {
		release := make(chan struct{})
		defer close(release)
		h.runJobs(t, 8, func(ctx context.Context, _ sale) error {
			if tenantOf(ctx) == "a" {
				return errProviderDown
			}
			<-release
			return nil
		})
		h.sellAs(t, "a", salesOf(1, 1)...)
		h.sellAs(t, "b", salesOf(1, 1)...)
		const reason = "shop.sold: tenant a: unavailable: the provider is down"
		require.Eventually(t, func() bool { return h.outbox.RelayStates()[0].Reason == reason }, time.Minute, saveTime)
		entries := delivery.ExplainWaits(t.Context(), h.outbox, h.entries(t, model.Waiting))
		require.NotContains(t, entries[0].Reason, "paused")
		require.Equal(t, "paused: "+reason, entries[1].Reason)
	})
}

func TestOutageOfAllTenantsIsProbedByFew(t *testing.T) {
	t.Parallel()
	const tenants = 400
	for name, row := range map[string]struct {
		isUnreachable bool
		maxProbes     int
	}{"unreachable": {true, 3 * relay.BatchSize}, "unavailable": {false, 10*20 + 1}} {
		t.Run(name, func(t *testing.T) {
			testenv.Slow(t)
			bubble(t, func(t *testing.T) {
				h := newTenantFixture(t)
				var isOver atomic.Bool
				h.handle = func(ctx context.Context, s sale) error {
					if !isOver.Load() {
						return errDiskFull
					}
					return h.post(ctx, s)
				}
				var sent atomic.Int64
				h.publisher = publisherFunc(func(subscriber string, messages ...*message.Message) error {
					sent.Add(int64(len(messages)))
					if row.isUnreachable && !isOver.Load() {
						return errors.New("no route")
					}
					return h.local.Publish(subscriber, messages...)
				})
				h.run(t)
				for i := range tenants {
					h.sellAs(t, fmt.Sprint(i), salesOf(1, 1)...)
				}
				advance(0) // the first attempts are no probes
				for range 3 {
					sent.Store(0)
					advance(10 * time.Second)
					require.LessOrEqual(t, int(sent.Load()), row.maxProbes)
				}
				isOver.Store(true)
				advance(13 * time.Second)
				h.requireOrder(t, tenants)
				require.False(t, h.outbox.RelayStates()[0].IsPaused)
			})
		})
	}
}

func TestFullBacklogStopsTheTenantThatHasIt(t *testing.T) {
	withTenantsOnBothEngines(t, func(t *testing.T, h *fixture) {
		h.settings.MaxBacklog = 300
		h.build(t) // no consumer runs
		require.NoError(t, h.shop.Update(as(t, "a"), func(ctx context.Context) (err error) {
			for _, s := range salesOf(300, 1) {
				err = errors.Join(err, h.outbox.PublishAt(ctx, time.Now().Add(-2*time.Second), repaid.Fact(s)))
			}
			return err
		}))
		h.sellAs(t, "a", salesOf(300, 1)...)
		recount := func() {
			_, err := h.outbox.Retry(t.Context(), model.Filter{})
			require.NoError(t, err)
		}
		recount()
		require.ErrorContains(t, h.publish(as(t, "a"), sold, salesOf(1, 1)...), "delivery.max_backlog")
		h.sellAs(t, "b", salesOf(1, 1)...)

		require.NoError(t, h.shop.Update(as(t, "b"), func(ctx context.Context) error {
			return h.outbox.PublishAt(ctx, time.Now(), repaid.Fact(sale{Key: "late"}))
		}))
		h.startOutbox(t)
		require.Eventually(t, func() bool { return len(h.sales(t)) == 302 }, time.Minute, saveTime)
		require.Equal(t, "late", tenancy.PlainKey(h.sales(t)[301].Key))

		h.sellAs(t, "c", salesOf(300, 1)...)
		recount()
		require.ErrorContains(t, h.publish(as(t, "b"), sold, salesOf(1, 1)...), "delivery.max_backlog", "at twice the limit")
	})
}

func TestTimerFiresDuringAnotherTenantsBurst(t *testing.T) {
	withTenantsOnBothEngines(t, func(t *testing.T, h *fixture) {
		h.subscribers = nil
		h.build(t)
		for i, id := range []string{"a", "b", "c"} {
			sales := salesOf(600, 1)
			if id == "c" {
				sales = sales[:1]
			}
			require.NoError(t, h.shop.Update(as(t, id), func(ctx context.Context) (err error) {
				for _, s := range sales {
					err = errors.Join(err, h.outbox.PublishAt(ctx, time.Now().Add(time.Duration(i-3)*time.Hour), sold.Fact(s)))
				}
				return err
			}))
		}
		h.startOutbox(t)
		require.Eventually(t, func() bool { return len(h.sales(t)) == 1201 }, time.Minute, saveTime)
		position := slices.IndexFunc(h.sales(t), func(e model.Event) bool { return tenancy.PatternOf("", "c").Matches(e.Key) })
		require.Equal(t, 2*256, position, "after one batch of each burst")
	})
}

// The refused timers leave one place in each batch.
func TestTimersPassThoseOfARefusedTenant(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newTenantFixture(t)
		h.settings.MaxBacklog = 300
		h.build(t)
		for id, count := range map[string]int{"a": 255, "b": 25} {
			due := time.Now().Add(-time.Duration(count) * time.Minute)
			require.NoError(t, h.shop.Update(as(t, id), func(ctx context.Context) (err error) {
				for _, s := range salesOf(count, 1) {
					err = errors.Join(err, h.outbox.PublishAt(ctx, due, repaid.Fact(s)))
				}
				return err
			}))
		}
		h.sellAs(t, "a", salesOf(300, 1)...)
		_, err := h.outbox.Retry(t.Context(), model.Filter{}) // it counts the backlog
		require.NoError(t, err)
		h.startOutbox(t)
		advance(500 * time.Millisecond)
		require.Len(t, h.sales(t), 300+25)
	})
}

func TestNewJobsTakeTurnsWithRetries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Retry = slices.Repeat([]time.Duration{time.Millisecond}, 100)
		h.runJobs(t, 1, func(_ context.Context, s sale) error {
			if s.Key == "new" {
				return nil
			}
			<-time.After(time.Second)
			return errors.New("refused")
		})
		require.NoError(t, h.publish(t.Context(), sold, salesOf(3, 1)...))
		advance(10500 * time.Millisecond)
		require.NoError(t, h.publish(t.Context(), sold, sale{Key: "new", Version: 1}))
		advance(3 * time.Second)
		require.Len(t, h.postings(t), 1)
	})
}
