package core_test

import (
	"context"
	"database/sql"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/order"
	"holon/modules/order/internal/core"
	"holon/modules/order/internal/store"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/work/replies"
	"holon/modules/storage/idempotency"
	"holon/modules/user"
	"holon/transport/contract"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// clock is a time that only the test moves.
type clock struct{ at atomic.Pointer[time.Time] }

func newClock() *clock {
	c := &clock{}
	start := time.Date(2026, 3, 1, 12, 0, 0, 123456789, time.FixedZone("elsewhere", 3600))
	c.at.Store(&start)
	return c
}

func (c *clock) now() time.Time { return *c.at.Load() }

func (c *clock) pass(d time.Duration) {
	next := c.now().Add(d)
	c.at.Store(&next)
}

// allUsersExist is a user module in which every ID has an account.
type allUsersExist struct{ user.Service }

func (allUsersExist) Exists(context.Context, user.ExistsRequest) (user.ExistsReply, error) {
	return user.ExistsReply{Exists: true}, nil
}

// testStore is the module's store, with its database.
type testStore struct {
	*store.Store
	db      *sql.DB
	replies *idempotency.Store
	engine  *moduledb.DB
	metrics *prometheus.Registry
}

// transactions returns how many transactions have ended, with any result.
func (s *testStore) transactions(t *testing.T) (count int) {
	t.Helper()
	families, err := s.metrics.Gather()
	require.NoError(t, err)
	for _, family := range families {
		if family.GetName() == "holon_storage_writes_total" {
			for _, m := range family.GetMetric() {
				count += int(m.GetCounter().GetValue())
			}
		}
	}
	return count
}

// afterReads returns a context that calls fn after each of its reads outside a transaction. It uses the ownership check, which the
// engine runs after each read with the reader's context.
func (s *testStore) afterReads(ctx context.Context, fn func()) context.Context {
	s.engine.SetOwnershipCheck(func(ctx context.Context) error {
		if ctx.Value(s) != nil {
			fn()
		}
		return nil
	})
	return context.WithValue(ctx, s, true)
}

// publisher replaces the module's outbox.
type publisher interface {
	Publish(context.Context, contract.Fact) error
}

func newCore(s *testStore, users user.Service, p publisher, now func() time.Time) *core.Core {
	return core.New(s.db, s.Store, s.replies, nil, users).WithFakes(p.Publish, now)
}

// openStore opens the module's real store in a folder of its own.
func openStore(t testing.TB) *testStore {
	t.Helper()
	migrations, err := fs.Sub(store.Migrations, "migrations")
	require.NoError(t, err)
	metrics := prometheus.NewRegistry()
	db, err := moduledb.New(moduledb.Params{
		Module: "order", Dir: t.TempDir(), Migrations: migrations, Metrics: metrics, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	s := &testStore{Store: store.New(moduledb.SQL(db)), db: moduledb.SQL(db), engine: db, metrics: metrics,
		replies: (*idempotency.Store)(replies.NewOnTable(db, "answers", slog.New(slog.DiscardHandler)))}
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	return s
}

// ada returns the context of a customer.
func ada(t *testing.T) context.Context {
	t.Helper()
	return contract.WithPrincipal(t.Context(), contract.Principal{Subject: "ada"})
}

// penRequest returns a valid order, with an idempotency key if one is given.
func penRequest(key string) order.PlaceRequest {
	return order.PlaceRequest{
		Currency: "EUR", Items: []order.Item{{SKU: "pen", Quantity: 1, UnitPrice: 100}},
		Once: contract.Once{Key: key, Fingerprint: []byte("body")},
	}
}
