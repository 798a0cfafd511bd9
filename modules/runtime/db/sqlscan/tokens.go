// Package sqlscan splits SQL into tokens (tokens.go), words (words.go) and statements (statements.go), and translates a statement's
// parameters between SQLite and PostgreSQL (parameters.go).
//
// It recognizes the strings, quoted names and comments of both engines, so their contents are never mistaken for a keyword or a parameter.
package sqlscan

import (
	"cmp"
	"iter"
	"slices"
	"strings"
)

// IsOneOf reports whether token equals one of the keywords or symbols, ignoring case.
func IsOneOf(token string, keywords ...string) bool {
	return slices.ContainsFunc(keywords, func(keyword string) bool { return len(keyword) == len(token) && strings.EqualFold(keyword, token) })
}

// IsSessionLock reports whether token names a function of PostgreSQL that takes a lock which outlasts the transaction.
func IsSessionLock(token string) bool {
	return IsOneOf(token, "pg_advisory_lock", "pg_advisory_lock_shared", "pg_try_advisory_lock", "pg_try_advisory_lock_shared")
}

// IsTransactionLock reports whether token, after the token previous, requests an advisory lock or a row lock until the transaction ends.
func IsTransactionLock(previous, token string) bool {
	if IsOneOf(previous, "FOR", "KEY") && IsOneOf(token, "UPDATE", "SHARE") {
		return true
	}
	return IsOneOf(token, "pg_advisory_xact_lock", "pg_advisory_xact_lock_shared", "pg_try_advisory_xact_lock", "pg_try_advisory_xact_lock_shared")
}

// FirstToken returns the first token of text, or "".
func FirstToken(text string) string {
	for _, token := range Tokens(text) {
		return token
	}
	return ""
}

// LastArgumentIsTrue reports whether text begins with a list of arguments in parentheses, of which the last is the literal true.
func LastArgumentIsTrue(text string) bool {
	var depth int
	var earlier, previous string
	for _, token := range Tokens(text) {
		switch token {
		case "(":
			depth++
		case ")":
			depth--
		}
		if depth <= 0 {
			return earlier == "," && IsOneOf(previous, "true")
		}
		earlier = previous
		previous = token
	}
	return false
}

// Tokens yields the words, parameters, quoted texts and symbols of SQL, with their byte offsets. It omits spaces and comments.
func Tokens(text string) iter.Seq2[int, string] { return tokens(text, nextToken) }

// SQLiteTokens is like [Tokens], but splits the text where SQLite does. So nothing that SQLite runs can pass for a string or a comment.
func SQLiteTokens(text string) iter.Seq2[int, string] { return tokens(text, nextSQLiteToken) }

func tokens(text string, next func(string) (length int, significant bool)) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		for at := 0; at < len(text); {
			n, significant := next(text[at:])
			if significant && !yield(at, text[at:at+n]) {
				return
			}
			at += n
		}
	}
}

// nextToken returns the length of the first token of s. significant is false for a space or a comment. An unterminated string or
// comment extends to the end of s.
func nextToken(s string) (length int, significant bool) {
	through := func(from int, end string) int { return lengthThrough(s, from, end) }
	while := func(is func(byte) bool) int { return lengthWhile(s, is) }
	switch c := s[0]; {
	case c <= ' ':
		return 1, false
	case strings.HasPrefix(s, "--"):
		return through(2, "\n"), false
	case strings.HasPrefix(s, "/*"):
		return cmp.Or(nestedCommentLength(s), through(2, "*/")), false
	case c == '\'' || c == '"' || c == '`':
		for length < len(s) && s[length] == c { // a doubled quote does not end the text
			length = through(length+1, s[:1])
		}
		return length, true
	case strings.HasPrefix(s, "::"):
		return 2, true
	case strings.HasPrefix(s, "E'") || strings.HasPrefix(s, "e'"):
		return escapeStringLength(s), true
	case c == '?' || isNumberedParameter(s):
		return while(isDigit), true
	case c == '$':
		if length = while(isWordByte); length < len(s) && s[length] == '$' {
			return through(length+1, s[:length+1]), true
		}
		return length, true
	case isWordByte(c):
		return while(isNameByte), true
	}
	return 1, true
}

// nextSQLiteToken is like nextToken. SQLite has names in brackets, and takes a byte order mark for a space. Its comments do not nest, and it
// has only one kind of string.
func nextSQLiteToken(s string) (length int, significant bool) {
	const byteOrderMark = "\uFEFF"
	switch {
	case strings.HasPrefix(s, byteOrderMark):
		return len(byteOrderMark), false
	case strings.HasPrefix(s, "/*"):
		return lengthThrough(s, 2, "*/"), false
	case s[0] == '[':
		return lengthThrough(s, 1, "]"), true
	case s[0]|0x20 == 'e' && strings.HasPrefix(s[1:], "'"):
		return 1, true
	case s[0] == '$':
		return lengthWhile(s, isNameByte), true
	}
	return nextToken(s)
}

// lengthWhile returns the length of the first byte of s, and of those after it that pass a test.
func lengthWhile(s string, is func(byte) bool) int {
	length := 1
	for length < len(s) && is(s[length]) {
		length++
	}
	return length
}

// lengthThrough returns the length of s up to the end of the first occurrence of end after the offset from, or else all of it.
func lengthThrough(s string, from int, end string) int {
	if at := strings.Index(s[from:], end); at >= 0 {
		return from + at + len(end)
	}
	return len(s)
}

// nestedCommentLength returns the length of a comment in which others may nest, as on PostgreSQL. It is 0 if they do not all end, which is
// legal on SQLite.
func nestedCommentLength(s string) int {
	depth := 0
	for i := 0; i+1 < len(s); i++ {
		switch s[i : i+2] {
		case "/*":
			depth++
			i++
		case "*/":
			depth--
			i++
		}
		if depth == 0 {
			return i + 1
		}
	}
	return 0
}

// escapeStringLength returns the length of a string of the form E'it\'s'.
func escapeStringLength(s string) int {
	for i := 2; i < len(s); i++ {
		if s[i] == '\\' || strings.HasPrefix(s[i:], "''") {
			i++
		} else if s[i] == '\'' {
			return i + 1
		}
	}
	return len(s)
}

func isDigit(c byte) bool    { return '0' <= c && c <= '9' }
func isNameByte(c byte) bool { return isWordByte(c) || c == '$' }
func isWordByte(c byte) bool {
	return isDigit(c) || c == '_' || c >= 0x80 || 'a' <= c|0x20 && c|0x20 <= 'z'
}
