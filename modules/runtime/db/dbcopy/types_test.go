package dbcopy_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
)

var (
	checkToServer copyFunc = (*dbcopy.Copier).CheckCopyToPostgres
	checkToFiles  copyFunc = (*dbcopy.Copier).CheckCopyToSQLite
)

// newPortableModule takes one migration for both engines.
func newPortableModule(t *testing.T, sql string) customModule {
	t.Helper()
	o := newCustomModule(t, sql, "")
	delete(o.migrations, "postgres/00001_own.sql")
	return o
}

// sale has a value of each type that the engines store differently.
type sale struct {
	At, Day      time.Time
	Price, Exact string
	Extra        any
	Token        string
	Paid         bool
}

// randomSale returns the arguments of an INSERT, and the values that a query must then return.
func randomSale(r *rand.Rand) (args []any, want sale) {
	digits := func(most int) (text string) {
		for range 1 + r.IntN(most) {
			text += string("0001234567899"[r.IntN(13)])
		}
		return text
	}
	number := func(whole, fraction int) string {
		return []string{"", "-"}[r.IntN(2)] + digits(whole) + "." + digits(fraction)
	}
	rounded := func(text string, scale int) string {
		exact, _ := new(big.Rat).SetString(text)
		exact.SetString(exact.FloatString(scale)) // this turns a negative zero into zero
		return exact.FloatString(scale)
	}
	var document func(depth int) any
	document = func(depth int) any {
		switch r.IntN(4 + depth) {
		case 0:
			return []any{nil, true, "", `<é😀 \u0000"`}[r.IntN(4)]
		case 1, 2, 3:
			return r.NormFloat64() * []float64{1e-9, 1, 1e25}[r.IntN(3)]
		case 4:
			return []any{document(depth - 1), document(depth - 1)}
		}
		return map[string]any{"z": document(depth - 1), digits(3): document(depth - 1)}
	}
	first, last := time.Date(1, 1, 2, 0, 0, 0, 0, time.UTC).Unix(), time.Date(9999, 12, 30, 0, 0, 0, 0, time.UTC).Unix()
	at := time.Unix(first+r.Int64N(last-first), r.Int64N(1e9)*r.Int64N(2)).In(time.FixedZone("", (r.IntN(48)-24)*1800))
	price, exact := number(17, 4), number(40, 30)
	want = sale{
		At: at.UTC().Truncate(time.Microsecond), Day: at.UTC().Truncate(24 * time.Hour),
		Price: rounded(price, 2), Exact: rounded(exact, len(exact)-strings.Index(exact, ".")-1), Extra: document(4),
		Token: fmt.Sprintf("%08x-0000-4000-8000-%012x", r.Uint32(), r.Uint32()), Paid: r.IntN(2) == 0,
	}
	extra, _ := json.Marshal(want.Extra)
	return []any{at, want.Day, price, exact, json.RawMessage(extra), want.Token, want.Paid}, want
}

// TestValuesSurviveCopies writes random values on each engine, and reads the same values in the same order after each copy.
func TestValuesSurviveCopies(t *testing.T) {
	o := newPortableModule(t, `-- +holon portable
		CREATE TABLE sales (id bigserial PRIMARY KEY, at timestamptz, day date, price numeric(20,2), exact numeric, extra jsonb, token uuid, paid boolean);
		CREATE INDEX sales_by_price ON sales (price)`)
	r := rand.New(rand.NewPCG(34, 1))
	want := make(map[int64]sale)
	var lastID int64
	use := func(where *moduledb.Server) {
		m := openWith(t, o.migrations, o.dir, where)
		defer m.close(t)
		m.write(t, func(ctx context.Context, db sqlconn.DBTX) error {
			for range 150 {
				args, s := randomSale(r)
				var id int64
				require.NoError(t, db.QueryRowContext(ctx, `INSERT INTO sales (at, day, price, exact, extra, token, paid)
					VALUES ($1, $2, $3, $4, $5, $6, $7) RETURNING id`, args...).Scan(&id))
				require.Equal(t, lastID+1, id)
				want[id], lastID = s, id
			}
			delete(want, lastID)
			_, err := db.ExecContext(ctx, "DELETE FROM sales WHERE id = $1", lastID)
			return err
		})
		exact := func(s sale) *big.Rat { n, _ := new(big.Rat).SetString(s.Exact); return n }
		for column, compare := range map[string]func(a, b sale) int{
			"at":    func(a, b sale) int { return a.At.Compare(b.At) },
			"exact": func(a, b sale) int { return exact(a).Cmp(exact(b)) },
		} {
			require.NoError(t, m.sql.Read(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
				rows, err := db.QueryContext(ctx, "SELECT * FROM sales ORDER BY "+column)
				require.NoError(t, err)
				var all []sale
				for rows.Next() {
					var id int64
					var s sale
					var extra json.RawMessage
					require.NoError(t, rows.Scan(&id, &s.At, &s.Day, &s.Price, &s.Exact, &extra, &s.Token, &s.Paid))
					require.NoError(t, json.Unmarshal(extra, &s.Extra))
					require.Equal(t, want[id], s)
					require.True(t, len(all) == 0 || compare(all[len(all)-1], s) <= 0, "the order of %s at id %d", column, id)
					all = append(all, s)
				}
				require.Len(t, all, len(want))
				return errors.Join(rows.Err(), rows.Close())
			}))
		}
	}
	use(nil)
	require.NoError(t, o.copy(copyTableToPostgres))
	use(o.server)
	require.NoError(t, o.copy(toFiles))
	use(nil)
}

// Columns whose types were not adapted are copied if SQLite can store their values unchanged.
func TestColumnsThatWereNotAdapted(t *testing.T) {
	o := newCustomModule(t, "CREATE TABLE sales (id text PRIMARY KEY, at text, day text, price real, extra text)",
		"CREATE TABLE sales (id text PRIMARY KEY, at timestamptz, day date, price numeric(20,2), extra jsonb)")
	o.exec(nil, "DROP TABLE sales", "CREATE TABLE sales (id text PRIMARY KEY, at timestamp, day date, price numeric, extra json)",
		"SELECT 1") // only an earlier release could migrate to these types
	o.exec(nil, `INSERT INTO sales VALUES ('a', '2026-01-31 13:00:00.123456789 +0100 CET m=+0.96', '2026-01-31', 19.9, '{"b":1e2,"a":1,"a":"\ud83d\ude00"}'),
		('b', NULL, NULL, 7, '1.5') RETURNING id`)
	require.NoError(t, o.copy(copyTableToPostgres))
	require.Equal(t, `2026-01-31 12:00:00.123456 2026-01-31 19.90 {"a": "😀", "b": 100}`,
		o.exec(o.server, "SELECT concat_ws(' ', at AT TIME ZONE 'UTC', day, price, extra) FROM sales WHERE id = 'a'"))

	o.exec(o.server, "UPDATE sales SET price = 123456789012345678.91, at = 'infinity', day = '10000-01-01' WHERE id = 'b' RETURNING id")
	err := o.copy(checkToFiles)
	require.ErrorContains(t, err, `column price of the row with id = "b" holds 123456789012345678.91, which SQLite would round`)
	require.ErrorContains(t, err, `column at of the row with id = "b" holds a value that is not a time`)
	require.ErrorContains(t, err, `column day of the row with id = "b" holds a time out of range`)
	o.exec(o.server, "DELETE FROM sales WHERE id = 'b' RETURNING id")
	require.NoError(t, o.copy(toFiles))
	require.Equal(t, `2026-01-31 12:00:00.123456 +0000 UTC 19.9 😀`, o.exec(nil, "SELECT concat_ws(' ', at, price, extra ->> 'a') FROM sales"))
}

// A check names all incompatible columns, and leaves the file unchanged.
func TestCheckNamesAllColumns(t *testing.T) {
	const tables = `CREATE TABLE a (id bigserial PRIMARY KEY, took interval, price numeric(4,2), tags text[]);
		CREATE TABLE b (id text PRIMARY KEY, day date, extra jsonb, at timestamptz(3), fine text)`
	o := newPortableModule(t, tables)
	migration := o.migrations["00001_own.sql"]
	o.migrations["00001_own.sql"] = &fstest.MapFile{Data: []byte("-- +goose Up\n")} // only an earlier release could run it on SQLite
	o.exec(nil, tables, "SELECT 1")
	o.migrations["00001_own.sql"] = migration
	o.exec(nil, "INSERT INTO a (price) VALUES (0.1 + 0.2), (100)",
		`INSERT INTO b VALUES ('x', '2026-01-31 12:00', '"\u0000"', '2026-01-31 12:00:00.0001', 'ok') RETURNING id`)
	file := filepath.Join(o.dir, "order.db")
	before, err := os.ReadFile(file)
	require.NoError(t, err)
	err = o.copy(checkToServer)
	for _, says := range []string{
		"took is of type interval, which SQLite and PostgreSQL keep differently; change it to bigint", "tags is of type text[]",
		"id of row number 1 holds NULL, which the server refuses there; correct the row (2 rows in all)",
		"price of row number 1 holds 0.30000000000000004, which does not fit numeric(4,2) on the server; correct the row, or widen the column in a migration (2 rows",
		`day of the row with id = "x" holds a time of day`, `extra of the row with id = "x" holds \u0000`, `at of the row with id = "x" holds a time that the server would round`,
	} {
		require.ErrorContains(t, err, "cannot be copied: column "+says)
	}
	require.Len(t, strings.Split(err.Error(), "\n"), 7)
	after, readErr := os.ReadFile(file)
	require.NoError(t, readErr)
	require.Equal(t, before, after)

	o.migrations["00002_more.sql"] = &fstest.MapFile{Data: []byte("-- +goose Up\nDROP TABLE b;")}
	require.ErrorIs(t, o.copy(checkToServer), dbcopy.ErrPendingMigrations)
	require.ErrorContains(t, o.copy(copyTableToPostgres), "column took is of type interval")
	require.ErrorContains(t, o.copy(checkToServer), "column took is of type interval", "beside what that copy has left")
}

// A check leaves no schema behind, even if a migration commits. It rejects a file that would leave IDs NULL.
func TestCheckLeavesNoSchema(t *testing.T) {
	const table = "CREATE TABLE a (id bigserial PRIMARY KEY)"
	o := newCustomModule(t, "CREATE TABLE a (id integer PRIMARY KEY)", table+"; CREATE INDEX CONCURRENTLY b ON a (id)")
	node := openWith(t, o.migrations, o.dir, nil)
	require.NoError(t, o.copy(checkToServer))
	node.close(t)
	o.migrations["postgres/00001_own.sql"] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + table + "; COMMIT;")}
	require.ErrorContains(t, o.copy(checkToServer), "a check must not commit")

	o.migrations["00001_own.sql"] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + table + ";")}
	o.migrations["postgres/00001_own.sql"] = o.migrations["00001_own.sql"]
	o.dir = t.TempDir()
	require.Equal(t, "1", o.exec(o.server, "INSERT INTO a DEFAULT VALUES RETURNING id"), "a node takes the database for a new one")
	require.ErrorContains(t, o.copy(toFiles), "column a.id has the type bigserial: SQLite does not fill it")
}
