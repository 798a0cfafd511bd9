package eventlog_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/errgroup"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/testkit/testenv"
)

var wasStaged = contract.Topic[part]{Name: "order.staged", Schema: 1, Key: changed.Key, Version: changed.Version, Staged: true}

// application has its own pool on a database where the module order has run once.
type application struct {
	*sql.DB
	address string
	params  moduledb.Params
	tenant  tenancy.Name
}

func newApplication(t *testing.T, prefix string) application {
	t.Helper()
	testenv.Slow(t)
	t.Parallel()
	return openApplication(t, prefix)
}

func openApplication(t *testing.T, prefix string) application {
	t.Helper()
	a := application{address: postgrestest.Database(t)}
	a.params = databaseParams(t, "order", a.address)
	a.params.Dir, a.params.Server.Prefix = t.TempDir(), prefix
	m := moduleWith(t, a.params)
	require.NoError(t, m.db.Open(t.Context()))
	require.NoError(t, m.exec(t.Context(), `CREATE TABLE counters (key text PRIMARY KEY, n bigint)`))
	require.NoError(t, m.db.Close(t.Context()))
	var err error
	a.DB, err = sql.Open("pgx", a.address)
	require.NoError(t, err)
	t.Cleanup(func() { a.Close() })
	return a
}

// begin returns an open transaction that has published the facts.
func (a application) begin(t *testing.T, level sql.IsolationLevel, facts ...contract.Fact) *sql.Tx {
	t.Helper()
	tx, err := a.BeginTx(t.Context(), &sql.TxOptions{Isolation: level})
	require.NoError(t, err)
	for _, f := range facts {
		require.NoError(t, events.PublishIn(t.Context(), tx, f))
	}
	return tx
}

// count publishes the next event of a key, and ends the transaction with end.
func (a application) count(ctx context.Context, key string, end func(*sql.Tx) error) error {
	tx, err := a.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	p := part{Key: key}
	err = tx.QueryRowContext(ctx, `INSERT INTO "order".counters VALUES ($1, 1) ON CONFLICT (key) DO UPDATE SET n = counters.n + 1 RETURNING n`, key).Scan(&p.Version)
	return errors.Join(err, events.PublishIn(ctx, tx, wasStaged.Fact(p)), end(tx))
}

// await waits until an SQL condition holds.
func (a application) await(t *testing.T, condition string) {
	t.Helper()
	require.Eventually(t, func() (holds bool) {
		return a.QueryRowContext(t.Context(), `SELECT `+condition).Scan(&holds) == nil && holds
	}, time.Minute, 10*time.Millisecond, condition)
}

const allDelivered = `NOT EXISTS (SELECT FROM "order".holon_staged) AND NOT EXISTS (SELECT FROM "order".deliveries)`

// requireInOrder requires that exactly n events arrive, with consecutive versions in each key.
func (a application) requireInOrder(t *testing.T, side *subscriberSide, n int) {
	t.Helper()
	a.await(t, allDelivered)
	require.Equal(t, n, side.count())
	require.Empty(t, side.wrong)
}

// TestPublishInFollowsTheTransaction keeps one transaction open while a later one commits and is delivered.
func TestPublishInFollowsTheTransaction(t *testing.T) {
	a, side := newApplication(t, ""), newSubscriberSide()
	startRelay(t, a.params, side, wasStaged)
	for i, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable} {
		fact := func(key string) contract.Fact { return wasStaged.Fact(part{key, int64(i + 1)}) }
		late, early := a.begin(t, level, fact("late")), a.begin(t, level, fact("early"))
		require.NoError(t, a.begin(t, level, fact("rolled back")).Rollback())
		require.NoError(t, early.Commit())
		a.requireInOrder(t, side, 3*i+1)
		require.NoError(t, events.PublishIn(t.Context(), late, fact("later")))
		require.NoError(t, late.Commit())
		a.requireInOrder(t, side, 3*i+3)
	}
}

// TestPublishInWithoutANode uses savepoints, and each way in which pgx sends a statement.
func TestPublishInWithoutANode(t *testing.T) {
	a, side, ctx := newApplication(t, ""), newSubscriberSide(), t.Context()
	config, err := pgx.ParseConfig(a.address)
	require.NoError(t, err)
	for i, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		config.DefaultQueryExecMode = mode
		conn, err := pgx.ConnectConfig(ctx, config)
		require.NoError(t, err)
		fact := wasStaged.Fact(part{`it's \é`, int64(i + 1)})
		require.ErrorContains(t, events.PublishIn(ctx, conn, fact), "*pgx.Conn is not a transaction")
		require.NoError(t, pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			savepoint, err := tx.Begin(ctx)
			require.NoError(t, err)
			return errors.Join(events.PublishIn(ctx, savepoint, fact), savepoint.Rollback(ctx), events.PublishIn(ctx, tx, fact))
		}))
		require.NoError(t, conn.Close(ctx))
	}
	startRelay(t, a.params, side, wasStaged)
	a.requireInOrder(t, side, 3)
	a.await(t, `bool_and(convert_from(data, 'UTF8')::json ->> 'Key' = key) FROM "order".events`)
}

func TestPublishInKeepsTheActor(t *testing.T) {
	a := newApplication(t, "")
	ctx := contract.WithPrincipal(t.Context(), contract.Principal{Subject: "ada", Key: "k1"})
	require.NoError(t, a.count(ctx, "a", (*sql.Tx).Commit))
	startRelay(t, a.params, newSubscriberSide(), wasStaged)
	a.await(t, allDelivered)
	var e model.Event
	require.NoError(t, a.QueryRowContext(t.Context(), `SELECT cause FROM "order".events`).Scan(&e.Cause))
	require.Equal(t, contract.Actor{Subject: "ada", Key: "k1"}, contract.ActorOf(model.ContextOf(t.Context(), &e)))
}

func TestPublishInTakesThePrefixOfItsEnvironment(t *testing.T) {
	testenv.Slow(t)
	t.Setenv("HOLON_DATABASE_PREFIX", "staging_")
	a := openApplication(t, "staging_")
	require.NoError(t, a.begin(t, sql.LevelDefault, wasStaged.Fact(part{"a", 1})).Commit())
	a.await(t, `count(*) = 1 FROM staging_order.holon_staged`)
}

func TestStagedEventThatCannotMoveHoldsBackOnlyItsKey(t *testing.T) {
	a, side := newApplication(t, ""), newSubscriberSide()
	_, err := a.Exec(`ALTER TABLE "order".events ADD CONSTRAINT picky CHECK (key <> 'bad' OR version <> 1)`)
	require.NoError(t, err)
	var facts []contract.Fact
	for _, p := range []part{{"a\x00", 1}, {"bad", 1}, {"bad", 2}, {strings.Repeat("k", 3000), 1}} {
		facts = append(facts, wasStaged.Fact(p))
	}
	require.NoError(t, a.begin(t, sql.LevelDefault, facts...).Commit())
	r := startRelay(t, a.params, side, wasStaged)
	a.await(t, `(SELECT array_agg(key) = '{bad,bad}' FROM "order".holon_staged)`)
	require.Eventually(t, func() bool {
		entries, err := delivery.NewAdmin([]*delivery.Outbox{r.out}, nil).List(t.Context(), model.Filter{Key: "bad"})
		return err == nil && len(entries) == 1 && strings.Contains(entries[0].Reason, "picky")
	}, time.Minute, 10*time.Millisecond)

	_, err = a.Exec(`ALTER TABLE "order".events DROP CONSTRAINT picky`)
	require.NoError(t, err)
	a.requireInOrder(t, side, 4)
}

func TestPublishInRefusals(t *testing.T) {
	a, ctx, fact := newApplication(t, "shop_"), t.Context(), wasStaged.Fact(part{"a", 1})
	tx, large := a.begin(t, sql.LevelDefault), fact
	large.Event = strings.Repeat("x", model.MaxPayload)
	require.ErrorContains(t, events.PublishIn(ctx, a.DB, fact), "*sql.DB is not a transaction")
	require.ErrorContains(t, events.PublishIn(ctx, tx, changed.Fact(part{"a", 1})), "set Staged")
	require.ErrorContains(t, events.PublishIn(ctx, tx, wasStaged.Fact(part{})), "no key")
	require.ErrorContains(t, events.PublishIn(ctx, tx, large), "256 KiB")
	require.ErrorContains(t, storage.InTx(ctx, tx, nil), "another pool than the module's *sql.DB: publish in it with events.PublishIn")
	require.NoError(t, events.DatabasePrefix("shop_").PublishIn(ctx, tx, fact))
	require.ErrorContains(t, events.PublishIn(ctx, tx, fact), "start module order once on this database; if it runs with database_prefix")

	tx = a.begin(t, sql.LevelDefault)
	_, err := tx.Exec(`SET LOCAL ROLE pg_monitor; SAVEPOINT denied`)
	require.NoError(t, err)
	require.ErrorContains(t, events.DatabasePrefix("shop_").PublishIn(ctx, tx, fact), `grant this role USAGE on the schema "shop_order" and INSERT`)
	_, err = tx.Exec(`ROLLBACK TO denied; RESET ROLE; GRANT USAGE ON SCHEMA shop_order TO pg_monitor;
		GRANT INSERT ON shop_order.holon_staged TO pg_monitor; SET LOCAL ROLE pg_monitor`)
	require.NoError(t, err)
	require.NoError(t, events.DatabasePrefix("shop_").PublishIn(ctx, tx, fact))

	tx, err = moduledb.SQL(openModule(t, t.TempDir()).db).BeginTx(ctx, nil)
	require.NoError(t, err)
	defer tx.Rollback()
	require.ErrorContains(t, events.PublishIn(ctx, tx, fact), "needs PostgreSQL")
}

// TestStagedEventsStayInOrder has two nodes. Each key gets events from PublishIn, and from Outbox.Publish for a topic that is not staged.
func TestStagedEventsStayInOrder(t *testing.T) {
	a, side, ctx := newApplication(t, ""), newSubscriberSide(), t.Context()
	nodes := []relay{startRelay(t, a.params, side, wasStaged), startRelay(t, a.params, side, wasStaged)}
	var writers errgroup.Group
	for w := range 4 {
		writers.Go(func() (err error) {
			for i := range 50 {
				key := fmt.Sprint(i % 5)
				err = errors.Join(err, a.count(ctx, key, (*sql.Tx).Commit), a.count(ctx, key, (*sql.Tx).Rollback), nodes[w%2].count(ctx, key, 0))
			}
			return err
		})
	}
	require.NoError(t, writers.Wait())
	a.requireInOrder(t, side, 400)

	require.NoError(t, a.count(ctx, "timer", (*sql.Tx).Commit))
	require.NoError(t, nodes[0].write(ctx, func(ctx context.Context) error {
		return nodes[0].out.PublishAt(ctx, time.Now(), wasStaged.Fact(part{"timer", 2}))
	}))
	a.await(t, `NOT EXISTS (SELECT FROM "order".timers)`)
	a.requireInOrder(t, side, 402)
}

func TestStagedEventsOfAnUnknownTopicWait(t *testing.T) {
	a, side, unknown := newApplication(t, ""), newSubscriberSide(), wasStaged
	unknown.Name = "order.unknown"
	var facts []contract.Fact
	for i := range int64(300) { // more than a batch
		facts = append(facts, unknown.Fact(part{"a", i + 1}))
	}
	require.NoError(t, a.begin(t, sql.LevelDefault, append(facts, wasStaged.Fact(part{"a", 301}), wasStaged.Fact(part{"b", 1}))...).Commit())
	old := startRelay(t, a.params, side, wasStaged)
	a.await(t, `string_agg(key, '') = 'b' FROM "order".events`)
	backlog, err := old.out.Backlog(t.Context())
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(backlog, func(b model.Backlog) bool { return b.Subscriber == "staged:order.unknown" && b.Open == 300 }), backlog)

	startRelay(t, a.params, side, wasStaged, unknown)
	a.requireInOrder(t, side, 302)
}

// TestNodeKilledWhileItMovesStagedEvents kills a process that has deleted a batch, and whose insert into the log waits for a lock.
func TestNodeKilledWhileItMovesStagedEvents(t *testing.T) {
	a, side := newApplication(t, ""), newSubscriberSide()
	server := httptest.NewServer(side)
	defer server.Close()
	process := startRelayProcess(t, relayJob{Database: a.address, To: server.URL})
	require.NoError(t, a.count(t.Context(), "0", (*sql.Tx).Commit))
	a.requireInOrder(t, side, 1)
	blocker := a.begin(t, sql.LevelDefault)
	_, err := blocker.Exec(`LOCK TABLE "order".events IN SHARE MODE`)
	require.NoError(t, err)
	for i := range 300 {
		require.NoError(t, a.count(t.Context(), fmt.Sprint(i%10), (*sql.Tx).Commit))
	}
	a.await(t, `EXISTS (SELECT FROM pg_locks WHERE relation = '"order".events'::regclass AND NOT granted)`)
	process.kill()
	require.NoError(t, blocker.Rollback())
	startRelay(t, a.params, side, wasStaged)
	a.requireInOrder(t, side, 301)
}

// startBilling starts the module order with a watcher, and a subscriber that counts the events of each key.
func (a application) startBilling(t *testing.T, watch func(*model.Event)) *modulePair {
	t.Helper()
	billing := databaseParams(t, "billing", a.address)
	billing.Dir = t.TempDir()
	f := openModules(t, moduleWith(t, a.params), moduleWith(t, billing))
	count := func(ctx context.Context, p part) error {
		return f.billing.exec(ctx, `INSERT INTO parts VALUES ($1, 1) ON CONFLICT (key) DO UPDATE SET version = parts.version + 1`, p.Key)
	}
	s, log := contract.Subscriber{Name: "billing.tallies", Topics: []contract.AnyTopic{wasStaged}}, slog.New(slog.DiscardHandler)
	var err error
	f.in, err = delivery.NewConsumer(delivery.ConsumerParams{
		Module: "billing", Declared: []contract.Subscriber{s}, Ports: f.billing.Ports(), Source: f.local, Settings: model.DefaultSettings(), Log: log,
		Metrics: f.metrics, Subscriptions: []delivery.Subscription{delivery.Subscribe(s, delivery.On(wasStaged, count))},
	})
	require.NoError(t, err)
	f.box, err = delivery.NewOutbox(delivery.OutboxParams{
		Module: "order", Topics: s.Topics, Subscribers: []contract.Subscriber{s}, Ports: f.order.Ports(), Publisher: f.publisher(), Log: log,
		Settings: model.DefaultSettings(), Free: f.order.db.Free, Metrics: f.metrics, Watched: map[string]func(*model.Event){wasStaged.Name: watch},
		Tenant: a.tenant,
	})
	require.NoError(t, err)
	require.NoError(t, errors.Join(f.in.Start(t.Context()), f.box.Start(t.Context())))
	return f
}

// TestRestoredStagedEventHasOneEffect takes the publisher's tables back to the time when the event was staged.
func TestRestoredStagedEventHasOneEffect(t *testing.T) {
	a := newApplication(t, "")
	backup, err := os.ReadFile("testdata/staged.sql")
	require.NoError(t, err)
	for range 2 {
		_, err := a.Exec(`TRUNCATE "order".events; ` + string(backup))
		require.NoError(t, err)
		f := a.startBilling(t, nil)
		a.await(t, allDelivered)
		require.Equal(t, map[string]int64{"a": 1}, f.billing.parts(t))
		f.close(t)
	}
}

// idPublisher passes on the id of each message.
type idPublisher chan string

func (p idPublisher) Publish(_ string, messages ...*message.Message) error {
	for _, m := range messages {
		p <- m.Metadata["id"]
	}
	return nil
}

func (idPublisher) Close() error { return nil }

// TestOldStagedEventKeepsItsIDAndTime checks what an external receiver and an operator see of a row from an old backup.
func TestOldStagedEventKeepsItsIDAndTime(t *testing.T) {
	a, sent, topics := newApplication(t, ""), make(idPublisher, 1), []contract.AnyTopic{wasStaged}
	_, err := a.Exec(`INSERT INTO "order".holon_staged VALUES (1, 'row-id', 'order.staged', 'a', 1, 1, 1000000000000000, '', '', '{}')`)
	require.NoError(t, err)
	m := moduleWith(t, a.params)
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	box, err := delivery.NewOutbox(delivery.OutboxParams{
		Module: "order", Topics: topics, Subscribers: []contract.Subscriber{{Name: "outlet.hook", Topics: topics}}, Outlets: map[string]int{"outlet.hook": 10},
		Ports: m.Ports(), Publisher: publishOnly{sent}, Log: slog.New(slog.DiscardHandler), Settings: model.DefaultSettings(), Free: m.db.Free, Metrics: metrics,
	})
	require.NoError(t, err)
	require.NoError(t, errors.Join(m.db.Open(t.Context()), box.Start(t.Context())))
	defer func() { box.Stop(); require.NoError(t, m.db.Close(t.Context())) }()
	require.Equal(t, "row-id", <-sent)
	listed, err := m.Ports().Admin.List(t.Context(), model.Filter{Since: time.Unix(1e9, 0), Until: time.Unix(1e9+1, 0), Limit: 10})
	require.NoError(t, err)
	require.Len(t, listed, 1)
}

func TestWatcherGetsTheContextOfPublishIn(t *testing.T) {
	a, watched := newApplication(t, ""), make(chan *model.Event, 1)
	defer a.startBilling(t, func(e *model.Event) { watched <- e }).close(t)
	ctx := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}}))
	require.NoError(t, a.count(callctx.WithEncodedValues(callctx.WithCause(ctx, "earlier"), "tenant=7"), "a", (*sql.Tx).Commit))
	e := <-watched
	require.Equal(t, "00-01000000000000000000000000000000-0200000000000000-00", e.Trace)
	require.Equal(t, "earlier\n\ntenant=7", e.Cause)
}

func TestStagedEventGetsTheKeyOfItsTenant(t *testing.T) {
	a, watched := newApplication(t, ""), make(chan *model.Event, 1)
	a.tenant = "tenant"
	defer a.startBilling(t, func(e *model.Event) { watched <- e }).close(t)
	require.NoError(t, a.count(callctx.WithEncodedValues(t.Context(), "tenant=7"), "a", (*sql.Tx).Commit))
	key, tenant := tenancy.Split((<-watched).Key)
	require.Equal(t, "a", key)
	require.Equal(t, "7", tenant.ID)
}
