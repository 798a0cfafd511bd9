package migrate

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUsesRows(t *testing.T) {
	t.Parallel()
	const trigger = `CREATE TRIGGER t AFTER UPDATE ON a BEGIN DELETE FROM a; UPDATE a SET n = 1; END;`
	for _, up := range []string{
		`update "A" set n = 1`, `INSERT INTO b SELECT sum(n) FROM a`, `CREATE TABLE b AS SELECT * FROM a`, trigger + `DELETE FROM a`,
		`INSERT INTO c SELECT n FROM b, a`, `UPDATE OR IGNORE a SET n = 1`, `CREATE MATERIALIZED VIEW b AS SELECT * FROM a`,
		`ALTER TABLE a ALTER n TYPE bigint USING 100 * n`, `DO $$ BEGIN PERFORM 1; UPDATE a SET n = 1; END $$`,
		"UPDATE main.`a` SET n = 1", `DELETE FROM [a]`, `CREATE VIEW v AS SELECT * FROM fee.a; INSERT INTO b SELECT n FROM v`,
		`CREATE FUNCTION f() RETURNS void AS $$ UPDATE a SET n = 1 $$; SELECT f()`,
	} {
		require.True(t, usesRows([]Migration{{up: up}}, "a"), up)
	}
	for _, up := range []string{
		`CREATE TABLE a (n int); ALTER TABLE a ADD m int; -- UPDATE a`, `CREATE VIEW b AS SELECT * FROM a`, trigger, `UPDATE ab SET a = 'a'`,
		`CREATE FUNCTION f() RETURNS TABLE (n int) AS $$ BEGIN PERFORM 1; UPDATE a SET n = 1; END $$`, `ALTER TABLE a ADD m int GENERATED ALWAYS AS (n)`,
	} {
		require.False(t, usesRows([]Migration{{up: up}}, "a"), up)
	}
}

func FuzzMigration(f *testing.F) {
	f.Add("CREATE VIEW v AS TABLE t; ALTER TABLE; DO $a$ UPDATE 'x' $a$; CREATE FUNCTION")
	f.Fuzz(func(t *testing.T, sql string) {
		if usesRows([]Migration{newMigration("1_a.sql", sql)}, "t") {
			require.Contains(t, strings.ToLower(sql), "t")
		}
	})
}
