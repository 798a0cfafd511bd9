package delivery_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/modules/storage"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// sellSeries publishes the versions from 1 to count of one key in one transaction, and returns them.
func (h *fixture) sellSeries(t *testing.T, key string, count int64, note string) (versions []int64) {
	t.Helper()
	var sales []sale
	for v := int64(1); v <= count; v++ {
		sales, versions = append(sales, sale{key, v, note}), append(versions, v)
	}
	h.sell(t, sales...)
	return versions
}

// postedVersions returns the versions in till's ledger, and checks that each posting names its own cause.
func (h *fixture) postedVersions(t *testing.T, key string) (versions []int64) {
	t.Helper()
	causes := make(map[string]int64)
	for _, e := range h.sales(t) {
		causes[e.ID] = e.Version
	}
	for _, e := range h.postings(t) {
		if e.Key == key {
			require.Equal(t, e.Version, causes[e.Cause])
			versions = append(versions, e.Version)
		}
	}
	return versions
}

// shareAndCountTransactions lets till's handlers share transactions, and returns a counter of those.
func (h *fixture) shareAndCountTransactions() *atomic.Int64 {
	h.sharesCommits = true
	n := new(atomic.Int64)
	h.inbox = func(i model.InboxPort) model.InboxPort {
		return countingInbox{i, n, n, func(err error) error { return err }}
	}
	return n
}

// awaitJointCommits publishes series of events until one takes few transactions. A busy machine may end a transaction early. The result is
// the number of all delivered events.
func (h *fixture) awaitJointCommits(t *testing.T, transactions *atomic.Int64) int {
	t.Helper()
	const count = 20
	delivered := len(h.entries(t, model.Delivered))
	for tries := 0; tries == 0 || transactions.Swap(0) > 3; tries++ {
		require.Less(t, tries, 30, "the events of a key do not commit together")
		delivered += len(h.sellSeries(t, fmt.Sprint(delivered), count, ""))
		require.Eventually(t, func() bool { return len(h.entries(t, model.Delivered)) == delivered }, time.Minute, 100*time.Millisecond)
	}
	return delivered
}

// TestSeriesOfOneKey requires the results of one transaction for each event, on both engines, in one process and on two nodes.
func TestSeriesOfOneKey(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const count, middle = 60, 25
	for _, mode := range []string{"sqlite", "sqlite split", "postgres", "postgres split"} {
		t.Run(mode, func(t *testing.T) {
			h := newFixture(t)
			if strings.HasPrefix(mode, "postgres") {
				h.shop, h.till = openOnServer(t, "shop"), openOnServer(t, "till")
			}
			if strings.HasSuffix(mode, "split") {
				h.onTwoNodes()
			}
			h.log, h.settings.Retry = h.shop, []time.Duration{time.Millisecond}
			h.till.exec(t, "CREATE TABLE trails (key text PRIMARY KEY, trail text NOT NULL)")
			extend := func(ctx context.Context, key string, text any) error {
				tx, err := h.till.queries.Within(ctx)
				if err == nil {
					_, err = tx.ExecContext(ctx, "UPDATE trails SET trail = trail || $1 WHERE key = $2", text, key)
				}
				return err
			}
			read := func(ctx context.Context, key string) (trail string, err error) {
				tx, err := h.till.queries.Within(ctx)
				if err == nil {
					err = tx.QueryRowContext(ctx, "SELECT trail FROM trails WHERE key = $1", key).Scan(&trail)
				}
				return trail, err
			}
			tally := storage.NewTally(func() *string { return new("") }, func(ctx context.Context, s *string) error { return extend(ctx, "tally", *s) })
			h.handle = func(ctx context.Context, s sale) error {
				text, attempt := fmt.Sprint(s.Version, " "), events.AttemptOf(ctx).Number
				if err := h.post(ctx, s); err != nil {
					return err
				}
				switch {
				case s.Key == "tally":
					trail, err := read(ctx, s.Key)
					pending, _ := tally.Within(ctx)
					*pending += fmt.Sprint(len(strings.Fields(trail))+1, " ")
					return err
				case s.Version != middle && attempt > 1:
					text = "lost an attempt "
				case s.Version != middle:
				case s.Key == "parked error", s.Key == "retried" && attempt == 1:
					return errors.Join(extend(ctx, s.Key, text), errors.New("on purpose"))
				case s.Key == "parked panic":
					panic("on purpose")
				case s.Key == "parked statement":
					return extend(ctx, s.Key, nil)
				}
				return extend(ctx, s.Key, text)
			}
			transactions := h.shareAndCountTransactions()
			h.run(t)
			delivered := h.awaitJointCommits(t, transactions)
			allDelivered := func() bool { return len(h.entries(t, model.Delivered)) == delivered }
			for _, key := range []string{"plain", "retried", "parked error", "parked statement", "parked panic", "tally"} {
				h.till.exec(t, "INSERT INTO trails VALUES ($1, '')", key)
				want := h.sellSeries(t, key, count, "")
				if strings.HasPrefix(key, "parked") {
					want = slices.Delete(want, middle-1, middle)
				}
				delivered += len(want)
				require.Eventually(t, allDelivered, time.Minute, 20*time.Millisecond, key)
				var trail string
				require.NoError(t, h.till.Update(t.Context(), func(ctx context.Context) (err error) {
					trail, err = read(ctx, key)
					return err
				}))
				require.Equal(t, fmt.Sprint(want), fmt.Sprint(strings.Fields(trail)), key)
				require.Equal(t, want, h.postedVersions(t, key), key)
			}
			require.Len(t, h.entries(t, model.Parked), 3)
		})
	}
}

func TestTransactionsForOneKey(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const count = 40
	for name, row := range map[string]struct {
		prepare      func(*fixture)
		noteSize     int
		transactions int64
	}{
		"one process":  {func(*fixture) {}, 0, 1},
		"two nodes":    {func(h *fixture) { h.onTwoNodes() }, 0, 1},
		"large events": {func(h *fixture) { h.onTwoNodes() }, 150 << 10, count / 4},
		"a lost response": {func(h *fixture) {
			r := h.onTwoNodes()
			r.set(nil, true)
			time.AfterFunc(100*time.Millisecond, func() { r.set(nil, false) })
		}, 0, 1 + count},
		"no declaration": {func(h *fixture) { h.sharesCommits = false }, 0, count},
		"a Concurrency":  {func(h *fixture) { h.subscribers[0].Concurrency = 4 }, 0, count},
		"slow handlers leave time for other keys": {func(h *fixture) {
			h.handle = func(ctx context.Context, s sale) error {
				<-time.After(30 * time.Millisecond)
				return h.post(ctx, s)
			}
		}, 0, count/2 + 1}, // the last two are too few to share one
		"one slow handler does not end the sharing": {func(h *fixture) {
			h.handle = func(ctx context.Context, s sale) error {
				if s.Version == 1 {
					<-time.After(100 * time.Millisecond)
				}
				return h.post(ctx, s)
			}
		}, 0, 5}, // they have 2, 3, 6, 12 and 17 events
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				transactions := h.shareAndCountTransactions()
				row.prepare(h)
				h.build(t)
				want := h.sellSeries(t, "a", count, strings.Repeat("x", row.noteSize))
				h.startConsumer(t)
				h.startOutbox(t)
				advance(3 * time.Second)
				require.Equal(t, want, h.postedVersions(t, "a"))
				require.Len(t, h.entries(t, model.Delivered), count)
				require.Equal(t, row.transactions, transactions.Load())
			})
		})
	}
}

func TestBusyKeysShareTheTransactions(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		transactions := h.shareAndCountTransactions()
		h.build(t)
		want := h.sellSeries(t, "a", 200, "")
		h.sellSeries(t, "b", 200, "")
		h.startConsumer(t)
		h.startOutbox(t)
		advance(3 * time.Second)
		require.Equal(t, want, h.postedVersions(t, "a"))
		require.Equal(t, want, h.postedVersions(t, "b"))
		require.Less(t, transactions.Load(), int64(12))
	})
}

func TestMiddlewareSeesEachEventOfAKey(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.sharesCommits = true
		h.build(t)
		var seen atomic.Int64
		p := h.consumerParams()
		p.Middleware = append(p.Middleware, func(next message.HandlerFunc) message.HandlerFunc {
			return func(m *message.Message) ([]*message.Message, error) {
				seen.Add(1)
				return next(m)
			}
		})
		var err error
		h.consumer, err = delivery.NewConsumer(p)
		require.NoError(t, err)
		want := h.sellSeries(t, "a", 5, "")
		h.startConsumer(t)
		h.startOutbox(t)
		advance(time.Second)
		require.Equal(t, want, h.postedVersions(t, "a"))
		require.EqualValues(t, 5, seen.Load())
	})
}

// Without retries, any attempt that is counted against another event would park that event.
func TestOnlyTheHangingSuccessorIsParked(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, mode := range []string{"heeds its context", "ignores its context", "delivery.park"} {
		t.Run(mode, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.sharesCommits = true
				h.settings.Retry, h.settings.Park = []time.Duration{}, make([]string, 1)
				h.handle = func(ctx context.Context, s sale) error {
					if s.Version != 3 || mode == "delivery.park" {
						return h.post(ctx, s)
					}
					if <-ctx.Done(); mode == "ignores its context" {
						<-time.After(10 * time.Second)
					}
					return ctx.Err()
				}
				h.build(t)
				if h.sellSeries(t, "a", 5, ""); mode == "delivery.park" {
					h.settings.Park[0] = h.sales(t)[2].ID
				}
				h.startConsumer(t)
				h.startOutbox(t)
				advance(3 * time.Minute)
				require.Equal(t, []int64{1, 2, 4, 5}, h.postedVersions(t, "a"))
				require.Len(t, h.entries(t, model.Parked), 1)
			})
		})
	}
}
