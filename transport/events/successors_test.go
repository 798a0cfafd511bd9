package events_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/fxamacker/cbor/v2"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
	"holon/modules/storage/postgres/postgrestest"
	"holon/transport/events"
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

func (h *fixture) countTransactions() *atomic.Int64 {
	n := new(atomic.Int64)
	h.inbox = func(i events.Inbox) events.Inbox { return countingInbox{i, n, n, func(err error) error { return err }} }
	return n
}

// awaitJointCommits publishes series of events until one takes few transactions. A busy machine may end a transaction early. The result is
// the number of all delivered events.
func (h *fixture) awaitJointCommits(t *testing.T, transactions *atomic.Int64) int {
	t.Helper()
	const count = 20
	delivered := len(h.entries(t, events.Delivered))
	for tries := 0; tries == 0 || transactions.Swap(0) > 3; tries++ {
		require.Less(t, tries, 30, "the events of a key do not commit together")
		delivered += len(h.sellSeries(t, fmt.Sprint(delivered), count, ""))
		require.Eventually(t, func() bool { return len(h.entries(t, events.Delivered)) == delivered }, time.Minute, 100*time.Millisecond)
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
			var committed atomic.Int64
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
				case s.Key == "callback":
					return errors.Join(extend(ctx, s.Key, fmt.Sprint(committed.Load()+1, " ")), storage.AfterCommit(ctx, func() { committed.Add(1) }))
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
			transactions := h.countTransactions()
			h.run(t)
			delivered := h.awaitJointCommits(t, transactions)
			allDelivered := func() bool { return len(h.entries(t, events.Delivered)) == delivered }
			// The first rollback suspends pipelining, so the cases that need it come first.
			for _, key := range []string{"plain", "retried", "parked error", "parked statement", "parked panic", "tally", "callback"} {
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
			require.Len(t, h.entries(t, events.Parked), 3)
		})
	}
}

// A handler that reads outside its transaction must find all earlier events of its key committed.
func TestHandlerReadsOutsideItsTransaction(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, name := range []string{
		"sqlite, no context", "sqlite, no context, each event", "sqlite, own span and timeout", "sqlite, own pool",
		"postgres, own span and timeout", "postgres, own pool", "postgres, own pool, each event", "pooler, own pool",
	} {
		t.Run(name, func(t *testing.T) {
			has := func(part string) bool { return strings.Contains(name, part) }
			h := newFixture(t)
			if has("postgres") {
				h.till = openOnServer(t, "till")
			} else if has("pooler") {
				h.till = openAt(t, "till", postgrestest.Pooler(t, postgrestest.Database(t), "transaction"))
			}
			h.till.exec(t, "CREATE TABLE seen (missed bigint)")
			db, outside, query := storage.SQL(h.till.db), context.Background(), "SELECT count(*) FROM seen"
			reader := db
			if has("own span") {
				outside = trace.ContextWithSpanContext(t.Context(), trace.SpanContext{}.WithTraceID(trace.TraceID{1}).WithSpanID(trace.SpanID{1}))
			}
			if has("own pool") {
				driver, address := "sqlite", filepath.Join(h.till.dir, "till.db")
				if !has("sqlite") {
					driver, address, query = "pgx", h.till.address, "SELECT count(*) FROM till.seen"
				}
				var err error
				reader, err = sql.Open(driver, address)
				require.NoError(t, err)
				defer func() { require.NoError(t, reader.Close()) }()
			}
			h.handle = func(ctx context.Context, s sale) (err error) {
				if s.Key != "reads" {
					return nil
				}
				earlier := s.Version - 1
				if s.Version == 5 || has("each event") {
					err = reader.QueryRowContext(outside, query).Scan(&earlier)
				}
				_, insertErr := db.ExecContext(ctx, "INSERT INTO seen VALUES ($1)", s.Version-1-earlier)
				return errors.Join(err, insertErr)
			}
			transactions, delivered := h.countTransactions(), 0
			if h.run(t); !has("pooler") {
				delivered = h.awaitJointCommits(t, transactions)
			}
			delivered += len(h.sellSeries(t, "reads", 10, ""))
			require.Eventually(t, func() bool { return len(h.entries(t, events.Delivered)) == delivered }, time.Minute, 20*time.Millisecond)
			var handled, missed int
			require.NoError(t, db.QueryRowContext(t.Context(), "SELECT count(*), max(missed) FROM seen").Scan(&handled, &missed))
			require.Equal(t, 10, handled)
			require.Zero(t, missed)
			if has("postgres") {
				h.awaitJointCommits(t, transactions) // the reader has become idle
			}
		})
	}
}

// TestEventsCommitSinglyWithAdoptedTables covers the application's own pool, whose role may have no right to the module's schema.
func TestEventsCommitSinglyWithAdoptedTables(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	h := newFixture(t)
	h.till = openAdopting(t, "till", postgrestest.Database(t), "public")
	h.handle = func(context.Context, sale) error { return nil }
	transactions := h.countTransactions()
	h.run(t)
	count := len(h.sellSeries(t, "key", 20, ""))
	require.Eventually(t, func() bool { return len(h.entries(t, events.Delivered)) == count }, time.Minute, 20*time.Millisecond)
	require.GreaterOrEqual(t, transactions.Load(), int64(count))
}

// earlierTransport passes on only the fields of a batch that release 0.4 decodes, with that release's limits.
type earlierTransport struct{ *fakeTransport }

func (r earlierTransport) Carry(ctx context.Context, subscriber string, batch []byte, onResponse func([]byte) error) error {
	var known struct {
		Format   int `cbor:"1,keyasint"`
		Messages []struct {
			ID       string            `cbor:"1,keyasint"`
			Metadata map[string]string `cbor:"2,keyasint"`
			Payload  []byte            `cbor:"3,keyasint"`
		} `cbor:"2,keyasint"`
	}
	mode, _ := cbor.DecOptions{MaxNestedLevels: 6, MaxArrayElements: 4096, MaxMapPairs: 64}.DecMode()
	if err := mode.Unmarshal(batch, &known); err != nil {
		return err
	}
	batch, _ = cbor.Marshal(known)
	return r.fakeTransport.Carry(ctx, subscriber, batch, onResponse)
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
		"release 0.4": {func(h *fixture) {
			h.publisher = events.NewDirect(events.NewLocal(), earlierTransport{h.onTwoNodes()})
		}, 0, count},
		"a Concurrency":              {func(h *fixture) { h.subscribers[0].Concurrency = 4 }, 0, count},
		"a publisher of the program": {func(h *fixture) { h.publisher = struct{ *events.Local }{h.local} }, 0, count},
		"slow handlers leave time for other keys": {func(h *fixture) {
			h.handle = func(ctx context.Context, s sale) error {
				<-time.After(30 * time.Millisecond)
				return h.post(ctx, s)
			}
		}, 0, count/2 + 1}, // the last two are too few to share one
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				transactions := h.countTransactions()
				row.prepare(h)
				h.build(t)
				want := h.sellSeries(t, "a", count, strings.Repeat("x", row.noteSize))
				h.startConsumer(t)
				h.startOutbox(t)
				advance(3 * time.Second)
				require.Equal(t, want, h.postedVersions(t, "a"))
				require.Len(t, h.entries(t, events.Delivered), count)
				require.Equal(t, row.transactions, transactions.Load())
			})
		})
	}
}

func TestBusyKeysShareTheTransactions(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		transactions := h.countTransactions()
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
		h.consumer, err = events.NewConsumer(p)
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
				require.Len(t, h.entries(t, events.Parked), 1)
			})
		})
	}
}
