package portable

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
)

func applyRules(t testing.TB, plain *sql.DB) error {
	return sqlconn.WithTx(t.Context(), plain, func(tx *sql.Tx) error { return Module{}.ApplyRules(t.Context(), tx) })
}

func TestApplyRules(t *testing.T) {
	t.Parallel()
	db, plain := openFile(t, Module{}, `
		CREATE TABLE people (id bigserial PRIMARY KEY, name text, token uuid, ok boolean, raw bytea, amount numeric(9, 2) CHECK (amount < 5),
			key text GENERATED ALWAYS AS (lower(name)) STORED UNIQUE, shout text AS (upper(name)));
		CREATE INDEX by_name ON people (lower(name)) WHERE name NOT LIKE 'x%';
		CREATE INDEX by_shout ON people (shout);
		CREATE VIEW total AS SELECT sum(amount) AS amount FROM people;
		CREATE TABLE changes (n integer);
		CREATE TABLE "Odd names" ([The ID] text PRIMARY KEY, 'a b' boolean, "Order" numeric(3, 1), untyped);
		INSERT INTO "Odd names" VALUES ('a', 'yes', 1.25, 1);
		ALTER TABLE "Odd names" ADD COLUMN added numeric(8, 2) NOT NULL DEFAULT 0;
		CREATE INDEX by_added ON "Odd names" (added);
		CREATE VIRTUAL TABLE words USING fts5 (word);
		INSERT INTO people (id, name, token, ok, raw, amount) VALUES
			(3000000000, CAST('Özlem' AS blob), 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', 'true', 'a\b', 0.1 + 0.2), (2, 'Xöö', NULL, 0, NULL, -0.3);
		CREATE TRIGGER counts AFTER UPDATE ON people BEGIN INSERT INTO changes VALUES (NEW.amount * 5); END`)
	require.Equal(t, "2", valueOf(t, db, "SELECT count(*) FROM people"), "this connection has the old schema")
	require.NoError(t, applyRules(t, plain))

	require.Equal(t, "ok", valueOf(t, db, "PRAGMA integrity_check"))
	require.Equal(t, `'Özlem' a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11 1 X'615C62' 0.30 özlem ÖZLEM`,
		valueOf(t, plain, "SELECT concat_ws(' ', quote(name), token, ok, quote(raw), amount, key, shout) FROM people WHERE id > 2"))
	require.Equal(t, "2", valueOf(t, db, "SELECT id FROM people INDEXED BY by_name WHERE lower(name) = 'xöö' AND name NOT LIKE 'x%'"))
	require.Equal(t, "1 1.3", valueOf(t, plain, `SELECT "a b" || ' ' || "order" FROM [odd names]`))
	require.Equal(t, "0.00", valueOf(t, db, "SELECT amount FROM total"))
	require.Equal(t, "0", valueOf(t, db, "SELECT count(*) FROM changes"), "the conversion fires no trigger")
	valueOf(t, db, "UPDATE people SET ok = true WHERE id = 2 RETURNING id")
	require.Equal(t, "-2", valueOf(t, db, "SELECT n FROM changes"), "the trigger is back, and rounds")
}

// Release 0.6 let a module become portable with such columns, which then have times in both forms.
func TestApplyRulesConvertsTheDriversTimes(t *testing.T) {
	t.Parallel()
	db, plain := openFile(t, Module{}, "CREATE TABLE b (n integer)")
	_, err := plain.ExecContext(t.Context(), `CREATE TABLE a (at timestamp UNIQUE, note text);
		INSERT INTO a VALUES ('2026-01-31 21:00:00.5 +0900 JST m=+0.96', '2026-01-31 21:00:00 +0900 JST'),
			('2026-01-31 13:00:00.000000Z', NULL), ('2026-01-31 14:00:00', NULL), (1769860800, NULL), (NULL, NULL)`)
	require.NoError(t, err)
	require.NoError(t, applyRules(t, plain))
	require.Equal(t, "2026-01-31 12:00:00.500000Z,2026-01-31 13:00:00.000000Z,2026-01-31 14:00:00,1769860800",
		valueOf(t, db, "SELECT group_concat(at) FROM a NOT INDEXED"))
	require.Equal(t, "2026-01-31 21:00:00 +0900 JST", valueOf(t, db, "SELECT note FROM a WHERE note IS NOT NULL"))
}

func TestApplyRulesNamesTheRowsAndChangesNothing(t *testing.T) {
	t.Parallel()
	_, plain := openFile(t, Module{}, `
		CREATE TABLE a (id text PRIMARY KEY, n integer, price numeric(5, 2) UNIQUE, mail text CHECK (mail LIKE '%.COM'));
		INSERT INTO a VALUES ('v', 1, 1.001, NULL), ('w', 'abc', 1, NULL), ('x', 1.5, 3, NULL),
			('y', 3000000000, 1000, NULL), ('z', 1, 2.005, 'secret.com'), (NULL, 1, 4, NULL);
		CREATE TABLE b (x integer, y integer, name text, PRIMARY KEY (x, y)) WITHOUT ROWID;
		CREATE UNIQUE INDEX b_by_name ON b (x, upper(name) DESC) WHERE y > 0;
		INSERT INTO b VALUES (1, 1, 'ä'), (1, 2, 'Ä'), (1, 0, 'Ä'), (2, 1, 'Ä'), (2, 2, NULL), (2, 3, NULL);
		CREATE TABLE c (n smallint);
		WITH RECURSIVE i (n) AS (VALUES (40000) UNION ALL SELECT n + 1 FROM i LIMIT 25) INSERT INTO c SELECT n FROM i;`)
	const state = "SELECT (SELECT group_concat(sql) FROM sqlite_schema) || (SELECT group_concat(price) FROM a)"
	before := valueOf(t, plain, state)
	err := applyRules(t, plain)
	for _, says := range []string{
		"the rows of a with id 'w', 'x', 'y' have a value of n that does not fit the type integer",
		"UPDATE a SET n = … WHERE id IN ('w', 'x', 'y');",
		"the rows of a with id 'y' have a value of price that does not fit the type numeric(5,2)",
		"the rows of a with id 'v' have values that break a unique key or a CHECK once they are rounded",
		"the rows of a with id 'z' have values that fail CHECK (mail GLOB '*.COM')",
		`the rows of a with id NULL have values that fail CHECK (typeof("id") <> 'null')`,
		"the unique index b_by_name now has the same entry in the rows of b with (x, y) (1, 1), (1, 2);",
		"rowid 1, 2, 3,", "20, … /* 5 more */ have",
	} {
		require.ErrorContains(t, err, says)
	}
	require.NotContains(t, err.Error(), "secret")
	require.Equal(t, before, valueOf(t, plain, state))
	require.Equal(t, "ok", valueOf(t, plain, "PRAGMA integrity_check"))
}

func TestApplyRulesNamesARowThatDividesByZero(t *testing.T) {
	t.Parallel()
	_, plain := openFile(t, Module{}, "CREATE TABLE a (id text PRIMARY KEY, n integer CHECK (9 / n < 5)); INSERT INTO a VALUES ('z', 3), ('x', 0), ('y', 4)")
	require.ErrorContains(t, applyRules(t, plain), "table a: a CHECK or a generated column fails on the row with id 'x': SQL logic error: division by zero")
}
