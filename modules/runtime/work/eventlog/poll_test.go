package eventlog_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// psql is a connection of the test's own to the schema of the module order.
type psql struct {
	t    *testing.T
	conn *pgx.Conn
}

func connect(t *testing.T, address string) psql {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close(context.WithoutCancel(t.Context()))) })
	return psql{t, conn}
}

func (p psql) exec(statements ...string) {
	p.t.Helper()
	for _, s := range statements {
		_, err := p.conn.Exec(p.t.Context(), s)
		require.NoError(p.t, err)
	}
}

// publish writes n events with a delivery each. key is an expression of their number i.
func (p psql) publish(prefix string, n int, key string) {
	p.t.Helper()
	p.exec(fmt.Sprintf(`WITH made AS (INSERT INTO "order".events (id, topic, key, version, schema, time, trace, cause, subscribers, data)
			SELECT '%s' || lpad(i::text, 8, '0'), 'order.counted', %s, i, 1, 0, '', '', '%[3]s', '{}' FROM generate_series(1, %[4]d) AS i RETURNING id, key)
		INSERT INTO "order".deliveries SELECT nextval('"order".delivery_ids'), id, '%[3]s', key, 0, '', 0, 0, 0, '' FROM made`, prefix, key, counter, n))
}

// pages returns how many pages the server has read for nodes' statements on deliveries and events while work ran.
func (p psql) pages(work func()) (n int) {
	p.t.Helper()
	p.exec("SELECT pg_stat_statements_reset(0, (SELECT oid FROM pg_database WHERE datname = current_database()), 0)")
	work()
	require.NoError(p.t, p.conn.QueryRow(p.t.Context(), `SELECT sum(shared_blks_hit + shared_blks_read)::bigint FROM pg_stat_statements
		WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) AND query ~ 'FROM (deliveries|events)'`).Scan(&n))
	return n
}

// TestPollsCostByWhatTheyReturn counts the pages that PostgreSQL reads to poll, load events, save outcomes and count the backlog.
func TestPollsCostByWhatTheyReturn(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	begin := func(t *testing.T) (address string, db psql, m module, got *deliveryCounts, oneByOne func(n int)) {
		t.Helper()
		address, got = startCountingServer(t).Database(t), new(deliveryCounts)
		m, db = openShared(t, oneConnectionParams(t, "order", address)), connect(t, address)
		db.exec("CREATE EXTENSION pg_stat_statements")
		return address, db, m, got, func(n int) {
			for range n {
				_, sum := got.of(counter)
				db.publish(fmt.Sprint("one-", sum, "-"), 1, "'one'")
				got.await(t, counter, sum+1)
			}
		}
	}
	count := func(t *testing.T, m module) (open, parked int) {
		t.Helper()
		backlog, err := m.Backlog(t.Context())
		require.NoError(t, err)
		for _, b := range backlog {
			open, parked = open+b.Open, parked+b.Parked
		}
		return open, parked
	}

	t.Run("in a burst after statistics of an empty queue", func(t *testing.T) {
		t.Parallel()
		const plans, burst = 8, 5000 // the server keeps a plan from the sixth time on
		_, db, m, got, oneByOne := begin(t)
		db.exec(`VACUUM ANALYZE "order".deliveries, "order".events`)
		out := startOutbox(t, m.Ports(), countingPublisher{got, "a"}, contract.Subscriber{Name: counter})
		load := func(id string) { require.NoError(t, m.Load(t.Context(), []*model.Delivery{{EventID: id}})) }
		for range plans {
			oneByOne(1)
			load("none")
			count(t, m)
		}
		pages := db.pages(func() {
			db.publish("burst-", burst, "'key-' || i")
			got.await(t, counter, plans+burst)
			require.Eventually(t, func() bool { open, _ := count(t, m); return open == 0 }, time.Minute, 200*time.Millisecond)
		})
		t.Logf("%d pages for %d events", pages, burst)
		require.Less(t, pages, 12*burst)

		out.Stop()
		db.publish("waiting-", burst, "'key-' || i")
		require.Less(t, db.pages(func() { load("burst-00000001") }), 10)
		require.Less(t, db.pages(func() { m.saveOutcomes(t, t.Context(), model.Delivered, plans+burst+1) }), 25)
	})

	t.Run("beside dead rows", func(t *testing.T) {
		t.Parallel()
		dead := 30_000
		if testenv.Proving() {
			dead = 500_000
		}
		address, db, m, got, oneByOne := begin(t)
		db.publish("parked-", 1, "'parked'")
		db.exec(`UPDATE "order".deliveries SET parked = 1`)
		connect(t, address).exec("BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT pg_current_xact_id()")
		db.exec(fmt.Sprintf(`INSERT INTO "order".deliveries SELECT nextval('"order".delivery_ids'), md5(i::text), '%s', 'one', 0, '', 0, 0, 0, ''
			FROM generate_series(1, %d) AS i`, counter, dead), `DELETE FROM "order".deliveries WHERE parked = 0`)
		startOutbox(t, m.Ports(), countingPublisher{got, "a"}, contract.Subscriber{Name: counter})
		oneByOne(1)
		count(t, m)
		pages := db.pages(func() {
			oneByOne(3)
			require.Eventually(t, func() bool { open, _ := count(t, m); return open == 0 }, time.Minute, 200*time.Millisecond)
			_, parked := count(t, m)
			require.Equal(t, 1, parked)
		})
		t.Logf("%d pages for three events beside %d dead rows", pages, dead)
		require.Less(t, pages, 500)
	})
}

// TestLateCommit keeps a transaction open that has taken an id, while later ids are delivered. The floors of polls and counts wait for it.
func TestLateCommit(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address, got := postgrestest.Database(t), new(deliveryCounts)
	m, late := openShared(t, databaseParams(t, "order", address)), connect(t, address)
	startOutbox(t, m.Ports(), countingPublisher{got, "a"}, contract.Subscriber{Name: counter})
	late.exec("BEGIN")
	late.publish("late-", 2, "'late'")
	late.exec(`UPDATE "order".deliveries SET parked = 1 WHERE id = 1`)
	m.fill(t, t.Context(), 1, counter)
	got.await(t, counter, 1)
	m.awaitHeartbeats(t, 1)
	m.fill(t, t.Context(), 1, counter)
	got.await(t, counter, 2)
	_, err := m.Backlog(t.Context())
	require.NoError(t, err)

	late.exec("COMMIT")
	require.Eventually(t, func() bool { _, sum := got.of(counter); return sum == 3 }, 15*time.Second, 5*time.Millisecond, "not only by the next sweep")
	backlog, err := m.Backlog(t.Context())
	require.NoError(t, err)
	require.Len(t, backlog, 1)
	require.Equal(t, 1, backlog[0].Parked)
}

// TestRetryOnAnotherNode retries a delivery below the floor of the delivering node. It must arrive before the next event of its key.
func TestRetryOnAnotherNode(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address, side := postgrestest.Database(t), newSubscriberSide()
	p := databaseParams(t, "order", address)
	m, db := openShared(t, p), connect(t, address)
	db.publish("parked-", 1, "'order-2'")
	db.exec(`UPDATE "order".deliveries SET parked = 1`)
	startOutbox(t, openShared(t, p).Ports(), side, contract.Subscriber{Name: counter})
	m.publish(t, t.Context(), order(created, 1), counter)
	require.Eventually(t, func() bool { return side.count() == 1 }, 15*time.Second, 5*time.Millisecond)
	_, err := m.retry(t, model.Filter{State: model.Parked})
	require.NoError(t, err)
	m.publish(t, t.Context(), order(created, 2), counter)
	require.Eventually(t, func() bool { return side.count() == 3 }, 15*time.Second, 5*time.Millisecond)
	require.Empty(t, side.wrong)
}

// TestLongQueueOfOneKey queues more events of one key than are read at once. They must keep their order, and not block another key
// whose event is too large for a poll.
func TestLongQueueOfOneKey(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const n = 4500
	address, side, passed := postgrestest.Database(t), newSubscriberSide(), make(chan struct{})
	m := openShared(t, databaseParams(t, "order", address))
	connect(t, address).publish("long-", n, "'long'")
	large := order(created, 1)
	large.Data = []byte(`"` + strings.Repeat("x", 100_000) + `"`)
	m.publish(t, t.Context(), large, counter)
	var size atomic.Int64
	startOutbox(t, m.Ports(), publisherFunc(func(messages ...*message.Message) error {
		errs := make([]error, len(messages))
		for i, one := range messages {
			if one.UUID == large.ID && size.Swap(int64(len(one.Payload))) == 0 {
				close(passed)
			}
			select {
			case <-passed:
				errs[i] = side.Publish("", one)
			default:
				errs[i] = errModule
			}
		}
		return &model.PartialError{Errs: errs}
	}), contract.Subscriber{Name: counter})
	require.Eventually(t, func() bool { return side.count() == n+1 }, 2*time.Minute, 5*time.Millisecond)
	require.Empty(t, side.wrong)
	require.Zero(t, side.twice)
	require.EqualValues(t, len(large.Data), size.Load())
}

// TestTimerOfAnotherNode sets a timer on a node that does not deliver.
func TestTimerOfAnotherNode(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p, got := postgresParams(t, "order"), new(deliveryCounts)
	m := openShared(t, p)
	out := startOutbox(t, openShared(t, p).Ports(), countingPublisher{got, "a"}, contract.Subscriber{Name: counter})
	require.Eventually(t, out.IsLeader, time.Minute, 5*time.Millisecond)
	require.NoError(t, m.write(t.Context(), func(ctx context.Context) error {
		return m.SetTimer(ctx, model.Timer{Topic: wasCounted.Name, Key: "a", Due: time.Now(), Schema: 1, Data: []byte("{}")}, func() {})
	}))
	require.Eventually(t, func() bool { _, sum := got.of(counter); return sum == 1 }, 15*time.Second, 5*time.Millisecond)
}
