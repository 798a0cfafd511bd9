package migrate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
)

// Each migration has its mistake in the line that ends with "-- here".
func TestErrorsOfMigrationsNameTheLine(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		const first = "-- +goose Up\n-- Größe\n\nCREATE TABLE a (\n  id int CHECK (id > 0)\n);\n\n-- CREATE TABLE b (\n"
		const strayComma = "CREATE TABLE b (\n  größe text DEFAULT ('äöüäöüäöüäöü'),\n  n int CHECK (n > 0),\n) -- here\n;\nCREATE TABLE c (n int);\n"
		routine := "CREATE TRIGGER t AFTER INSERT ON a BEGIN\nSELECT (1);\nSELECT (1, ); -- here\nSELECT (2);\nEND;\n"
		if p.Server != nil {
			routine = "CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$ BEGIN\nPERFORM (1);\nRETURN (1, ); -- here\nEND $$;\n"
		}
		block := func(text string) string { return "-- +goose StatementBegin\n" + text + "-- +goose StatementEnd\n" }
		for name, c := range map[string]struct{ prefix, text string }{
			"stray comma":          {"line", first + strayComma},
			"Windows":              {"line", strings.ReplaceAll(first+strayComma, "\n", "\r\n")},
			"several in one block": {"line", first + block("ALTER TABLE books ADD n int;\nINSERT INTO a VALUES (1);\n"+strayComma)},
			"body of a routine":    {"line", first + block(routine)},
			"rewritten for SQLite": {"line", "-- +holon portable\n" + first + "CREATE TABLE d (id bigserial PRIMARY\nKEY, at timestamp\nwith time zone);\n" + strayComma},
			"failed constraint":    {"the statement at line", first + "INSERT INTO a VALUES (1);\nINSERT INTO a -- here\nVALUES (0);\n"},
			"no semicolon":         {"the statement at line", first + "DELETE -- here\nFROM a\n"},
		} {
			before, _, _ := strings.Cut(c.text, "-- here")
			_, err := queryOnWriter(t, withFiles(p, map[string]string{"00002_a.sql": c.text}), selectBooks)
			require.ErrorContains(t, err, fmt.Sprintf("00002_a.sql: %s %d: ", c.prefix, strings.Count(before, "\n")+1), name)
		}
	})
}
