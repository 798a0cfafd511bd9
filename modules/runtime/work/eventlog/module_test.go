package eventlog_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// The tests play the module order, with one table of its own, and the subscribers of its events.
const (
	created = "order.created"
	paid    = "order.paid"
	mailer  = "mail.confirmations"
	counter = "stats.orders"
)

var errModule = errors.New("the module's own error")

var schema = fstest.MapFS{"00001_orders.sql": {Data: []byte("-- +goose Up\nCREATE TABLE orders (id text PRIMARY KEY);\n")}}

// module is an open database with its event log and queries of its own.
type module struct {
	*eventlog.Log
	model.LogPort
	model.AdminPort
	model.PollPort
	model.CatchUpPort
	model.ReconcilePort
	model.InboxPort
	model.TimerPort
	db  *moduledb.DB
	sql *moduledb.Queries[sqlconn.DBTX]
}

func newModule(t require.TestingT, name, dir string) module {
	p := moduledb.Params{Module: name, Dir: dir, Migrations: schema, Log: slog.New(slog.DiscardHandler)}
	return moduleWith(t, p)
}

func moduleWith(t require.TestingT, p moduledb.Params) module {
	db, err := moduledb.New(p)
	require.NoError(t, err)
	raw := func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil }
	log := eventlog.New(db)
	ports := log.Ports()
	return module{log, ports.Log, ports.Admin, ports.Poller, ports.CatchUp, ports.Reconcile, ports.Inbox, ports.Timers, db, moduledb.Bind(db, raw)}
}

// onBothEngines runs a test on SQLite and on PostgreSQL.
func onBothEngines(t *testing.T, test func(*testing.T, module)) {
	t.Helper()
	t.Parallel()
	t.Run("file", func(t *testing.T) {
		t.Parallel()
		test(t, openModule(t, t.TempDir()))
	})
	t.Run("server", func(t *testing.T) {
		testenv.Slow(t)
		t.Parallel()
		p := postgresParams(t, "order")
		p.Dir = t.TempDir()
		m := moduleWith(t, p)
		require.NoError(t, m.db.Open(t.Context()))
		t.Cleanup(func() { require.NoError(t, m.db.Close(context.WithoutCancel(t.Context()))) })
		test(t, m)
	})
}

// openModule opens a module's database and closes it at the end of the test.
func openModule(t testing.TB, dir string) module {
	t.Helper()
	m := newModule(t, "order", dir)
	require.NoError(t, m.db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, m.db.Close(context.WithoutCancel(t.Context()))) })
	return m
}

// write runs fn in a transaction.
func (m module) write(ctx context.Context, fn func(ctx context.Context) error) error {
	return m.sql.Write(ctx, func(ctx context.Context, _ sqlconn.DBTX) error { return fn(ctx) })
}

// exec runs a statement in the transaction that ctx belongs to, or one of its own.
func (m module) exec(ctx context.Context, text string, args ...any) error {
	run := func(ctx context.Context, db sqlconn.DBTX) error {
		_, err := db.ExecContext(ctx, text, args...)
		return err
	}
	if db, err := m.sql.Within(ctx); err == nil {
		return run(ctx, db)
	}
	return m.sql.Write(ctx, run)
}

// count returns the result of a query for a single number.
func (m module) count(t require.TestingT, ctx context.Context, text string, args ...any) (n int) {
	require.NoError(t, m.sql.Read(ctx, func(ctx context.Context, db sqlconn.DBTX) error {
		return db.QueryRowContext(ctx, text, args...).Scan(&n)
	}))
	return n
}

// order is an event of the order with the number n.
func order(topic string, n int) *model.Event {
	return &model.Event{
		Topic: topic, Key: fmt.Sprint("order-", n), Version: int64(n), Schema: 1, Time: time.Now(),
		Trace: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", Data: fmt.Appendf(nil, `{"n":%d}`, n),
	}
}

// publish appends an event in a transaction of its own and returns its deliveries.
func (m module) publish(t require.TestingT, ctx context.Context, e *model.Event, subscribers ...string) (committed []model.Delivery) {
	require.NoError(t, m.write(ctx, func(ctx context.Context) error {
		return m.Append(ctx, e, subscribers, func(ds []model.Delivery) { committed = ds })
	}))
	return committed
}

// fill publishes n orders to the subscribers.
func (m module) fill(t require.TestingT, ctx context.Context, n int, subscribers ...string) (all []model.Delivery) {
	require.NoError(t, m.write(ctx, func(ctx context.Context) error {
		for i := range n {
			err := m.Append(ctx, order(created, i), subscribers, func(ds []model.Delivery) { all = append(all, ds...) })
			if err != nil {
				return err
			}
		}
		return nil
	}))
	return all
}

// saveOutcomes saves the given state for deliveries. A failed delivery also gets a reason and a due time.
func (m module) saveOutcomes(t require.TestingT, ctx context.Context, state model.State, ids ...int64) {
	var out []model.Outcome
	for _, id := range ids {
		o := model.Outcome{ID: id, State: state}
		if state != model.Delivered {
			o.Attempts, o.Reason = 3, "no"
		}
		if state == model.Retrying {
			o.Due = later
		}
		out = append(out, o)
	}
	require.NoError(t, m.SaveOutcomes(ctx, out))
}

var later = time.Now().Add(time.Hour).UTC().Truncate(time.Microsecond)

// open returns all waiting and retrying deliveries.
func (m module) open(t require.TestingT, ctx context.Context) []model.Delivery {
	open, err := m.Open(ctx, 0, 1<<20)
	require.NoError(t, err)
	return open
}

func (m module) list(t require.TestingT, ctx context.Context, f model.Filter) []model.Entry {
	entries, err := m.List(ctx, f)
	require.NoError(t, err)
	return entries
}

// ignoreDeliveries is a commit callback that does nothing.
func ignoreDeliveries([]model.Delivery) {}
