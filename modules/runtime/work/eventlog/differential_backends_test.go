package eventlog_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"
	"uuid"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/replies"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/eventstest"
)

// sqlQuerier is a *sql.DB, a *sql.Conn or a *sql.Tx.
type sqlQuerier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
}

// txFunc is the function of a transaction.
type txFunc func(ctx context.Context, q sqlQuerier) error

// sqlBackend runs programs. It is holon or a plain driver.
type sqlBackend interface {
	isPlain() bool
	// plainDB reaches the backend's tables without holon, so it shows what was committed.
	plainDB() *sql.DB
	// ownDB is the pool on which the backend runs transactions.
	ownDB() *sql.DB
	withPool(ctx context.Context, fn func(sqlQuerier) error) error
	withConn(ctx context.Context, fn func(sqlQuerier) error) error
	transact(ctx context.Context, q sqlQuerier, level sql.IsolationLevel, fn txFunc) error
	execOne(ctx context.Context, q sqlQuerier, query string, args []any) error
	// deliver runs each function as the handler of one event. The error of a failed attempt wraps errEventRejected.
	deliver(ctx context.Context, handlers []txFunc) []error
}

var errEventRejected = errors.New("event rejected")

// runInSQLTx runs fn in a transaction from BeginTx, or in a savepoint if q is a sql.Tx already.
func runInSQLTx(ctx context.Context, q sqlQuerier, options sql.TxOptions, fn txFunc) error {
	db, ok := q.(interface {
		BeginTx(context.Context, *sql.TxOptions) (*sql.Tx, error)
	})
	if !ok {
		return runInSavepoint(ctx, q, "nested", fn)
	}
	tx, err := db.BeginTx(ctx, &options)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := fn(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}

func runInSavepoint(ctx context.Context, q sqlQuerier, name string, fn txFunc) error {
	exec := func(command string) error {
		_, err := q.ExecContext(ctx, command+" "+name)
		return err
	}
	if err := exec("SAVEPOINT"); err != nil {
		return err
	}
	err := fn(ctx, q)
	if err == nil {
		err = exec("RELEASE SAVEPOINT")
	}
	if err != nil {
		// Any other error means that the whole transaction has ended, and err tells why.
		if undoErr := cmp.Or(exec("ROLLBACK TO SAVEPOINT"), exec("RELEASE SAVEPOINT")); isConflict(undoErr) {
			return undoErr
		}
	}
	return err
}

// plainBackend defines the right results. It gives each unit a clean session.
type plainBackend struct {
	db *sql.DB
	// resetSession is the statement that cleans a session. It is empty if db reuses no connection.
	resetSession string
}

func openPlainSQLite(t *testing.T, schema string) sqlBackend {
	db := connectSQLite(t, filepath.Join(t.TempDir(), "plain.db"), "&_pragma=journal_mode(memory)")
	_, err := db.ExecContext(t.Context(), schema)
	require.NoError(t, err)
	return plainBackend{db: db}
}

func connectSQLite(t *testing.T, path, options string) *sql.DB {
	db, err := sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(30000)&_pragma=foreign_keys(1)&_pragma=synchronous(0)"+options)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	db.SetMaxIdleConns(0)
	return db
}

// openPlainPostgres replaces any tables that an earlier theme has left in the database.
func openPlainPostgres(t *testing.T, address, schema string) sqlBackend {
	db := connectPostgres(t, address)
	_, err := db.ExecContext(t.Context(), "DROP SCHEMA IF EXISTS bank, branch CASCADE; CREATE SCHEMA bank;"+schema)
	require.NoError(t, err)
	return plainBackend{db: db, resetSession: "DISCARD ALL"}
}

func connectPostgres(t *testing.T, address string) *sql.DB {
	config, err := pgx.ParseConfig(address)
	require.NoError(t, err)
	config.RuntimeParams["search_path"], config.RuntimeParams["default_transaction_isolation"] = "bank", "serializable"
	config.DefaultQueryExecMode = pgx.QueryExecModeExec // DISCARD ALL would drop cached statements
	db := stdlib.OpenDB(*config)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	db.SetMaxIdleConns(16)
	return db
}

func (plainBackend) isPlain() bool { return true }

func (b plainBackend) plainDB() *sql.DB { return b.db }

func (b plainBackend) ownDB() *sql.DB { return b.db }

func (b plainBackend) withPool(ctx context.Context, fn func(sqlQuerier) error) error {
	return b.withConn(ctx, fn)
}

func (b plainBackend) withConn(ctx context.Context, fn func(sqlQuerier) error) error {
	conn, err := b.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	err = fn(conn)
	if b.resetSession != "" {
		_, resetErr := conn.ExecContext(ctx, b.resetSession)
		return cmp.Or(resetErr, err)
	}
	return err
}

func (plainBackend) transact(ctx context.Context, q sqlQuerier, level sql.IsolationLevel, fn txFunc) error {
	return runInSQLTx(ctx, q, sql.TxOptions{Isolation: level}, fn)
}

func (plainBackend) execOne(ctx context.Context, q sqlQuerier, query string, args []any) error {
	result, err := q.ExecContext(ctx, query, args...)
	if err != nil {
		return err
	}
	if count, err := result.RowsAffected(); err != nil || count != 1 {
		return cmp.Or(err, errNotOneRow)
	}
	return nil
}

func (b plainBackend) deliver(ctx context.Context, handlers []txFunc) []error {
	errs := make([]error, len(handlers))
	for i, handler := range handlers {
		var err error
		for again := true; again; again = isConflict(err) {
			err = b.withConn(ctx, func(q sqlQuerier) error { return runInSQLTx(ctx, q, sql.TxOptions{}, handler) })
		}
		if err != nil {
			errs[i] = fmt.Errorf("%w: %s", errEventRejected, err.Error()) // a consumer reports only the text too
		}
	}
	return errs
}

// holonBackend is the module bank, with a store like that of modules.Database, and an event consumer.
type holonBackend struct {
	db, plain *sql.DB
	store     *moduledb.DB
	replies   *replies.Store
	metrics   *prometheus.Registry
	bus       *bus.Local
	// handlers has the txFunc for each event's id, which is also the event's payload.
	handlers sync.Map
}

var (
	handlerRequested = contract.Topic[string]{
		Name: "teller.requested", Schema: 1, Key: func(id string) string { return id }, Version: func(string) int64 { return 1 },
	}
	bankSubscriber = contract.Subscriber{Name: "bank.requests", Topics: []contract.AnyTopic{handlerRequested}}
)

// bankOptions is what the module bank declares.
type bankOptions struct {
	schema        string
	level         sql.IsolationLevel
	sharedCommits bool
}

func openHolonOnSQLite(t *testing.T, schema string) sqlBackend {
	return openBankOnSQLite(t, bankOptions{schema: schema})
}

func openBankOnSQLite(t *testing.T, options bankOptions) *holonBackend {
	dir := t.TempDir()
	b := openHolon(t, moduledb.Params{Module: "bank", Dir: dir}, options)
	b.plain = connectSQLite(t, filepath.Join(dir, "bank.db"), "")
	return b
}

// openBankOnPostgres connects through PgBouncer, unless poolMode is empty.
func openBankOnPostgres(t *testing.T, address, poolMode string, options bankOptions) *holonBackend {
	plain := connectPostgres(t, address)
	if poolMode != "" {
		address = postgrestest.Pooler(t, address, poolMode)
	}
	params := databaseParams(t, "bank", address)
	params.Dir = t.TempDir()
	b := openHolon(t, params, options)
	b.plain = plain
	return b
}

func openHolon(t *testing.T, params moduledb.Params, options bankOptions) *holonBackend {
	migration := "-- +goose Up\n-- +goose StatementBegin\n" + options.schema + "\n-- +goose StatementEnd\n"
	params.Migrations, params.Log = fstest.MapFS{"00001_bank.sql": {Data: []byte(migration)}}, slog.New(slog.DiscardHandler)
	params.SharedCommits = options.sharedCommits
	registry := prometheus.NewRegistry()
	params.Metrics = registry
	store, err := moduledb.New(params)
	require.NoError(t, err)
	require.NoError(t, store.SetIsolation(options.level))
	log := eventlog.New(store)
	b := &holonBackend{db: moduledb.SQL(store), store: store, replies: replies.New(store, params.Log), metrics: registry, bus: bus.NewLocal()}
	require.NoError(t, store.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, store.Close(context.WithoutCancel(t.Context()))) })

	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	consumer, err := delivery.NewConsumer(delivery.ConsumerParams{
		Module: "bank", Declared: []contract.Subscriber{bankSubscriber},
		Subscriptions: []delivery.Subscription{delivery.Subscribe(bankSubscriber, delivery.On(handlerRequested, b.handle))},
		Ports:         log.Ports(), Source: b.bus, Settings: model.DefaultSettings(), Log: params.Log, Metrics: metrics,
		SharedCommits: options.sharedCommits,
	})
	require.NoError(t, err)
	require.NoError(t, consumer.Start(t.Context()))
	t.Cleanup(consumer.Stop)
	return b
}

func (*holonBackend) isPlain() bool { return false }

func (b *holonBackend) plainDB() *sql.DB { return b.plain }

func (b *holonBackend) ownDB() *sql.DB { return b.db }

func (b *holonBackend) withPool(_ context.Context, fn func(sqlQuerier) error) error { return fn(b.db) }

func (b *holonBackend) withConn(ctx context.Context, fn func(sqlQuerier) error) error {
	conn, err := b.db.Conn(ctx)
	if err != nil {
		return err
	}
	return errors.Join(fn(conn), conn.Close())
}

func (b *holonBackend) transact(ctx context.Context, _ sqlQuerier, level sql.IsolationLevel, fn txFunc) error {
	run := func(ctx context.Context) error { return fn(ctx, b.db) }
	if level != sql.LevelDefault {
		return transactAtFunc(ctx, b.db, level, run)
	}
	return storage.Transact(ctx, b.db, run)
}

func (b *holonBackend) execOne(ctx context.Context, _ sqlQuerier, query string, args []any) error {
	return execOneFunc(ctx, b.db, errNotOneRow, query, args...)
}

func (b *holonBackend) handle(ctx context.Context, id string) error {
	handler, _ := b.handlers.Load(id)
	return handler.(txFunc)(ctx, b.db)
}

// deliver passes all events to the consumer at once, as a relay with a backlog does.
func (b *holonBackend) deliver(_ context.Context, handlers []txFunc) []error {
	messages := make([]*message.Message, len(handlers))
	for i, handler := range handlers {
		id := uuid.NewV7().String()
		b.handlers.Store(id, handler)
		defer b.handlers.Delete(id)
		messages[i] = message.NewMessage(id, []byte(strconv.Quote(id)))
		messages[i].Metadata = message.Metadata{
			"specversion": "1.0", "id": id, "type": handlerRequested.Name, "subject": id, "keyversion": "1", "schemaversion": "1",
			"time": time.Now().Format(time.RFC3339Nano),
		}
	}
	publishErr := b.bus.Publish(bankSubscriber.Name, messages...)
	errs := make([]error, len(messages))
	for i, m := range messages {
		select {
		case <-m.Acked():
		case <-m.Nacked():
			errs[i] = fmt.Errorf("verdict %q: %s", m.Metadata["holon-verdict"], m.Metadata["holon-reason"])
			if m.Metadata["holon-verdict"] == "refused" {
				errs[i] = fmt.Errorf("%w: %s", errEventRejected, m.Metadata["holon-reason"])
			}
		default:
			errs[i] = publishErr
		}
	}
	return errs
}

// relayedBackend is a holonBackend whose events come from the module teller, with one event key for each burst. A failure parks its event.
type relayedBackend struct {
	*holonBackend
	teller *sql.DB
	log    *eventlog.Log
	outbox *delivery.Outbox
	topic  contract.Topic[string]
}

func withRelay(t *testing.T, bank sqlBackend) relayedBackend {
	logger := slog.New(slog.DiscardHandler)
	store, err := moduledb.New(moduledb.Params{Module: "teller", Dir: t.TempDir(), Log: logger,
		Migrations: fstest.MapFS{"00001_nothing.sql": {Data: []byte("-- +goose Up\nSELECT 1;\n")}}})
	require.NoError(t, err)
	b := relayedBackend{holonBackend: bank.(*holonBackend), teller: moduledb.SQL(store), log: eventlog.New(store), topic: handlerRequested}
	b.topic.Key = func(id string) string { return strings.Fields(id)[0] }
	b.topic.Version = func(id string) int64 { return int64(strings.Count(id, "+")) }
	require.NoError(t, store.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, store.Close(context.WithoutCancel(t.Context()))) })
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	subscriber := bankSubscriber
	subscriber.Retry = []time.Duration{}
	b.outbox, err = delivery.NewOutbox(delivery.OutboxParams{
		Module: "teller", Topics: []contract.AnyTopic{b.topic}, Subscribers: []contract.Subscriber{subscriber}, Ports: b.log.Ports(),
		Publisher: eventstest.OneInstance{Local: b.bus}, Settings: model.DefaultSettings(), Free: store.Free, Log: logger, Metrics: metrics,
	})
	require.NoError(t, err)
	require.NoError(t, b.outbox.Start(t.Context()))
	t.Cleanup(b.outbox.Stop)
	return b
}

func (b relayedBackend) deliver(ctx context.Context, handlers []txFunc) []error {
	return b.deliverOnKeys(ctx, 1, handlers)
}

// deliverOnKeys publishes an event for each handler, and waits until all are handled or parked. The events take turns on keyCount new
// event keys. They are published in one transaction, so the relay finds them as a backlog.
func (b relayedBackend) deliverOnKeys(ctx context.Context, keyCount int, handlers []txFunc) []error {
	keys := make([]string, keyCount)
	for i := range keys {
		keys[i] = uuid.New().String()
	}
	err := storage.Transact(ctx, b.teller, func(ctx context.Context) (err error) {
		for i, handler := range handlers {
			id := keys[i%keyCount] + strings.Repeat(" +", i+1)
			b.handlers.Store(id, handler)
			err = errors.Join(err, b.outbox.Publish(ctx, b.topic.Fact(id)))
		}
		return err
	})
	if err != nil {
		return slices.Repeat([]error{err}, len(handlers))
	}
	errs := make([]error, len(handlers))
	for _, key := range keys {
		parked, err := b.awaitKey(ctx, key)
		if err != nil {
			return slices.Repeat([]error{err}, len(handlers))
		}
		for _, entry := range parked {
			errs[entry.Event.Version-1] = fmt.Errorf("%w: %s", errEventRejected, entry.Reason)
		}
	}
	return errs
}

// awaitKey waits until no event of a key is waiting, and returns the key's parked events.
func (b relayedBackend) awaitKey(ctx context.Context, key string) ([]model.Entry, error) {
	poll := time.Tick(10 * time.Millisecond)
	for {
		waiting, err := b.log.Ports().Admin.List(ctx, model.Filter{Key: key, State: model.Waiting, Limit: 1})
		if err != nil {
			return nil, err
		}
		if len(waiting) == 0 {
			return b.log.Ports().Admin.List(ctx, model.Filter{Key: key, State: model.Parked})
		}
		<-poll
	}
}
