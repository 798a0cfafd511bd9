package rowsecurity_test

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
)

// BenchmarkPolicy compares statements under a policy with the same statements in a module without tenants, which have the filter in their
// WHERE. Each is for another of 100 tenants with 1,000 rows. The two kinds take turns, and the metric ratio is the median of their relative
// rates.
func BenchmarkPolicy(b *testing.B) {
	for _, typ := range []string{"text", "uuid"} {
		schema := `-- +holon portable
			CREATE TABLE invoices (tenant ` + typ + ` NOT NULL, number bigint, cents bigint, note text, PRIMARY KEY (tenant, number));
			WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 99999)
			INSERT INTO invoices SELECT printf('0b9f3c1e-6a52-4d0e-9c47-%012d', i % 100), i / 100, i, 'note' FROM n;`
		policy := `CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant')::` + typ + `);`
		protected := open(b, withTenants(storagetest.Params(b.TempDir()), schema+policy))
		plainParams := withTenants(storagetest.Params(b.TempDir()), schema)
		plainParams.Tenant = ""
		plain := open(b, plainParams)
		for name, statement := range map[string]string{
			"row":    `SELECT cents, note FROM invoices WHERE number = $1 OWN`,
			"page":   `SELECT cents, note FROM invoices WHERE number > $1 / 2 OWN ORDER BY number LIMIT 50`,
			"join":   `SELECT sum(invoices.cents + o.cents) FROM invoices JOIN invoices o USING (tenant, number) WHERE number BETWEEN $1 AND $1 + 9 OWN`,
			"upsert": `INSERT INTO invoices VALUES ($2, $1, 1, '') ON CONFLICT (tenant, number) DO UPDATE SET cents = invoices.cents + 1`,
		} {
			b.Run(typ+"/"+name, func(b *testing.B) {
				compareRates(b, turnOf(b, protected, strings.Replace(statement, "OWN", "", 1)), turnOf(b, plain, strings.Replace(statement, "OWN", "AND tenant = $2", 1)))
			})
		}
	}
}

// turnOf returns a function that runs a statement 500 times, and returns how long that took. Writes share a commit, which would hide their
// cost.
func turnOf(b *testing.B, db *sql.DB, statement string) func() time.Duration {
	b.Helper()
	ids := make([]any, 100)
	for i := range ids {
		ids[i] = fmt.Sprintf("0b9f3c1e-6a52-4d0e-9c47-%012d", i)
	}
	run := func(ctx context.Context) (took time.Duration) {
		for i := range 500 {
			args := []any{i * 2, ids[i%100]}[:1+strings.Count(statement, "$2")]
			asTenant, err := storagetest.Tenant.With(ctx, ids[i%100].(string))
			require.NoError(b, err)
			began := time.Now()
			_, err = storage.Select(asTenant, db, scanAny(statement), statement, args...)
			took += time.Since(began)
			require.NoError(b, err)
		}
		return took
	}
	return func() (took time.Duration) {
		if strings.HasPrefix(statement, "SELECT") {
			return run(b.Context())
		}
		require.NoError(b, storage.Transact(b.Context(), db, func(ctx context.Context) error {
			took = run(ctx)
			return nil
		}))
		return took
	}
}

type invoice struct {
	cents int64
	note  string
}

func scanAny(statement string) func(*invoice) []any {
	if strings.Contains(statement, "note") {
		return func(i *invoice) []any { return []any{&i.cents, &i.note} }
	}
	return func(i *invoice) []any { return []any{&i.cents} }
}

func compareRates(b *testing.B, asTenant, withWhere func() time.Duration) {
	b.Helper()
	var ratios []float64
	for b.Loop() {
		ratios = append(ratios, float64(withWhere())/float64(asTenant()))
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "ratio")
}
