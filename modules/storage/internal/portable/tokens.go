package portable

import (
	"cmp"
	"slices"
	"strings"

	"holon/modules/storage/internal/sqlscan"
)

// token is a word, a literal or a sign of SQL, and where it stands.
type token struct {
	text       string
	start, end int
}

type tokens []token

// scan splits SQL, and leaves out comments.
func scan(sql string) (all tokens) {
	for at, text := range sqlscan.Tokens(sql) {
		all = append(all, token{text, at, at + len(text)})
	}
	return all
}

// is reports whether the token is one of some keywords or signs.
func (t token) is(words ...string) bool { return sqlscan.IsOneOf(t.text, words...) }

// cut returns what follows some words, and whether the tokens begin with them.
func (ts tokens) cut(words string) (tokens, bool) {
	rest := ts
	for word := range strings.FieldsSeq(words) {
		if len(rest) == 0 || !rest[0].is(word) {
			return ts, false
		}
		rest = rest[1:]
	}
	return rest, true
}

// find returns where some words first stand outside of parentheses, or -1.
func (ts tokens) find(words string) int {
	depth := 0
	for i, t := range ts {
		if _, found := ts[i:].cut(words); found && depth == 0 {
			return i
		}
		switch t.text {
		case "(":
			depth++
		case ")":
			depth--
		}
	}
	return -1
}

// split cuts at a sign that stands outside of parentheses.
func (ts tokens) split(sign string) (parts []tokens) {
	for at := ts.find(sign); at >= 0; at = ts.find(sign) {
		parts, ts = append(parts, ts[:at]), ts[at+1:]
	}
	return append(parts, ts)
}

// group returns what stands in the parentheses that the tokens begin with, and what follows them.
func (ts tokens) group() (inner, rest tokens, ok bool) {
	if inner, ok = ts.cut("("); ok {
		if end := inner.find(")"); end >= 0 {
			return inner[:end], inner[end+1:], true
		}
	}
	return nil, ts, false
}

// join returns the texts with a separator between them.
func (ts tokens) join(separator string) string {
	texts := make([]string, len(ts))
	for i, t := range ts {
		texts[i] = t.text
	}
	return strings.Join(texts, separator)
}

// edit replaces a part of the SQL.
type edit struct {
	start, end int
	text       string
}

func apply(sql string, edits []edit) string {
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Compare(a.start, b.start) })
	var out strings.Builder
	done := 0
	for _, e := range edits {
		out.WriteString(sql[done:max(done, e.start)] + e.text)
		done = max(done, e.end)
	}
	return out.String() + sql[done:]
}
