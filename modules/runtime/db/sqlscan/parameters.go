package sqlscan

import (
	"strconv"
	"strings"
)

// ToDollarParameters replaces a statement's question marks with $1, $2, …, as PostgreSQL requires. A statement that already has such a parameter
// is returned unchanged, because its question marks are operators.
func ToDollarParameters(text string) string {
	if !strings.Contains(text, "?") {
		return text
	}
	out := make([]byte, 0, len(text)+len(text)/4)
	next, copied := 0, 0
	for at, token := range Tokens(text) {
		if isNumberedParameter(token) {
			return text
		}
		if token[0] != '?' {
			continue
		}
		n := next + 1
		if len(token) > 1 {
			n, _ = strconv.Atoi(token[1:]) // PostgreSQL rejects a number that is too large
		}
		next = max(next, n) // as in SQLite, a bare ? follows the highest number so far
		out, copied = append(out, text[copied:at]...), at+len(token)
		if at > 0 && (isWordByte(text[at-1]) || text[at-1] == '$') { // LIMIT$1 would be one identifier
			out = append(out, ' ')
		}
		out = strconv.AppendInt(append(out, '$'), int64(n), 10)
		if copied < len(text) && isWordByte(text[copied]) {
			out = append(out, ' ')
		}
	}
	return string(append(out, text[copied:]...))
}

// ToQuestionMarkParameters replaces $1, $2, … with question marks, if they appear in that order and once each. Any other statement is returned
// unchanged.
func ToQuestionMarkParameters(text string) string {
	var out []byte
	next, copied := 1, 0
	for at, token := range Tokens(text) {
		if !isNumberedParameter(token) {
			continue
		}
		if token[1:] != strconv.Itoa(next) {
			return text
		}
		out = append(append(out, text[copied:at]...), '?')
		next, copied = next+1, at+len(token)
	}
	return string(out) + text[copied:]
}

func isNumberedParameter(token string) bool {
	return len(token) > 1 && token[0] == '$' && isDigit(token[1])
}
