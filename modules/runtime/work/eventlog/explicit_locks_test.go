package eventlog_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// gatesSchema has a row that callers only lock, so the statement that takes the lock has no conflict itself.
const gatesSchema = `CREATE TABLE gates (id bigint PRIMARY KEY); INSERT INTO gates VALUES (1);`

const lockFunctionsSchema = `
	CREATE FUNCTION enter() RETURNS void LANGUAGE sql AS $$ SELECT pg_advisory_xact_lock(7) $$;
	CREATE FUNCTION enter_gate() RETURNS void LANGUAGE plpgsql AS $$ BEGIN PERFORM FROM gates FOR UPDATE; END $$;`

// explicitLock is a way to take a lock at the start of a transaction.
type explicitLock struct {
	name, statement string
	// readsFirst makes all callers of a round take their snapshots before any takes the lock. At SERIALIZABLE, conflicts are then certain.
	readsFirst bool
}

var explicitLocks = []explicitLock{
	{"advisory as the first statement", `SELECT pg_advisory_xact_lock(7)`, false},
	{"advisory", `SELECT pg_advisory_xact_lock(7)`, true},
	{"advisory in upper case", `SELECT PG_ADVISORY_XACT_LOCK(7)`, true},
	{"advisory in a function", `SELECT enter()`, true},
	{"row", `SELECT id FROM gates FOR UPDATE`, true},
	{"row in a function", `SELECT enter_gate()`, true},
	{"table", `LOCK TABLE gates`, true},
}

func TestLockGuardsACounterReadOutsideTheTransaction(t *testing.T) {
	testenv.Slow(t)
	withEachLock(t, func(t *testing.T, c lockContest) {
		require.NoError(t, c.bank.exec(t.Context(), setBalance, 0))
		commits, failures := c.run(t.Context(), func(ctx context.Context, tx sqlQuerier) error {
			var balance int
			if err := c.bank.db.QueryRowContext(ctx, selectBalance).Scan(&balance); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, setBalance, balance+1)
			return err
		})
		require.Equal(t, commits, c.bank.queryInt(t, selectBalance))
		c.requireOnlyConflicts(t, commits, failures)
	})
}

func TestLockGuardsAValueOutsideTheDatabase(t *testing.T) {
	testenv.Slow(t)
	withEachLock(t, func(t *testing.T, c lockContest) {
		var value atomic.Int64
		commits, failures := c.run(t.Context(), func(ctx context.Context, tx sqlQuerier) error {
			before := value.Load()
			if _, err := tx.ExecContext(ctx, incrementBalance); err != nil {
				return err
			}
			value.Store(before + 1)
			return nil
		})
		require.EqualValues(t, commits, value.Load())
		c.requireOnlyConflicts(t, commits, failures)
	})
}

// lockContest lets several callers compete for a lock, each in a transaction from BeginTx.
type lockContest struct {
	bank  relayedBackend
	lock  explicitLock
	level sql.IsolationLevel
}

const contestCallers, contestRounds = 4, 5

func withEachLock(t *testing.T, test func(*testing.T, lockContest)) {
	onEngines(t, serverEngines, func(t *testing.T, engine bankEngine) {
		bank := engine.open(t, bankOptions{schema: engine.ledgerSchema() + gatesSchema + lockFunctionsSchema})
		for _, lock := range explicitLocks {
			for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelReadCommitted} {
				t.Run(lock.name+"/"+level.String(), func(t *testing.T) { test(t, lockContest{bank, lock, level}) })
			}
		}
	})
}

// run makes each caller run guarded under the lock, once in each round. No caller retries.
func (c lockContest) run(ctx context.Context, guarded txFunc) (commits int, failures []error) {
	for range contestRounds {
		var ready sync.WaitGroup
		ready.Add(contestCallers)
		results := make(chan error)
		for range contestCallers {
			go func() { results <- c.runCaller(ctx, &ready, guarded) }()
		}
		for range contestCallers {
			if err := <-results; err != nil {
				failures = append(failures, err)
			} else {
				commits++
			}
		}
	}
	return commits, failures
}

func (c lockContest) runCaller(ctx context.Context, ready *sync.WaitGroup, guarded txFunc) error {
	markReady := sync.OnceFunc(ready.Done)
	defer markReady() // the others must not wait for a caller that has failed
	return runInSQLTx(ctx, c.bank.db, sql.TxOptions{Isolation: c.level}, func(ctx context.Context, tx sqlQuerier) error {
		if c.lock.readsFirst {
			if _, err := tx.ExecContext(ctx, countEntries); err != nil {
				return err
			}
		}
		markReady()
		ready.Wait()
		if _, err := tx.ExecContext(ctx, c.lock.statement); err != nil {
			return err
		}
		return guarded(ctx, tx)
	})
}

// requireOnlyConflicts requires that no caller fails at READ COMMITTED, and that otherwise each error recommends that level.
func (c lockContest) requireOnlyConflicts(t *testing.T, commits int, failures []error) {
	t.Helper()
	if c.level == sql.LevelReadCommitted {
		require.NoError(t, errors.Join(failures...))
		return
	}
	require.GreaterOrEqual(t, commits, contestRounds, "the first caller of each round has no conflict")
	if c.lock.readsFirst {
		require.NotEmpty(t, failures)
	}
	for _, err := range failures {
		require.ErrorContains(t, err, "modules.Isolation(sql.LevelReadCommitted)")
		require.Equal(t, status.Unavailable, status.CodeOf(err))
		require.Equal(t, "storage_busy", status.From(err).Reason)
	}
}
