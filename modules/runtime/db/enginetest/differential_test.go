package enginetest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// sqlTarget is one of the three places where the differential tests run the same SQL.
type sqlTarget struct {
	name string
	db   *sql.DB
	// isPlain is true for pgx's own driver, which is the oracle.
	isPlain bool
}

// openTargets creates the schema for plain pgx, for holon on SQLite and for holon on PostgreSQL, in that order.
func openTargets(t *testing.T, schema string) []sqlTarget {
	t.Helper()
	address := postgrestest.Database(t)
	name := storagetest.AsAdmin(t, address, "SELECT current_database()")
	storagetest.AsAdmin(t, address, "CREATE DATABASE "+name+"_utf8 TEMPLATE template0 ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'", "SELECT 1")
	address = strings.Replace(address, name, name+"_utf8", 1)

	plain, err := sql.Open("pgx", address+"?search_path=plain&timezone=UTC")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, plain.Close()) })
	storagetest.MustExec(t, t.Context(), plain, "CREATE SCHEMA plain;"+schema)
	targets := []sqlTarget{{"plain pgx", plain, true}}
	for i, p := range []moduledb.Params{storagetest.Params(t.TempDir()), storagetest.PostgresParams(t, address)} {
		p.Migrations = fstest.MapFS{"00001_schema.sql": portableMigration(schema)}
		db, _, err := openWithEventLog(t, p)
		require.NoError(t, err)
		targets = append(targets, sqlTarget{name: [...]string{"SQLite", "PostgreSQL"}[i], db: moduledb.SQL(db)})
	}
	return targets
}

// transact runs fn in a transaction from storage.Transact if usesTransact is true and the target has that, and otherwise from BeginTx.
func (s sqlTarget) transact(ctx context.Context, usesTransact bool, fn func(ctx context.Context, tx sqlconn.DBTX) error) error {
	if usesTransact && !s.isPlain {
		return storage.Transact(ctx, s.db, func(ctx context.Context) error { return fn(ctx, s.db) })
	}
	return sqlconn.WithTx(ctx, s.db, func(tx *sql.Tx) error { return fn(ctx, tx) })
}

// resultOf returns the rows of a statement as text, with the Go type of each value.
func resultOf(ctx context.Context, db sqlconn.DBTX, s generatedStatement) (string, error) {
	rows, err := db.QueryContext(ctx, s.text, s.args...)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	names, _ := rows.Columns()
	values := make([]any, len(names))
	var result strings.Builder
	for rows.Next() {
		for i := range values {
			values[i] = new(any)
		}
		if err := rows.Scan(values...); err != nil {
			return "", err
		}
		for _, pointer := range values {
			v := *pointer.(*any)
			if at, isTime := v.(time.Time); isTime {
				v = at.UTC()
			}
			fmt.Fprintf(&result, "%T %v | ", v, v)
		}
		result.WriteString("\n")
	}
	return result.String(), rows.Err()
}

// run returns the results of some statements, which share a transaction if there are several. Each is followed by a read from outside.
func (s sqlTarget) run(ctx context.Context, statements []generatedStatement, usesTransact bool) (results []string, err error) {
	runAll := func(inner context.Context, tx sqlconn.DBTX) error {
		results = nil
		for _, statement := range statements {
			inside, err := resultOf(inner, tx, statement)
			if err != nil {
				return err
			}
			outside, err := resultOf(ctx, s.db, generatedStatement{text: "SELECT count(*), max(id), min(balance), max(balance) FROM accounts"})
			if err != nil {
				return err
			}
			results = append(results, inside, outside)
		}
		return nil
	}
	if len(statements) == 1 {
		err = runAll(ctx, s.db)
	} else {
		err = s.transact(ctx, usesTransact, runAll)
	}
	return results, err
}

// TestSameResultsAlone requires that each generated statement has the same rows on all three targets, or fails on all of them.
func TestSameResultsAlone(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	succeeded := requireSameResults(t, 1, 800)
	for i, template := range statementTemplates {
		require.True(t, succeeded[i], "this statement has always failed, and so shows nothing: %s", template)
	}
}

func TestSameResultsAloneWithManySeeds(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { requireSameResults(t, 2+seed, 1500) })
	}
}

// requireSameResults returns which of the templates have succeeded at least once.
func requireSameResults(t *testing.T, seed uint64, steps int) (succeeded map[int]bool) {
	targets := openTargets(t, ledgerSchema)
	g := statementGenerator{rand.New(rand.NewPCG(seed, 0))}
	succeeded = make(map[int]bool)
	for step := range steps {
		statements := []generatedStatement{g.statement()}
		for g.IntN(5) == 0 {
			statements = append(statements, g.statement())
		}
		want, wantErr := targets[0].run(t.Context(), statements, false)
		for _, target := range targets[1:] {
			got, err := target.run(t.Context(), statements, step%2 == 0)
			const report = "%s in step %d of seed %d: %+v\nits error: %v\nthat of plain pgx: %v"
			require.Equal(t, wantErr == nil, err == nil, report, target.name, step, seed, statements, err, wantErr)
			require.Equal(t, strings.Join(want, "\n"), strings.Join(got, "\n"), report, target.name, step, seed, statements, err, wantErr)
		}
		for _, statement := range statements {
			succeeded[statement.template] = succeeded[statement.template] || wantErr == nil
		}
	}
	return succeeded
}

// TestSameResultsWithEightCallers has each caller lock rows by writing them, read them inside or outside its transaction, and write what it
// has computed. The additions commute, so every order of the transactions has the same result.
func TestSameResultsWithEightCallers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const callers, rounds, total = 8, 25, 0
	targets := openTargets(t, `CREATE TABLE counters (id integer PRIMARY KEY, n integer NOT NULL, amount numeric(12, 2) NOT NULL);
		INSERT INTO counters VALUES (0, 0, 0), (1, 0, 0), (2, 0, 0), (3, 0, 0), (4, 0, 0);`)
	var want string
	for _, target := range targets {
		errs := make([]error, callers)
		var running sync.WaitGroup
		for caller := range callers {
			running.Go(func() {
				random := rand.New(rand.NewPCG(uint64(caller), 0))
				for range rounds {
					c := countingCall{ids: []int{1 + random.IntN(4), total}, amount: fmt.Sprintf("0.%03d", random.IntN(1000)),
						readsOutside: random.IntN(3) > 0, usesTransact: random.IntN(2) == 0}
					errs[caller] = errors.Join(errs[caller], c.runUntilDone(t.Context(), target))
				}
			})
		}
		running.Wait()
		require.NoError(t, errors.Join(errs...), target.name)
		got, err := resultOf(t.Context(), target.db, generatedStatement{text: "SELECT * FROM counters ORDER BY id"})
		require.NoError(t, err)
		if target.isPlain {
			require.Contains(t, got, fmt.Sprintf("int64 %d | int64 %d |", total, callers*rounds))
			want = got
		}
		require.Equal(t, want, got, target.name)
	}
}

// countingCall adds 1 and an amount to some rows.
type countingCall struct {
	ids                        []int
	amount                     string
	readsOutside, usesTransact bool
}

// runUntilDone repeats the call after a 503, as a client does.
func (c countingCall) runUntilDone(ctx context.Context, target sqlTarget) error {
	for {
		err := target.transact(ctx, c.usesTransact, func(inner context.Context, tx sqlconn.DBTX) error {
			readCtx, reader := inner, tx
			if c.readsOutside {
				readCtx, reader = ctx, target.db
			}
			for _, id := range c.ids {
				var n int
				if _, err := tx.ExecContext(inner, `UPDATE counters SET amount = amount + $2 WHERE id = $1`, id, c.amount); err != nil {
					return err
				}
				if err := reader.QueryRowContext(readCtx, `SELECT n FROM counters WHERE id = $1`, id).Scan(&n); err != nil {
					return err
				}
				if _, err := tx.ExecContext(inner, `UPDATE counters SET n = $2 WHERE id = $1`, id, n+1); err != nil {
					return err
				}
			}
			return nil
		})
		if status.CodeOf(err) != status.Unavailable {
			return err
		}
	}
}
