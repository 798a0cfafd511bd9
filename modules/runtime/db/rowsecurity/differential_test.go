package rowsecurity_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// billingSchema has a child table, a table whose key all tenants share, views, and shared tables of both kinds.
var billingSchema = `
	CREATE TABLE plans (number bigint PRIMARY KEY, cents bigint NOT NULL);
	CREATE TABLE rates (number bigint PRIMARY KEY, cents bigint NOT NULL);
	ALTER TABLE rates ENABLE ROW LEVEL SECURITY;
	CREATE POLICY all_rows ON rates USING (true);
	CREATE TABLE invoices (tenant text NOT NULL DEFAULT current_setting('app.tenant'), number bigint, cents bigint NOT NULL, PRIMARY KEY (tenant, number));
	CREATE TABLE lines (tenant text NOT NULL DEFAULT current_setting('app.tenant'), number bigint NOT NULL, cents bigint NOT NULL,
		FOREIGN KEY (tenant, number) REFERENCES invoices ON DELETE CASCADE ON UPDATE CASCADE);
	CREATE TABLE tokens (tenant text NOT NULL DEFAULT current_setting('app.tenant'), number bigint PRIMARY KEY, cents bigint NOT NULL);
	CREATE TABLE totals (tenant text NOT NULL, number bigint, cents bigint NOT NULL, PRIMARY KEY (tenant, number));
	CREATE VIEW billed WITH (security_invoker) AS SELECT i.number, l.cents FROM invoices i JOIN lines l ON l.number = i.number;
	CREATE VIEW largest (number, cents) WITH (security_invoker) AS SELECT number, max(cents) FROM billed GROUP BY number UNION SELECT * FROM plans;
` + policyOn("invoices") + policyOn("lines") + policyOn("tokens") + policyOn("totals")

// The triggers have no filters either. The second one makes a statement on a shared table use a protected one.
const (
	afterLine = `UPDATE totals SET cents = cents + NEW.cents WHERE number = NEW.number;
		INSERT INTO totals SELECT NEW.tenant, NEW.number, NEW.cents WHERE NOT EXISTS (SELECT 1 FROM totals WHERE number = NEW.number);`
	afterPlan        = `DELETE FROM tokens WHERE number = OLD.number OR cents > (SELECT max(cents) + 3 FROM billed);`
	triggersOnSQLite = `CREATE TRIGGER after_line AFTER INSERT ON lines BEGIN ` + afterLine + ` END;
		CREATE TRIGGER after_plan AFTER DELETE ON plans WHEN OLD.cents > 2 BEGIN ` + afterPlan + ` END;`
	triggersOnPostgres = `CREATE FUNCTION after_line() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN ` + afterLine + ` RETURN NULL; END';
		CREATE FUNCTION after_plan() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN ` + afterPlan + ` RETURN NULL; END';
		CREATE TRIGGER after_line AFTER INSERT ON lines FOR EACH ROW EXECUTE FUNCTION after_line();
		CREATE TRIGGER after_plan AFTER DELETE ON plans FOR EACH ROW WHEN (OLD.cents > 2) EXECUTE FUNCTION after_plan();`
)

// grammar generates statements without filters. A word in angle brackets stands for one of its choices.
var grammar = map[string][]string{
	"statement": {
		`<query>`,
		`SELECT count(*), min(x.cents) FROM <source> x <join> JOIN <source> y ON x.number = y.number`,
		`SELECT x.cents, y.cents FROM <source> x, <source> AS y WHERE x.number = y.cents AND x.cents IS DISTINCT FROM y.number`,
		`SELECT count(*) FROM (<source> x JOIN <source> y USING (number)), <source> z WHERE z.cents = <n>`,
		`WITH invoices AS (SELECT number, cents FROM tokens), plans AS (SELECT 7 AS number, 7 AS cents) SELECT x.cents FROM invoices, largest x`,
		`WITH RECURSIVE r (n) AS (SELECT CAST(1 AS bigint) UNION SELECT number + 1 FROM r JOIN <table> ON number = n) SELECT * FROM r`,
		`SELECT number, (SELECT count(*) FROM <source> y WHERE y.cents < x.cents), rank() OVER (ORDER BY cents) FROM <source> x`,
		`INSERT INTO <owned> (tenant, number, cents) VALUES (<tenant>, <n>, <n>) RETURNING tenant, number`,
		`INSERT INTO <owned> (tenant, number, cents) VALUES (<tenant>, <n>, <n>), (<tenant>, <n>, <n>) ON CONFLICT DO NOTHING RETURNING cents`,
		`INSERT INTO invoices (tenant, number, cents) VALUES (<tenant>, <n>, <n>)
			ON CONFLICT (tenant, number) DO UPDATE SET cents = invoices.cents + excluded.cents RETURNING cents`,
		`INSERT INTO tokens AS t (tenant, number, cents) VALUES (<tenant>, <n>, <n>)
			ON CONFLICT (number) DO UPDATE SET tenant = excluded.tenant, cents = <n> WHERE t.cents <> <n> RETURNING tenant, cents`,
		`INSERT INTO tokens (tenant, number, cents) VALUES (<tenant>, <n>, <n>) ON CONFLICT (number) DO UPDATE SET cents = <n> RETURNING cents`,
		`INSERT INTO lines (tenant, number, cents) SELECT tenant, number, <n> FROM invoices WHERE <condition> ORDER BY 1, 2 RETURNING number`,
		`INSERT INTO <shared> (number, cents) VALUES (<n>, (SELECT count(*) FROM <source> x)) ON CONFLICT DO NOTHING RETURNING cents`,
		`INSERT INTO plans VALUES (<n>, <n>) ON CONFLICT DO NOTHING`,
		`UPDATE <table> SET cents = <n> WHERE <simple> RETURNING number, cents`,
		`UPDATE <owned> SET cents = cents % 5 + 1`,
		`UPDATE tokens AS t SET cents = (SELECT count(*) FROM billed b WHERE b.number = t.number) WHERE number = <n> OR cents = <n> RETURNING cents`,
		`UPDATE tokens SET cents = i.cents FROM largest i WHERE i.number = tokens.number AND i.cents = <n>`,
		`UPDATE invoices SET number = number + 10 WHERE number = <n> RETURNING cents`,
		`UPDATE tokens SET tenant = <tenant> WHERE number = <n> RETURNING cents`,
		`WITH gone AS (<query>) DELETE FROM <owned> WHERE number IN (SELECT number FROM gone WHERE cents = <n>) RETURNING cents`,
		`DELETE FROM <table> WHERE number = <n> RETURNING cents`,
		`DELETE FROM plans`,
	},
	"query": {
		`SELECT number, cents FROM <source> x`,
		`SELECT number, cents FROM <source> x WHERE <condition>`,
		`SELECT number, max(cents) AS cents FROM <table> GROUP BY number HAVING count(*) < 3`,
		`SELECT number, cents FROM <source> x <set> SELECT number, cents FROM <table> WHERE <simple>`,
	},
	"source":    {`<table>`, `<table>`, `"invoices"`, `billed`, `largest`, `(<query>)`},
	"table":     {`<owned>`, `<owned>`, `totals`, `<shared>`},
	"owned":     {`invoices`, `invoices`, `lines`, `tokens`},
	"shared":    {`plans`, `rates`},
	"condition": {`<simple>`, `number IN (SELECT cents FROM <source> y)`, `NOT EXISTS (SELECT 1 FROM <source> y WHERE y.cents = <n>)`},
	"simple":    {`number = <n>`, `number < <n> AND cents > <n> OR cents = <n>`, `CASE WHEN cents > <n> THEN true ELSE number = <n> END`},
	"join":      {`INNER`, `LEFT`, `RIGHT`, `FULL`},
	"set":       {`UNION`, `UNION ALL`, `EXCEPT`, `INTERSECT`},
	"tenant":    {`'a'`, `'b'`},
	"n":         {`1`, `2`, `3`, `4`, `5`},
}

var symbolPattern = regexp.MustCompile(`<[a-z]+>`)

func generate(random *rand.Rand, template string) string {
	return symbolPattern.ReplaceAllStringFunc(template, func(symbol string) string {
		choices := grammar[strings.Trim(symbol, "<>")]
		return generate(random, choices[random.IntN(len(choices))])
	})
}

// openBilling opens the schema with a portable module's rules.
func openBilling(t *testing.T, p moduledb.Params) *sql.DB {
	t.Helper()
	p = withTenants(p, "-- +holon portable\n"+billingSchema+triggersOnSQLite)
	p.Migrations.(fstest.MapFS)["postgres/1_step.sql"] = storagetest.Migration(billingSchema + triggersOnPostgres)
	return open(t, p)
}

// outcomeOf returns the sorted rows of a statement, or the kind of its error.
func outcomeOf(ctx context.Context, db *sql.DB, statement string) []string {
	rows, err := rowsOf(ctx, db, statement)
	switch {
	case err == nil:
		return slices.Sorted(slices.Values(rows))
	case errors.Is(err, errNoTenant):
		return []string{"error: no tenant"}
	case strings.Contains(err.Error(), "row-level security policy"):
		return []string{"error: policy"}
	case strings.Contains(strings.ToLower(err.Error()), "constraint"):
		return []string{"error: constraint"}
	}
	return []string{"error: " + err.Error()}
}

// TestSameResultsAsPostgres runs generated statements as two tenants, for all and without a tenant. PostgreSQL's policies are the oracle.
func TestSameResultsAsPostgres(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	compareEngines(t, 1, 1500)
}

func TestSameResultsAsPostgresWithManySeeds(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { compareEngines(t, 2+seed, 3000) })
	}
}

func compareEngines(t *testing.T, seed uint64, steps int) {
	t.Helper()
	postgres := openBilling(t, storagetest.PostgresParams(t, postgrestest.Database(t)))
	sqlite := openBilling(t, storagetest.Params(t.TempDir()))
	all := storagetest.Tenant.All(t.Context())
	callers := map[string]context.Context{"a": storagetest.As(t, "a"), "b": storagetest.As(t, "b"), "all": all, "nobody": t.Context()}
	const selectAll = `SELECT 'invoices', * FROM invoices UNION ALL SELECT 'lines', * FROM lines UNION ALL SELECT 'tokens', * FROM tokens
		UNION ALL SELECT 'totals', * FROM totals`
	random := rand.New(rand.NewPCG(seed, 0))
	succeeded := make(map[string]bool)
	for range steps {
		template := grammar["statement"][random.IntN(len(grammar["statement"]))]
		statement := generate(random, template)
		caller := []string{"a", "a", "a", "b", "b", "b", "all", "nobody"}[random.IntN(8)]
		want := outcomeOf(callers[caller], postgres, statement)
		require.Equal(t, want, outcomeOf(callers[caller], sqlite, statement), "as %s: %s", caller, statement)
		require.Equal(t, outcomeOf(all, postgres, selectAll), outcomeOf(all, sqlite, selectAll), "after, as %s: %s", caller, statement)
		succeeded[template] = succeeded[template] || len(caller) == 1 && !strings.HasPrefix(strings.Join(want, ""), "error")
	}
	for _, template := range grammar["statement"] {
		require.True(t, succeeded[template], "this statement has always failed for a tenant, and so shows nothing: %s", template)
	}
}
