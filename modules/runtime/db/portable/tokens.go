package portable

import (
	"cmp"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlscan"
)

// token is a keyword, name, literal or symbol, with its byte offsets in the SQL text.
type token struct {
	text       string
	start, end int
}

type tokens []token

// tokenize splits SQL into tokens, and omits comments.
func tokenize(sql string) (all tokens) {
	for at, text := range sqlscan.Tokens(sql) {
		all = append(all, token{text, at, at + len(text)})
	}
	return all
}

// isOneOf reports whether the token equals one of the keywords or symbols, ignoring case.
func (t token) isOneOf(keywords ...string) bool { return sqlscan.IsOneOf(t.text, keywords...) }

// cutPrefix removes the space-separated keywords from the start of ts, and reports whether they were there.
func (ts tokens) cutPrefix(keywords string) (tokens, bool) {
	remainder := ts
	for keyword := range strings.FieldsSeq(keywords) {
		if len(remainder) == 0 || !remainder[0].isOneOf(keyword) {
			return ts, false
		}
		remainder = remainder[1:]
	}
	return remainder, true
}

// indexOfKeywords returns the first position of the space-separated keywords outside of parentheses, or -1.
func (ts tokens) indexOfKeywords(keywords string) int {
	depth := 0
	for i, t := range ts {
		if _, found := ts[i:].cutPrefix(keywords); found && depth == 0 {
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

// split splits ts at each separator that is outside of parentheses.
func (ts tokens) split(separator string) (parts []tokens) {
	for at := ts.indexOfKeywords(separator); at >= 0; at = ts.indexOfKeywords(separator) {
		parts, ts = append(parts, ts[:at]), ts[at+1:]
	}
	return append(parts, ts)
}

// cutParens returns the tokens inside the parentheses at the start of ts, and the tokens after them.
func (ts tokens) cutParens() (inner, remainder tokens, ok bool) {
	if inner, ok = ts.cutPrefix("("); ok {
		if end := inner.indexOfKeywords(")"); end >= 0 {
			return inner[:end], inner[end+1:], true
		}
	}
	return nil, ts, false
}

// join concatenates the texts of the tokens, with separator between them.
func (ts tokens) join(separator string) string {
	texts := make([]string, len(ts))
	for i, t := range ts {
		texts[i] = t.text
	}
	return strings.Join(texts, separator)
}

// textEdit replaces the bytes from start to end of an SQL text.
type textEdit struct {
	start, end int
	text       string
}

// applyEdits keeps the line breaks of the replaced text, so that errors name the lines of the author's file.
func applyEdits(sql string, edits []textEdit) string {
	slices.SortStableFunc(edits, func(a, b textEdit) int { return cmp.Compare(a.start, b.start) })
	var out strings.Builder
	copied := 0
	for _, e := range edits {
		out.WriteString(sql[copied:max(copied, e.start)] + e.text)
		removed := sql[max(copied, e.start):max(copied, e.end)]
		out.WriteString(strings.Repeat("\n", max(strings.Count(removed, "\n")-strings.Count(e.text, "\n"), 0)))
		copied = max(copied, e.end)
	}
	return out.String() + sql[copied:]
}
