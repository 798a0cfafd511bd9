package eventlog_test

// If a module declares shared commits, the waiting events of one key share transactions. Neither the SQL nor other clients change that.

import (
	"context"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

const busyKeyEvents = 200

func openSharingLedger(t *testing.T, engine bankEngine, moreSchema string) relayedBackend {
	return engine.open(t, bankOptions{schema: engine.ledgerSchema() + moreSchema, sharedCommits: true})
}

func (b *holonBackend) increment(ctx context.Context, _ int) error {
	return b.exec(ctx, incrementBalance)
}

// commits returns the number of transactions that the module has committed.
func (b *holonBackend) commits(t *testing.T) int {
	families, err := b.metrics.Gather()
	require.NoError(t, err)
	for _, family := range families {
		if family.GetName() == "holon_storage_commits_total" {
			return int(family.GetMetric()[0].GetCounter().GetValue())
		}
	}
	require.FailNow(t, "the metric of commits is missing")
	return 0
}

// commitsForBusyKey counts the transactions for a backlog of one key. Each call of handle must add 1 to the balance.
func commitsForBusyKey(t *testing.T, bank relayedBackend, handle func(context.Context, int) error) int {
	t.Helper()
	require.NoError(t, bank.exec(t.Context(), setBalance, 0))
	before := bank.commits(t)
	result := bank.handleBacklog(t, backlogShape{events: busyKeyEvents, keys: 1}, handle)
	require.NoError(t, result.err())
	require.Equal(t, busyKeyEvents, bank.queryInt(t, selectBalance))
	return bank.commits(t) - before
}

// requireKeySharesCommits has a generous limit, because a slow machine fits fewer handlers into a transaction.
func requireKeySharesCommits(t *testing.T, bank relayedBackend, handle func(context.Context, int) error) {
	t.Helper()
	commits := commitsForBusyKey(t, bank, handle)
	t.Logf("%d commits for %d events", commits, busyKeyEvents)
	require.LessOrEqual(t, commits, busyKeyEvents/2)
}

func TestBusyKeySharesNoCommitUnlessDeclared(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		bank := engine.open(t, bankOptions{schema: engine.ledgerSchema()})
		require.GreaterOrEqual(t, commitsForBusyKey(t, bank, bank.increment), busyKeyEvents)
	})
}

func TestBusyKeySharesCommitsWithTimes(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		bank := openSharingLedger(t, engine, "")
		incrementWithTime := func(ctx context.Context, _ int) error {
			return bank.exec(ctx, `UPDATE balances SET balance = balance + 1, changed = `+engine.now()+` WHERE id = 0`)
		}
		t.Run("in one event", func(t *testing.T) {
			requireKeySharesCommits(t, bank, func(ctx context.Context, event int) error {
				if event == 10 {
					return incrementWithTime(ctx, event)
				}
				return bank.increment(ctx, event)
			})
		})
		t.Run("in each event", func(t *testing.T) { requireKeySharesCommits(t, bank, incrementWithTime) })
		t.Run("as a default", func(t *testing.T) {
			requireKeySharesCommits(t, bank, func(ctx context.Context, event int) error {
				if err := bank.exec(ctx, insertDatedEntry, event); err != nil {
					return err
				}
				return bank.increment(ctx, event)
			})
		})
	})
}

func TestBusyKeySharesCommitsWithATrigger(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		trigger := `CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN new.changed = now(); RETURN new; END $$;
			CREATE TRIGGER touch BEFORE UPDATE ON balances FOR EACH ROW EXECUTE FUNCTION touch();`
		if engine == sqliteEngine {
			trigger = `CREATE TRIGGER touch AFTER UPDATE OF balance ON balances BEGIN
				UPDATE balances SET changed = CURRENT_TIMESTAMP WHERE id = new.id; END;`
		}
		bank := openSharingLedger(t, engine, trigger)
		requireKeySharesCommits(t, bank, bank.increment)
	})
}

func TestBusyKeySharesCommitsBesidePings(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		bank := openSharingLedger(t, engine, "")
		requireKeySharesCommits(t, bank, func(ctx context.Context, event int) error {
			// The pings stand for a health check in the background. Sending them from here makes sure that they overlap the handlers.
			if event%20 == 10 {
				if err := bank.db.PingContext(t.Context()); err != nil {
					return err
				}
			}
			return bank.increment(ctx, event)
		})
	})
}

func TestBusyKeySharesCommitsBesideADashboard(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		bank := openSharingLedgerAsOwnRole(t, engine)
		dashboard, err := bank.plain.Conn(t.Context())
		require.NoError(t, err)
		defer dashboard.Close()
		_, err = dashboard.ExecContext(t.Context(), selectBalance)
		require.NoError(t, err)
		requireKeySharesCommits(t, bank, bank.increment)
	})
}

// openSharingLedgerAsOwnRole gives a module that connects directly to PostgreSQL an ordinary role, as in production. The server then does
// not show the module whether the sessions of the plain pool are idle.
func openSharingLedgerAsOwnRole(t *testing.T, engine bankEngine) relayedBackend {
	if engine != postgresEngine {
		return openSharingLedger(t, engine, "")
	}
	address := postgrestest.Start(t).Database(t) // a role belongs to the whole server
	admin := connectPostgres(t, address)
	_, err := admin.ExecContext(t.Context(), `CREATE ROLE banker LOGIN PASSWORD 'secret';
		DO $$ BEGIN EXECUTE format('ALTER DATABASE %I OWNER TO banker', current_database()); END $$`)
	require.NoError(t, err)
	asBanker, err := url.Parse(address)
	require.NoError(t, err)
	asBanker.User = url.UserPassword("banker", "secret")
	bank := openBankOnPostgres(t, asBanker.String(), "", bankOptions{schema: engine.ledgerSchema(), sharedCommits: true})
	bank.plain = admin
	return withRelay(t, bank)
}

func TestBusyKeySharesCommitsBehindPgBouncer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	bank := openSharingLedger(t, pgBouncerEngine, "")
	requireKeySharesCommits(t, bank, bank.increment)
}

// A session statement would affect the other handlers of the transaction. Its refusal must neither fail those nor end the sharing.
func TestBusyKeyRefusesSessionStatements(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		statements := []string{
			`SET app.tenant = '1'`, `SET LOCAL app.tenant = '1'`, `SELECT set_config('app.tenant', '1', true)`, `CREATE TEMP TABLE scratch (id bigint)`,
		}
		if engine == sqliteEngine {
			statements = []string{`PRAGMA recursive_triggers = ON`, `CREATE TEMP TABLE scratch (id bigint)`}
		}
		bank := openSharingLedger(t, engine, "")
		for _, statement := range statements {
			t.Run(statement, func(t *testing.T) {
				const refusedEvent = 5
				require.NoError(t, bank.exec(t.Context(), setBalance, 0))
				result := bank.handleBacklog(t, backlogShape{events: 10, keys: 1}, func(ctx context.Context, event int) error {
					if event == refusedEvent {
						return bank.exec(ctx, statement)
					}
					return bank.increment(ctx, event)
				})
				require.ErrorIs(t, result.errs[refusedEvent], errEventRejected)
				require.Equal(t, 9, bank.queryInt(t, selectBalance))
			})
		}
		requireKeySharesCommits(t, bank, bank.increment)
	})
}
