package eventlog_test

// These helpers run handwritten handlers in the module bank of the differential tests, behind a real outbox, relay and consumer.

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// bankEngine is the place where the module bank keeps its data.
type bankEngine string

const (
	sqliteEngine    bankEngine = "sqlite"
	postgresEngine  bankEngine = "postgres"
	pgBouncerEngine bankEngine = "pgbouncer"
)

var (
	allEngines    = []bankEngine{sqliteEngine, postgresEngine, pgBouncerEngine}
	serverEngines = []bankEngine{postgresEngine, pgBouncerEngine}
)

// onEngines runs a subtest on each engine. The subtest behind PgBouncer is a variant for make deep.
func onEngines(t *testing.T, engines []bankEngine, test func(*testing.T, bankEngine)) {
	t.Parallel()
	for _, engine := range engines {
		t.Run(string(engine), func(t *testing.T) {
			if engine == pgBouncerEngine {
				testenv.Deep(t)
			}
			test(t, engine)
		})
	}
}

func (engine bankEngine) open(t *testing.T, options bankOptions) relayedBackend {
	switch engine {
	case sqliteEngine:
		return withRelay(t, openBankOnSQLite(t, options))
	case pgBouncerEngine:
		return withRelay(t, openBankOnPostgres(t, postgrestest.Database(t), "transaction", options))
	default:
		return withRelay(t, openBankOnPostgres(t, postgrestest.Database(t), "", options))
	}
}

// now returns the engine's SQL for the current time.
func (engine bankEngine) now() string {
	if engine == sqliteEngine {
		return "CURRENT_TIMESTAMP"
	}
	return "now()"
}

// ledgerSchema has one balance, which starts at 0, and two empty tables. Only dated_entries depends on the transaction's time.
func (engine bankEngine) ledgerSchema() string {
	timeType := "timestamp"
	if engine == sqliteEngine {
		timeType = "text"
	}
	return `CREATE TABLE balances (id bigint PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0), changed ` + timeType + `);
		INSERT INTO balances (id, balance) VALUES (0, 0);
		CREATE TABLE entries (event bigint);
		CREATE TABLE dated_entries (event bigint, at ` + timeType + ` DEFAULT ` + engine.now() + `);`
}

const (
	selectBalance    = `SELECT balance FROM balances WHERE id = 0`
	setBalance       = `UPDATE balances SET balance = $1 WHERE id = 0`
	incrementBalance = `UPDATE balances SET balance = balance + 1 WHERE id = 0`
	insertEntry      = `INSERT INTO entries (event) VALUES ($1)`
	insertDatedEntry = `INSERT INTO dated_entries (event) VALUES ($1)`
	countEntries     = `SELECT (SELECT count(*) FROM entries) + (SELECT count(*) FROM dated_entries)`
)

// backlogShape has the number of events in a backlog, and the number of event keys on which they take turns.
type backlogShape struct{ events, keys int }

// backlogResult has the number of runs of each event's handler, and the error that has parked the event.
type backlogResult struct {
	runs []int
	errs []error
}

// handleBacklog publishes events, which are numbered from 0, and waits until handle has accepted or rejected each.
func (b relayedBackend) handleBacklog(t *testing.T, shape backlogShape, handle func(ctx context.Context, event int) error) backlogResult {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var mu sync.Mutex
	runs := make([]int, shape.events)
	handlers := make([]txFunc, shape.events)
	for event := range handlers {
		handlers[event] = func(ctx context.Context, _ sqlQuerier) error {
			mu.Lock()
			runs[event]++
			mu.Unlock()
			return handle(ctx, event)
		}
	}
	errs := b.deliverOnKeys(ctx, shape.keys, handlers)
	mu.Lock()
	defer mu.Unlock()
	return backlogResult{runs: slices.Clone(runs), errs: errs}
}

func (r backlogResult) err() error { return errors.Join(r.errs...) }

// successfulRuns counts the runs for all events that were not parked.
func (r backlogResult) successfulRuns() (total int) {
	for event, runs := range r.runs {
		if r.errs[event] == nil {
			total += runs
		}
	}
	return total
}

func (b *holonBackend) exec(ctx context.Context, query string, args ...any) error {
	_, err := b.db.ExecContext(ctx, query, args...)
	return err
}

func (b *holonBackend) queryInt(t *testing.T, query string) (value int) {
	t.Helper()
	require.NoError(t, b.db.QueryRowContext(t.Context(), query).Scan(&value))
	return value
}
