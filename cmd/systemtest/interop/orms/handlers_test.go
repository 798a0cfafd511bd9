package orms

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/eventstest"
	"holon/transport/runtime/testkit/testenv"
)

// PostgreSQL reads the value "now()" as the start of the transaction, although the statement's text does not show it.
func TestGORMHandlersHaveTheirOwnTime(t *testing.T) {
	testenv.Slow(t)
	withMuseum(t, func(t *testing.T, m *museum) {
		db, err := newGORM((*storage.DB)(m.store))
		require.NoError(t, err)
		m.handleBacklog(t, 180, func(ctx context.Context, visit int) error {
			return db.WithContext(ctx).Table("visits").Create(map[string]any{"id": visit, "at": "now()"}).Error
		})
		require.Equal(t, 180, m.count(t, `SELECT count(DISTINCT at) FROM visits`))
	})
}

func TestEntWithVarInHandlers(t *testing.T) {
	testenv.Slow(t)
	withMuseum(t, func(t *testing.T, m *museum) {
		m.handleBacklog(t, 20, m.addVisitAsTenant)
		require.Equal(t, 20, m.count(t, countVisitsOfOwnTenant))
	})
}

func TestEntWithVarInTransact(t *testing.T) {
	testenv.Slow(t)
	withMuseum(t, func(t *testing.T, m *museum) {
		for visit, result := range []error{nil, errRefused} {
			err := storage.Transact(t.Context(), m.db, func(ctx context.Context) error {
				if err := m.addVisitAsTenant(ctx, visit); err != nil {
					return err
				}
				return result
			})
			require.ErrorIs(t, err, result)
			require.Equal(t, 1, m.count(t, countVisitsOfOwnTenant))
		}
	})
}

const countVisitsOfOwnTenant = `SELECT count(*) FROM visits WHERE tenant = id::text`

// addVisitAsTenant stores a visit, with its number as the tenant. The update finds the new row only if it runs in the transaction of ctx.
func (m *museum) addVisitAsTenant(ctx context.Context, visit int) error {
	if _, err := m.db.ExecContext(ctx, `INSERT INTO visits (id) VALUES ($1)`, visit); err != nil {
		return err
	}
	var tenant string
	err := withTenantVar(ctx, m.db, strconv.Itoa(visit), func(conn *sql.Conn) error {
		return conn.QueryRowContext(ctx, `UPDATE visits SET tenant = current_setting('app.tenant') WHERE id = $1 RETURNING tenant`, visit).Scan(&tenant)
	})
	if err != nil {
		return err
	}
	if err := m.db.QueryRowContext(ctx, `SELECT coalesce(current_setting('app.tenant', true), '')`).Scan(&tenant); err != nil {
		return err
	}
	if tenant != "" {
		return fmt.Errorf("the tenant is still %q after RESET", tenant)
	}
	return nil
}

// withTenantVar makes the calls that ent makes around a query whose context comes from its function WithVar.
func withTenantVar(ctx context.Context, db *sql.DB, tenant string, query func(*sql.Conn) error) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	if _, err := conn.ExecContext(ctx, fmt.Sprintf(`SET app.tenant = '%s'`, tenant)); err != nil {
		return errors.Join(err, conn.Close())
	}
	queryErr := query(conn)
	_, resetErr := conn.ExecContext(ctx, `RESET app.tenant`)
	return errors.Join(queryErr, resetErr, conn.Close())
}

// museum is a module on PostgreSQL that handles its own events. It is built without modulestest, so that it can run behind PgBouncer.
type museum struct {
	store *moduledb.DB
	db    *sql.DB
	log   *eventlog.Log
}

var (
	visitedTopic = contract.Topic[int]{Name: "museum.visited", Schema: 1,
		Key: func(int) string { return "entrance" }, Version: func(visit int) int64 { return int64(visit) + 1 }}
	// visitSubscriber parks an event at its first failure.
	visitSubscriber = contract.Subscriber{Name: "museum.visits", Topics: []contract.AnyTopic{visitedTopic}, Retry: []time.Duration{}}
)

func withMuseum(t *testing.T, test func(*testing.T, *museum)) {
	t.Parallel()
	t.Run("postgres", func(t *testing.T) { test(t, openMuseum(t, postgrestest.Database(t))) })
	t.Run("pgbouncer", func(t *testing.T) {
		testenv.Deep(t)
		address := postgrestest.Pooler(t, postgrestest.Database(t), "transaction")
		test(t, openMuseum(t, address))
	})
}

func openMuseum(t *testing.T, address string) *museum {
	const migration = "-- +goose Up\nCREATE TABLE visits (id bigint PRIMARY KEY, at timestamptz, tenant text);"
	database, err := postgres.Parse(address)
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), database, database, []string{"museum"})
	require.NoError(t, err)
	store, err := moduledb.New(moduledb.Params{
		Module: "museum", Dir: t.TempDir(), Server: &moduledb.Server{Database: database}, Log: slog.New(slog.DiscardHandler),
		Migrations: fstest.MapFS{"00001_visits.sql": {Data: []byte(migration)}},
	})
	require.NoError(t, err)
	m := &museum{store: store, db: moduledb.SQL(store), log: eventlog.New(store)}
	require.NoError(t, store.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, store.Close(context.WithoutCancel(t.Context()))) })
	return m
}

// handleBacklog publishes events of one key in one transaction, and requires that handle accepts them all.
func (m *museum) handleBacklog(t *testing.T, visits int, handle func(ctx context.Context, visit int) error) {
	local := bus.NewLocal()
	logger := slog.New(slog.DiscardHandler)
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	consumer, err := delivery.NewConsumer(delivery.ConsumerParams{
		Module: "museum", Declared: []contract.Subscriber{visitSubscriber},
		Subscriptions: []delivery.Subscription{delivery.Subscribe(visitSubscriber, delivery.On(visitedTopic, handle))},
		Ports:         m.log.Ports(), Source: local, Settings: model.DefaultSettings(), Log: logger, Metrics: metrics,
	})
	require.NoError(t, err)
	require.NoError(t, consumer.Start(t.Context()))
	defer consumer.Stop()
	outbox, err := delivery.NewOutbox(delivery.OutboxParams{
		Module: "museum", Topics: visitSubscriber.Topics, Subscribers: []contract.Subscriber{visitSubscriber}, Ports: m.log.Ports(),
		Publisher: bus.NewDirect(local, eventstest.NoCluster{}), Settings: model.DefaultSettings(), Free: m.store.Free, Log: logger, Metrics: metrics,
	})
	require.NoError(t, err)
	require.NoError(t, outbox.Start(t.Context()))
	defer outbox.Stop()

	require.NoError(t, storage.Transact(t.Context(), m.db, func(ctx context.Context) error {
		for visit := range visits {
			if err := outbox.Publish(ctx, visitedTopic.Fact(visit)); err != nil {
				return err
			}
		}
		return nil
	}))
	require.Eventually(t, func() bool {
		waiting, err := m.log.Ports().Admin.List(t.Context(), model.Filter{State: model.Waiting, Limit: 1})
		return err == nil && len(waiting) == 0
	}, time.Minute, 20*time.Millisecond)
	parked, err := m.log.Ports().Admin.List(t.Context(), model.Filter{State: model.Parked})
	require.NoError(t, err)
	if len(parked) > 0 {
		t.Fatalf("%d events were parked: %s", len(parked), parked[0].Reason)
	}
}

func (m *museum) count(t *testing.T, query string) (count int) {
	require.NoError(t, m.db.QueryRowContext(t.Context(), query).Scan(&count))
	return count
}
