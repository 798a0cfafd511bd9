package likecheck

import (
	"strings"
	"unicode/utf8"

	"modernc.org/libc"
	sqlite3 "modernc.org/sqlite/lib"
)

// difference is a reason why the engines disagree about a LIKE. The remedy works on both.
type difference struct{ effect, remedy string }

var (
	caseDifference = difference{
		"it has matched only because SQLite ignores case, which PostgreSQL does not",
		"write lower(a) LIKE lower(b); on SQLite, that ignores the case of ASCII letters only, as LIKE does",
	}
	backslashDifference = difference{
		"a backslash in the pattern is an ordinary character on SQLite, but escapes the next character on PostgreSQL",
		`add ESCAPE '\' to the LIKE, and write \\ in the pattern for a backslash`,
	}
	numberDifference = difference{
		"it compares a number, which PostgreSQL refuses",
		"write CAST(a AS text) LIKE b",
	}
)

// noEscape is the escape character of a LIKE without ESCAPE on SQLite. No text contains it.
const noEscape rune = 0

// comparison is one use of LIKE. pattern and text are C strings.
type comparison struct {
	tls           *libc.TLS
	pattern, text uintptr
	escape        rune
	isNumber      bool
}

// matchesOnSQLite returns the result of SQLite's own like().
func (c comparison) matchesOnSQLite() bool {
	if c.escape != '%' && c.escape != '_' {
		return sqlite3.Xsqlite3_strlike(c.tls, c.pattern, c.text, uint32(c.escape)) == 0
	}
	// sqlite3_strlike would take this escape character for a wildcard, so the pattern gets another.
	const other = string(utf8.MaxRune)
	escape := string(c.escape)
	pattern := strings.NewReplacer(escape+escape, other+escape, escape+other, other+other, escape, other, other, other+other).Replace(libc.GoString(c.pattern))
	return withCString(c.tls, pattern, func(pattern uintptr) int32 { return sqlite3.Xsqlite3_strlike(c.tls, pattern, c.text, utf8.MaxRune) }) == 0
}

// findDifference returns why PostgreSQL would not have SQLite's result, which is matches.
func (c comparison) findDifference(matches bool) (d difference, found bool) {
	hasBackslash := c.escape == noEscape && libc.Xstrchr(c.tls, c.pattern, '\\') != 0
	switch {
	case c.isNumber:
		return numberDifference, true
	case hasBackslash && c.matchesWithCase('\\') == matches:
		return difference{}, false
	case matches && !c.matchesWithCase(c.escape):
		return caseDifference, true
	default:
		return backslashDifference, hasBackslash
	}
}

// matchesWithCase returns the result of PostgreSQL's LIKE with the given escape character. It uses SQLite's GLOB, which respects case.
func (c comparison) matchesWithCase(escape rune) bool {
	var glob strings.Builder
	isEscaped := false
	for _, r := range libc.GoString(c.pattern) {
		switch {
		case !isEscaped && r == escape:
			isEscaped = true
			continue
		case !isEscaped && r == '%':
			glob.WriteByte('*')
		case !isEscaped && r == '_':
			glob.WriteByte('?')
		case strings.ContainsRune("*?[", r):
			glob.WriteString("[" + string(r) + "]")
		default:
			glob.WriteRune(r)
		}
		isEscaped = false
	}
	return !isEscaped && withCString(c.tls, glob.String(), func(glob uintptr) int32 { return sqlite3.Xsqlite3_strglob(c.tls, glob, c.text) }) == 0
}

// withCString calls use with a C string that is valid until use returns.
func withCString(tls *libc.TLS, text string, use func(uintptr) int32) int32 {
	size := len(text) + 1
	memory := tls.Alloc(size)
	defer tls.Free(size)
	copy(libc.GoBytes(memory, size), text+"\x00")
	return use(memory)
}
