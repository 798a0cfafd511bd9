package sqlscan

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func tokenTexts(sql string) (all []string) {
	for _, token := range Tokens(sql) {
		all = append(all, token)
	}
	return all
}

func TestTokens(t *testing.T) {
	t.Parallel()
	want := []string{"a$1", "'it''s'", `"a""b"`, "`c`", `E'\';'`, "$f$ $$; $f$", "::", "$12", "?3", ";", "'open"}
	require.Equal(t, want, tokenTexts(strings.Join(want, " /* ' */ -- '\n")))
}

var numberedCases = map[string]string{
	`SELECT ?, '?''?', "?", $$?$$, ?5, ? -- ?`: `SELECT $1, '?''?', "?", $$?$$, $5, $6 -- ?`,
	`SELECT 1 LIMIT?OFFSET?7`:                  `SELECT 1 LIMIT $1 OFFSET $7`,
	`SELECT data ? $1`:                         `SELECT data ? $1`,
}

func TestNumbered(t *testing.T) {
	t.Parallel()
	for query, want := range numberedCases {
		require.Equal(t, want, ToDollarParameters(query))
	}
}

func TestUnnumbered(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"SELECT 1":                              "SELECT 1",
		"SELECT a FROM t WHERE a = $1":          "SELECT a FROM t WHERE a = ?",
		"INSERT INTO t VALUES ($1, $2, $3)":     "INSERT INTO t VALUES (?, ?, ?)",
		"UPDATE t SET a = $2 WHERE id = $1":     "UPDATE t SET a = $2 WHERE id = $1",
		"SELECT $1, $1":                         "SELECT $1, $1",
		"SELECT $2":                             "SELECT $2",
		"SELECT '$1', \"$2\", $1 -- of $9":      "SELECT '$1', \"$2\", ? -- of $9",
		"SELECT $1 /* not\n$2 */, $2":           "SELECT ? /* not\n$2 */, ?",
		"SELECT 'it''s $1', $1":                 "SELECT 'it''s $1', ?",
		"SELECT $1,$2,$3,$4,$5,$6,$7,$8,$9,$10": "SELECT ?,?,?,?,?,?,?,?,?,?",
		"SELECT a$1, `$2` FROM t":               "SELECT a$1, `$2` FROM t",
	} {
		require.Equal(t, want, ToQuestionMarkParameters(query))
	}
}

// FuzzTokens checks that tokens are parts of the text in their order, and that a translation changes only the parameters.
func FuzzTokens(f *testing.F) {
	for query := range numberedCases {
		f.Add(query)
	}
	f.Add(`a$? $? ?$$ $1$2 E'\\' ''' /*`)
	f.Fuzz(func(t *testing.T, text string) {
		end := 0
		for at, token := range Tokens(text) {
			require.True(t, at >= end && token != "" && strings.HasPrefix(text[at:], token))
			end = at + len(token)
		}
		before := tokenTexts(text)
		for _, translated := range []string{ToDollarParameters(text), ToQuestionMarkParameters(text)} {
			after := tokenTexts(translated)
			require.Len(t, after, len(before))
			for i, token := range before {
				if token[0] != '?' && !isNumberedParameter(token) {
					require.Equal(t, token, after[i])
				}
			}
		}
	})
}
