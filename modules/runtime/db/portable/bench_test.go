package portable

import (
	"database/sql"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// benchSchema creates a table with so many rows, whose decimals are not rounded yet.
func benchSchema(rows int) string {
	return fmt.Sprintf(`CREATE TABLE bills (id bigserial PRIMARY KEY, title varchar(80) NOT NULL, price numeric(12, 2) NOT NULL,
			cents bigint NOT NULL, paid boolean NOT NULL DEFAULT false, at timestamptz NOT NULL DEFAULT now());
		WITH RECURSIVE i (n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM i LIMIT %d)
		INSERT INTO bills (title, price, cents) SELECT iif(n %% 9, 'Invoice for Order ', 'Özlem''s Order ') || n, n / 8.0, n FROM i`, rows)
}

// BenchmarkRules reports the median of the ratios between a statement's time with the rules and on the plain driver. Both run in turn, in
// one transaction, on a table of 10,000 rows.
func BenchmarkRules(b *testing.B) {
	for _, c := range []struct {
		name, sql  string
		args       []any
		isPrepared bool
	}{
		{"insert", `INSERT INTO bills (title, price, cents) VALUES ($1, $2, $3) RETURNING id`, []any{"A new bill", "12.50", 1250}, true},
		{"add", `UPDATE bills SET price = price + $1, cents = cents + 1 WHERE id = $2`, []any{"0.10", 7}, true},
		{"row", `SELECT * FROM bills WHERE id = $1`, []any{7}, true},
		{"row unprepared", `SELECT * FROM bills WHERE id = $1`, []any{7}, false},
		{"page", `SELECT * FROM bills WHERE id > $1 ORDER BY id LIMIT 50`, []any{7}, true},
		{"search", `SELECT count(*) FROM bills WHERE lower(title) LIKE lower($1) ESCAPE '\'`, []any{"%order 77%"}, true},
		{"sum", `SELECT sum(price) FROM bills`, nil, true},
	} {
		b.Run(c.name, func(b *testing.B) {
			translating, upgraded := openFile(b, Module{}, benchSchema(10_000))
			require.NoError(b, applyRules(b, upgraded))
			_, plain := openFile(b, Module{}, benchSchema(10_000))
			timer := func(db *sql.DB) func() float64 {
				tx, err := db.Begin()
				require.NoError(b, err)
				b.Cleanup(func() { tx.Rollback() })
				prepared, err := tx.Prepare(c.sql)
				require.NoError(b, err)
				query := prepared.Query
				if !c.isPrepared {
					query = func(args ...any) (*sql.Rows, error) { return tx.Query(c.sql, args...) }
				}
				return func() float64 { return timeQuery(b, query, c.args).Seconds() }
			}
			withRules, without := timer(translating), timer(plain)
			var ratios []float64
			for b.Loop() {
				ratios = append(ratios, withRules()/without())
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[len(ratios)/2], "x-plain")
		})
	}
}

// timeQuery returns how long it takes to run a query and to scan its rows.
func timeQuery(b *testing.B, query func(...any) (*sql.Rows, error), args []any) time.Duration {
	began := time.Now()
	rows, err := query(args...)
	require.NoError(b, err)
	names, _ := rows.Columns()
	values := make([]any, len(names))
	for i := range values {
		values[i] = new(any)
	}
	for rows.Next() && err == nil {
		err = rows.Scan(values...)
	}
	took := time.Since(began)
	require.NoError(b, err)
	require.NoError(b, rows.Err())
	return took
}

// BenchmarkApplyRules measures the upgrade of 100,000 rows, most of which change, and a further one in which none does.
func BenchmarkApplyRules(b *testing.B) {
	var first, second time.Duration
	for b.Loop() {
		_, plain := openFile(b, Module{}, benchSchema(100_000))
		for _, took := range []*time.Duration{&first, &second} {
			began := time.Now()
			require.NoError(b, applyRules(b, plain))
			*took += time.Since(began)
		}
	}
	b.ReportMetric(first.Seconds()/float64(b.N), "s/changed")
	b.ReportMetric(second.Seconds()/float64(b.N), "s/unchanged")
}
