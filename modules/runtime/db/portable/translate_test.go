package portable

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"
)

// The results of translated statements are compared with PostgreSQL's in package enginetest.

// openFile returns two pools on one new file: one that translates, and a plain one, which writes as release 0.6 did.
func openFile(t testing.TB, m Module, schema string) (translating, plain *sql.DB) {
	t.Helper()
	RegisterFunctions()
	c, err := sqlite.NewConnector("file:" + t.TempDir() + "/test.db?_synchronous=OFF")
	require.NoError(t, err)
	translating, plain = sql.OpenDB(m.WrapConnector(c)), sql.OpenDB(c)
	t.Cleanup(func() { require.NoError(t, translating.Close()) })
	t.Cleanup(func() { require.NoError(t, plain.Close()) })
	adapted, err := AdaptColumnsToSQLite(schema)
	require.NoError(t, err)
	_, err = plain.Exec(adapted)
	require.NoError(t, err)
	return translating, plain
}

func valueOf(t testing.TB, db *sql.DB, query string, args ...any) string {
	t.Helper()
	var v sql.NullString
	require.NoError(t, db.QueryRow(query, args...).Scan(&v), query)
	return v.String
}

func billsCatalog(name string) (string, error) {
	return map[string]string{
		"bills": "CREATE TABLE bills (id integer PRIMARY KEY, title varchar(9) NOT NULL, due date_text, price numeric_text(9,2) COLLATE decimal)",
		"loop":  "CREATE VIEW loop AS SELECT * FROM loop",
	}[name], nil
}

// TestTranslatedDefinitions pins the translated definitions, which are a stored format.
func TestTranslatedDefinitions(t *testing.T) {
	t.Parallel()
	for from, to := range map[string]string{
		"CREATE INDEX i ON bills (LOWER(title)) WHERE due > '2026-01-31'":               "CREATE INDEX i ON bills (holon_lower(title)) WHERE due > '2026-01-31 00:00:00.000000Z'",
		"CREATE TABLE t (a text CHECK (a LIKE '%@_*'), b uuid DEFAULT (lower(hex(1))))": "CREATE TABLE t (a text CHECK (a GLOB '*@?[*]'), b uuid DEFAULT (lower(hex(1))))",
		"CREATE VIEW v AS SELECT sum(price) / id FROM bills WHERE title LIKE due": "CREATE VIEW v AS SELECT " +
			"CAST(holon_decimal(CAST(holon_sum(price) AS numeric_text) COLLATE decimal , '/', id) AS numeric_text) COLLATE decimal " +
			"FROM bills WHERE title GLOB holon_glob(due)",
		"CREATE TRIGGER t AFTER UPDATE ON bills BEGIN UPDATE bills SET price = NEW.price, title = 1 / id; END": "CREATE TRIGGER t AFTER UPDATE ON bills " +
			"BEGIN UPDATE bills SET price = NEW.price, title = holon_value(holon_divide(1 , '/', id), 'varchar(9)', 'bills.title'); END",
	} {
		got, err := Module{}.translate(from, billsCatalog)
		require.NoError(t, err)
		require.Equal(t, to, got.sql)
		again, _ := Module{}.translate(to, billsCatalog)
		require.Equal(t, to, again.sql, "triggers are translated again after each migration")
		require.Equal(t, strings.Contains(to, "holon_"), NeedsFunctions(to))
	}
}

// TestUsualStatementsStayAsTheyAre matters for their speed: they call no function of Go, and use the same indexes.
func TestUsualStatementsStayAsTheyAre(t *testing.T) {
	t.Parallel()
	for _, statement := range []string{
		"INSERT INTO bills (title, due, price) VALUES ($1, $2, $3), (?, NULL, ?) RETURNING id -- new",
		"SELECT b.*, count(*) FROM bills b LEFT JOIN bills c ON c.id = b.id / 2 WHERE b.title = $1 AND b.price > 0 ORDER BY b.title DESC, b.id;",
		"SELECT lower(name) FROM sqlite_schema WHERE name LIKE 'A%' ORDER BY sql",
		"SELECT * FROM events ORDER BY due",
		"SELECT * FROM loop",
	} {
		got, err := Module{OwnTables: []string{"events"}}.translate(statement, billsCatalog)
		require.NoError(t, err)
		require.Equal(t, statement, got.sql)
	}
}

func TestTranslatedQueryUsesAnIndex(t *testing.T) {
	t.Parallel()
	db, _ := openFile(t, Module{}, "CREATE TABLE t (id bigserial PRIMARY KEY, owner bigint, due date); CREATE INDEX i ON t (owner, due, id)")
	var plan []string
	rows, err := db.Query("EXPLAIN QUERY PLAN SELECT id FROM t WHERE owner = 1.5 * $1 ORDER BY due, id LIMIT 10", 2)
	require.NoError(t, err)
	for rows.Next() {
		plan = append(plan, "")
		require.NoError(t, rows.Scan(new(int), new(int), new(int), &plan[len(plan)-1]))
	}
	require.NoError(t, rows.Err())
	require.Equal(t, []string{"SEARCH t USING COVERING INDEX i (owner=?)"}, plan)
}

func TestScriptsAndTriggersFollowTheRules(t *testing.T) {
	t.Parallel()
	db, _ := openFile(t, Module{}, "CREATE TABLE totals (amount numeric(5, 2)); INSERT INTO totals VALUES (0.1)")
	script, err := db.Prepare(`CREATE TEMP TABLE sales (code varchar(2), amount double precision);
		CREATE TEMP TRIGGER adds AFTER INSERT ON sales BEGIN UPDATE totals SET amount = amount + NEW.amount; END;
		INSERT INTO sales VALUES ($1, 0.2); SELECT CAST(amount AS text) FROM totals`)
	require.NoError(t, err)
	defer script.Close()
	var total string
	require.NoError(t, script.QueryRow("ab").Scan(&total))
	require.Equal(t, "0.30", total)
	_, err = db.Exec("INSERT INTO sales VALUES ('a', 1), (:code, 2)", sql.Named("code", "abc"))
	require.ErrorContains(t, err, "sales.code takes the type varchar(2)")
	require.Equal(t, "0.30", valueOf(t, db, "SELECT amount FROM totals"), "the failed statement has left nothing")
}

func TestTypesOfSQLiteAreNotCheckedWithoutPostgresTwin(t *testing.T) {
	t.Parallel()
	const insert = "INSERT INTO t VALUES ($1, $2) RETURNING n"
	separate, _ := openFile(t, Module{HasPostgresMigrations: true}, "CREATE TABLE t (n INTEGER, flag INTEGER)")
	strict, _ := openFile(t, Module{}, "CREATE TABLE t (n INTEGER, flag INTEGER) STRICT")
	for _, db := range []*sql.DB{separate, strict} {
		require.Equal(t, "3000000000", valueOf(t, db, insert, 3_000_000_000, true))
	}
}

// FuzzTranslate requires that no text makes the translator panic, and that SQLite can compile the translation of a statement that it can
// compile.
func FuzzTranslate(f *testing.F) {
	for _, statement := range []string{
		"SELECT-price, - -1.5e-3, x'00', (SELECT max(price) FROM bills)DESC_, CASE id WHEN 1 THEN price END p FROM bills ORDER BY(price)DESC",
		"WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 0.5 FROM n) INSERT INTO bills (price) SELECT i FROM n LIMIT 2 RETURNING *",
		"INSERT OR IGNORE INTO bills AS b VALUES (?, ?3, :a, $2) ON CONFLICT (id) DO UPDATE SET (title, price) = (SELECT 1, 2) ON CONFLICT DO NOTHING",
		`UPDATE bills SET title = "bills".title || 1 + 2 FROM (SELECT 1) x WHERE title NOT LIKE 'a' || title ESCAPE '!' COLLATE nocase`,
		"SELECT sum(price) FILTER (WHERE id) OVER (PARTITION BY due ORDER BY due ROWS 1 PRECEDING), CAST(due AS date), like('a', 'b') FROM bills",
		"CREATE TRIGGER t AFTER DELETE ON bills WHEN OLD.price * 2 > 1 BEGIN DELETE FROM bills WHERE (id, due) IN (VALUES (1, '2026-01-01')); END",
		"ALTER TABLE bills ADD COLUMN twice numeric_text(9,2) AS (price * 2) CHECK (twice > -0.5)",
		"SELECT id 'a', id > like('a', 'b'), 1.5 'b' FROM bills UNION SELECT 1, 2, price FROM bills",
		"SELECT CAST(AS uuid), CAST(b", "CREATE TABLE t (", "UPDATE bills SET", "WITH", "SELECT , FROM JOIN ( ORDER",
	} {
		f.Add(statement)
	}
	definition, _ := billsCatalog("bills")
	_, plain := openFile(f, Module{}, definition)
	compile := func(statement string) error {
		compiled, err := plain.Prepare(statement)
		if err == nil {
			err = compiled.Close()
		}
		return err
	}
	f.Fuzz(func(t *testing.T, statement string) {
		got, err := Module{}.translate(statement, billsCatalog)
		require.NoError(t, err)
		isPlain := !strings.ContainsAny(statement, ";[\x00") && !strings.Contains(strings.ToUpper(statement), "PRAGMA") // a PRAGMA acts as it compiles
		if isPlain && compile(statement) == nil {
			require.NoError(t, compile(got.sql), got.sql)
		}
	})
}
