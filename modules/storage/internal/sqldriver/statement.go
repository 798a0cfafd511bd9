package sqldriver

import (
	"iter"
	"slices"
	"strconv"
	"strings"
)

// kind is what a statement does, as far as its words tell.
type kind int

const (
	// writes is also the kind of all that is not known to be something else.
	writes kind = iota
	reads
	setsSavepoint
	releasesSavepoint
	rollsBackToSavepoint
	// controls begins or ends a transaction, or hides a savepoint among other statements.
	controls
)

// statement is SQL, and what its words say.
type statement struct {
	text string
	kind kind
	// savepoint is the name of the savepoint that it is about.
	savepoint string
	// questions says that its parameters are question marks. Beside $1, a question mark is an operator.
	questions bool
}

// parse reads as much of SQL as is needed to route it. It leaves errors to the database.
func parse(text string) statement {
	st := statement{text: text}
	var (
		room                            [6]string
		head                            = room[:0] // the first tokens
		changes, ended, isScript, hides bool
		question, dollar, hasBody       bool
	)
	for _, token := range tokens(text) {
		if token == ";" {
			ended = len(head) > 0
			continue
		}
		if ended { // END closes the body of a trigger or a function, and otherwise commits
			closes := hasBody && isOneOf(token, "END")
			ended, isScript, hasBody = false, true, hasBody && !closes
			hides = hides || !closes && isControl(token)
		}
		hasBody = hasBody || isOneOf(token, "BEGIN")
		if len(head) < cap(head) && (len(head) > 0 || token != "(") {
			head = append(head, token)
		}
		question = question || token[0] == '?'
		dollar = dollar || len(token) > 1 && token[0] == '$' && isDigit(token[1])
		changes = changes || isOneOf(token, "INSERT", "UPDATE", "DELETE", "MERGE", "INTO")
	}
	st.questions = question && !dollar
	switch {
	case len(head) == 0:
	case hides:
		st.kind = controls
	case isOneOf(head[0], "SELECT", "WITH", "VALUES", "TABLE", "SHOW", "EXPLAIN"):
		if !changes && !isScript {
			st.kind = reads
		}
	case isControl(head[0]):
		if st.kind = controls; !isScript {
			st.kind, st.savepoint = savepointIn(head)
		}
	}
	return st
}

func isControl(first string) bool {
	return isOneOf(first, "BEGIN", "START", "COMMIT", "END", "ABORT", "ROLLBACK", "SAVEPOINT", "RELEASE")
}

// savepointIn reads SAVEPOINT a, RELEASE [SAVEPOINT] a and ROLLBACK [WORK | TRANSACTION] TO [SAVEPOINT] a.
func savepointIn(words []string) (_ kind, name string) {
	skip := func(these ...string) bool {
		found := len(words) > 1 && isOneOf(words[0], these...)
		if found {
			words = words[1:]
		}
		return found
	}
	k := controls
	switch {
	case skip("SAVEPOINT"):
		k = setsSavepoint
	case skip("RELEASE"):
		k = releasesSavepoint
		skip("SAVEPOINT")
	case skip("ROLLBACK"):
		if skip("WORK", "TRANSACTION"); skip("TO") {
			k = rollsBackToSavepoint
			skip("SAVEPOINT")
		}
	}
	if k == controls || len(words) != 1 {
		return controls, ""
	}
	return k, strings.ToLower(strings.Trim(words[0], "\"'`"))
}

// numbered returns the text with $1, $2, … for its question marks.
func (st statement) numbered() string {
	var out []byte
	next, copied := 0, 0
	for at, token := range tokens(st.text) {
		if token[0] != '?' {
			continue
		}
		n, err := strconv.Atoi(token[1:])
		if err != nil {
			n = next + 1
		}
		next = max(next, n) // as SQLite counts
		out, copied = append(out, st.text[copied:at]...), at+len(token)
		if at > 0 && isWord(st.text[at-1]) { // LIMIT$1 would be one word
			out = append(out, ' ')
		}
		out = strconv.AppendInt(append(out, '$'), int64(n), 10)
		if copied < len(st.text) && isWord(st.text[copied]) {
			out = append(out, ' ')
		}
	}
	return string(append(out, st.text[copied:]...))
}

func isOneOf(token string, words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return len(word) == len(token) && strings.EqualFold(word, token) })
}

// tokens yields the words, parameters, quoted texts and other characters of SQL with their offsets. It leaves out spaces and comments.
func tokens(text string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		for at := 0; at < len(text); {
			n, counts := tokenAt(text[at:])
			if counts && !yield(at, text[at:at+n]) {
				return
			}
			at += n
		}
	}
}

// tokenAt returns the length of the first token, and false for a space or a comment. What is not closed reaches to the end.
func tokenAt(s string) (n int, counts bool) {
	through := func(from int, end string) int {
		if at := strings.Index(s[from:], end); at >= 0 {
			return from + at + len(end)
		}
		return len(s)
	}
	while := func(is func(byte) bool) int {
		n := 1
		for n < len(s) && is(s[n]) {
			n++
		}
		return n
	}
	switch c := s[0]; {
	case c <= ' ':
		return 1, false
	case strings.HasPrefix(s, "--"):
		return through(2, "\n"), false
	case strings.HasPrefix(s, "/*"):
		return through(2, "*/"), false
	case c == '\'' || c == '"' || c == '`':
		return through(1, s[:1]), true
	case strings.HasPrefix(s, "E'") || strings.HasPrefix(s, "e'"):
		return escapedAt(s), true
	case c == '?' || c == '$' && len(s) > 1 && isDigit(s[1]):
		return while(isDigit), true
	case c == '$':
		if n = while(isWord); n < len(s) && s[n] == '$' {
			return through(n+1, s[:n+1]), true
		}
		return n, true
	case isWord(c):
		return while(func(c byte) bool { return isWord(c) || c == '$' }), true
	}
	return 1, true
}

// escapedAt returns the length of a string of the form E'it\'s'.
func escapedAt(s string) int {
	for i := 2; i < len(s); i++ {
		if s[i] == '\\' || strings.HasPrefix(s[i:], "''") {
			i++
		} else if s[i] == '\'' {
			return i + 1
		}
	}
	return len(s)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
func isWord(c byte) bool {
	return isDigit(c) || c == '_' || c >= 0x80 || 'a' <= c|0x20 && c|0x20 <= 'z'
}
