package likecheck_test

import (
	"bytes"
	"database/sql"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlite/likecheck"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/transport/runtime/testkit/testenv"
)

func openChecked(t require.TestingT, log *slog.Logger) (*sql.DB, *likecheck.Checker) {
	checker := likecheck.New(log)
	db, err := sqlitefile.OpenPool("file::memory:", 1, checker.WrapConnector)
	require.NoError(t, err)
	return db, checker
}

func textOf(alphabet string) *rapid.Generator[string] {
	return rapid.StringOfN(rapid.SampledFrom([]rune(alphabet)), 0, 4, -1)
}

// patternFor returns patterns that often match text, or nearly do.
func patternFor(text string) *rapid.Generator[string] {
	return rapid.Custom(func(t *rapid.T) string {
		pattern := rapid.SampledFrom([]string{"", "%"}).Draw(t, "start")
		for _, r := range text {
			c := string(r)
			pattern += rapid.SampledFrom([]string{c, c, c, strings.ToUpper(c), strings.ToLower(c), `\` + c, "%" + c, "_" + c, "_", "%"}).Draw(t, "element")
		}
		return pattern
	})
}

func TestResultsAreThoseOfPlainSQLite(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	checked, _ := openChecked(t, slog.New(slog.DiscardHandler))
	defer checked.Close()
	plain, err := sqlitefile.OpenPool("file::memory:", 1)
	require.NoError(t, err)
	defer plain.Close()
	odd := []any{nil, 12, 1.5, "1%", []byte("a"), "", "a\x00b", "\xff", "a\xc3", strings.Repeat("a", 50001)}
	rapid.Check(t, func(rt *rapid.T) {
		text := textOf(`aAäÄ%_\*[`).Draw(rt, "text")
		pattern := patternFor(text).Draw(rt, "pattern")
		other := rapid.SampledFrom(odd).Draw(rt, "other")
		compare := func(query string, args ...any) {
			var want, got any
			wantErr := plain.QueryRow(query, args...).Scan(&want)
			gotErr := checked.QueryRow(query, args...).Scan(&got)
			require.Equal(rt, fmt.Sprint(want, wantErr), fmt.Sprint(got, gotErr), "%s with %.20q", query, args)
		}
		for _, pair := range [][2]any{{text, pattern}, {other, pattern}, {text, other}, {other, other}} {
			compare(`SELECT $1 LIKE $2`, pair[0], pair[1])
			for _, escape := range []any{`\`, "%", "_", "a", "ä", "", "ab", nil, 1} {
				compare(`SELECT $1 LIKE $2 ESCAPE $3`, pair[0], pair[1], escape)
			}
		}
	})
}

func TestWarnsExactlyIfPostgresDisagrees(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server, err := pgx.Connect(t.Context(), postgrestest.Database(t))
	require.NoError(t, err)
	defer server.Close(t.Context())
	rapid.Check(t, func(rt *rapid.T) {
		text := textOf(`aAbäÄ%_\*?[]^`).Draw(rt, "text")
		pattern := patternFor(text).Draw(rt, "pattern") + "%%" // PostgreSQL refuses a pattern that ends with its escape character
		compare := func(query, text, pattern string) (differs bool) {
			db, checker := openChecked(rt, slog.New(slog.DiscardHandler))
			defer db.Close()
			var onSQLite, onPostgres bool
			require.NoError(rt, db.QueryRow(query, text, pattern).Scan(&onSQLite))
			require.NoError(rt, server.QueryRow(t.Context(), query, text, pattern).Scan(&onPostgres))
			require.Equal(rt, onSQLite != onPostgres, len(checker.Warnings()) > 0, query)
			return onSQLite != onPostgres
		}
		compare(`SELECT $1 LIKE $2`, text, pattern)
		compare(`SELECT $1 NOT LIKE $2 ESCAPE '\'`, text, pattern)
		compare(`SELECT $1 LIKE $2 ESCAPE '_'`, text, pattern)
		toASCII := strings.NewReplacer("ä", "c", "Ä", "C").Replace
		require.False(rt, compare(`SELECT lower($1) LIKE lower($2) ESCAPE '\'`, toASCII(text), toASCII(pattern)), "the remedies")
	})
	_, err = server.Exec(t.Context(), `SELECT 12 LIKE '1%'`)
	require.ErrorContains(t, err, "operator does not exist")
}

func TestWarnsOnceForEachStatementWithoutItsData(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	db, _ := openChecked(t, slog.New(slog.NewTextHandler(&log, nil)))
	defer db.Close()
	_, err := db.Exec(`CREATE TABLE tickets (id integer, subject text); CREATE INDEX by_subject ON tickets (subject COLLATE NOCASE);
		INSERT INTO tickets VALUES (1, 'Printer jam'), (2, 'PRINTER'), (3, '100%')`)
	require.NoError(t, err)
	for _, c := range []struct {
		condition string
		count     int
		logs      string
	}{
		{`lower(subject) LIKE lower('%printer%') OR CAST(id AS text) LIKE '1%'`, 2, ""},
		{`subject LIKE 'printer%'`, 2, `statement="SELECT count(*) FROM tickets WHERE subject LIKE ?" effect="it has matched only because`},
		{`subject LIKE '%JAM'`, 1, ""},
		{`EXISTS (SELECT 1 FROM sqlite_master WHERE sql LIKE 'create%')`, 3, ""},
		{`subject LIKE '%\%'`, 0, "add ESCAPE"},
		{`id LIKE '1%'`, 1, "CAST(a AS text)"},
	} {
		log.Reset()
		var count int
		require.NoError(t, db.QueryRow(`SELECT count(*) FROM tickets WHERE `+c.condition).Scan(&count))
		require.Equal(t, c.count, count, c.condition)
		require.Contains(t, log.String(), c.logs)
		require.Equal(t, min(len(c.logs), 1), strings.Count(log.String(), "\n"), c.condition)
		require.NotContains(t, strings.ToLower(log.String()), "printer")
	}
}
