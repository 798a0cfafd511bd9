package sqlscan

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStatements(t *testing.T) {
	t.Parallel()
	want := []string{
		`SELECT ';', $a$;$a$ -- ;` + "\n",
		`CREATE RULE r AS ON INSERT TO t DO (SELECT 1; SELECT 2)`,
		`create trigger t after insert on t begin select case 1 when 1 then 2 end; select 2; end`,
		`CREATE TRIGGER t AFTER UPDATE OF begin ON t EXECUTE FUNCTION f()`,
		`CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; END`,
		`BEGIN`,
	}
	require.Equal(t, want, Statements(strings.Join(want, "; ;\n")))
	require.Len(t, Statements("CREATE VIEW v AS SELECT 1\n-- +goose StatementEnd\nDROP TABLE t;"), 2)
	require.Equal(t, Words{"a", "b", "c"}, WordsOf(`a/* /* ' */ ; */b /* /* */ c`))
}

func TestNestedWords(t *testing.T) {
	t.Parallel()
	got := NestedWordsOf(`DO $x$ EXECUTE 'DROP Fee."A""b"' -- c` + "\n$x$")
	require.Equal(t, Words{"do", "execute", "drop", "fee", ".", `A"b`}, got)
}

func FuzzStatements(f *testing.F) {
	f.Add(`DO $a$ E'x\'' "b $a$; /* /* */ CREATE TRIGGER BEGIN; ' $1 $ [`)
	f.Fuzz(func(t *testing.T, sql string) {
		for _, token := range NestedTokens(sql) {
			require.Equal(t, token.Text, sql[token.Start:token.Start+len(token.Text)])
		}
		withoutSemicolons := func(words Words) string { return strings.ReplaceAll(strings.Join(words, ""), ";", "") }
		var words Words
		for _, statement := range splitAtSemicolons(sql) {
			words = append(words, WordsOf(statement)...)
		}
		require.Equal(t, withoutSemicolons(WordsOf(sql)), withoutSemicolons(words), "no word is lost")
	})
}
