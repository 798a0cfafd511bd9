package eventlog_test

import (
	"context"
	"database/sql"
	"testing"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// outsideRoute is a way in which a function reaches the database without its transaction.
type outsideRoute string

const (
	viaOtherPool  outsideRoute = "another pool"
	viaNewContext outsideRoute = "a new context"
)

func (route outsideRoute) open(backend sqlBackend) (context.Context, *sql.DB) {
	switch route {
	case viaOtherPool:
		return context.Background(), backend.plainDB()
	default:
		return context.Background(), backend.ownDB()
	}
}

// TestDifferentialOutsideTransaction compares what handlers see and do outside their transaction, and how often they run. A handler must
// see the earlier events of its key there, and none of its own writes.
func TestDifferentialOutsideTransaction(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		for _, route := range []outsideRoute{viaNewContext, viaOtherPool} {
			t.Run(string(route), func(t *testing.T) {
				theme := sqlTheme{
					name: "outside", units: handlerUnits, burstsShareRows: true, level: sql.LevelReadCommitted,
					outside: []string{accountQueries[0]}, outsideRoute: route,
					schema: `CREATE TABLE audit (owner bigint, amount bigint);`,
					tables: []string{"audit"}, finalQueries: []string{`SELECT * FROM audit`},
				}
				if engine != sqliteEngine { // SQLite has one writer, so this statement would wait for its own handler
					theme.outside = append(theme.outside, `INSERT INTO audit VALUES (:owner, :amount)`)
				}
				theme.complete(engine == sqliteEngine)
				compareOnEngine(t, engine, theme, programSeeds(t, "1-2", "1-30"))
			})
		}
	})
}

// TestDifferentialLocks lets all callers add to one total under an explicit lock. Only even seeds have several callers.
func TestDifferentialLocks(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		compareOnEngine(t, engine, locksTheme(engine), programSeeds(t, "2,6", "1-30"))
	})
}

func locksTheme(engine bankEngine) sqlTheme {
	theme := sqlTheme{
		name: "locks", units: []stepKind{stepLocked, stepLocked, stepStatement, stepBeginTx}, outsideRoute: viaNewContext,
		schema: gatesSchema + `CREATE TABLE totals (id bigint PRIMARY KEY, total bigint);`,
		tables: []string{"totals"}, finalQueries: []string{`SELECT * FROM totals`},
		locks: []string{`SELECT pg_advisory_xact_lock(7)`, `SELECT id FROM gates FOR UPDATE`, `LOCK TABLE gates`},
	}
	if engine == sqliteEngine {
		theme.locks = []string{`UPDATE gates SET id = id`} // any write locks the whole database
	}
	theme.complete(engine == sqliteEngine)
	return theme
}

func compareOnEngine(t *testing.T, engine bankEngine, theme sqlTheme, seeds []uint64) {
	bank := engine.open(t, bankOptions{schema: theme.schema, level: theme.level})
	if theme.outsideRoute != viaOtherPool {
		bank.plain = bank.db // holon is then the database's only client, as in most programs
	}
	if theme.onSQLite {
		comparePrograms(t, theme, seeds, openPlainSQLite(t, theme.schema), bank)
		return
	}
	comparePrograms(t, theme, seeds, openPlainPostgres(t, postgrestest.Database(t), theme.schema), bank)
}

// runLocked adds the step's number to the total, and tries again after a conflict. It reads the total outside its transaction, so only
// the lock prevents a lost update. The result is empty unless another caller got the lock in the meantime.
func (r *programRun) runLocked(ctx context.Context, s *sqlStep) (result string, err error) {
	add := func(ctx context.Context, tx sqlQuerier) error {
		if _, err := tx.ExecContext(ctx, s.query); err != nil {
			return err
		}
		r.lockHolder.Store(s)
		outsideCtx, db := s.outsideRoute.open(r.backend)
		var total int
		if err := db.QueryRowContext(outsideCtx, `SELECT coalesce(max(total), 0) FROM totals`).Scan(&total); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO totals VALUES (1, $1) ON CONFLICT (id) DO UPDATE SET total = excluded.total`, total+s.number)
		if err == nil && r.lockHolder.Load() != s {
			result = "another caller got the lock during the transaction"
		}
		return err
	}
	for {
		err := runInSQLTx(ctx, r.backend.ownDB(), s.options, add)
		if !isConflict(err) {
			return result, err
		}
	}
}
