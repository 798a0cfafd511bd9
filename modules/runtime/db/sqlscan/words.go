package sqlscan

import (
	"iter"
	"slices"
	"strings"
)

// Words is SQL without its spelling: the tokens, with each name as [Name] returns it. SQLite's brackets around a name are left out.
type Words []string

// Name returns the name that a token stands for. That is a quoted name without its quotes, and any other word in lower case. A string
// stays as it is.
func Name(token string) string {
	switch quote := token[:1]; quote {
	case `"`, "`":
		return strings.ReplaceAll(strings.TrimSuffix(token[1:], quote), quote+quote, quote)
	case "'", "$":
		return token
	}
	return Fold(token)
}

// Fold returns a name in lower case. Like both engines, it leaves the letters beyond ASCII as they are.
func Fold(name string) string { return strings.Map(lowerASCII, name) }

func lowerASCII(r rune) rune {
	if 'A' <= r && r <= 'Z' {
		return r + 'a' - 'A'
	}
	return r
}

// WordsOf returns the words of SQL. A string is one word.
func WordsOf(text string) (words Words) {
	for at, token := range Tokens(text) {
		if token != "[" && token != "]" || strings.HasPrefix(text[at:], "[]") {
			words = append(words, Name(token))
		}
	}
	return words
}

// NestedToken is a token that may stand inside a string.
type NestedToken struct {
	Text string
	// Start is the byte offset in the whole SQL. IsInQuotes is true between single quotes, where the text may be data.
	Start      int
	IsInQuotes bool
}

// NestedTokens is like [Tokens], but follows each string with the tokens inside it. On PostgreSQL a string may be the body of a function,
// dynamic SQL, or the name of a sequence.
func NestedTokens(text string) []NestedToken {
	return appendNested(nil, NestedToken{Text: text})
}

func appendNested(all []NestedToken, outer NestedToken) []NestedToken {
	for at, text := range Tokens(outer.Text) {
		token := NestedToken{Text: text, Start: outer.Start + at, IsInQuotes: outer.IsInQuotes}
		all = append(all, token)
		if inner, isString := token.contents(); isString {
			all = appendNested(all, inner)
		}
	}
	return all
}

// contents returns the text between the delimiters of a string.
func (t NestedToken) contents() (inner NestedToken, isString bool) {
	var opening, closing string
	switch {
	case t.Text[0] == '$':
		tagLength := strings.IndexByte(t.Text[1:], '$')
		if tagLength < 0 {
			return inner, false
		}
		opening = t.Text[:tagLength+2]
		closing = opening
	case strings.HasPrefix(strings.TrimLeft(t.Text, "eE"), "'"):
		opening = t.Text[:strings.IndexByte(t.Text, '\'')+1]
		closing = "'"
	default:
		return inner, false
	}
	text := strings.TrimSuffix(t.Text[len(opening):], closing)
	return NestedToken{Text: text, Start: t.Start + len(opening), IsInQuotes: t.IsInQuotes || closing == "'"}, true
}

// NestedWordsOf returns the words of SQL, with the words inside each string in place of that string.
func NestedWordsOf(text string) (words Words) {
	for _, token := range NestedTokens(strings.ToValidUTF8(text, "?")) {
		if _, isString := token.contents(); !isString {
			words = append(words, Name(token.Text))
		}
	}
	return words
}

// Cut removes a phrase from the start of w, and reports whether it was there. A phrase has words separated by spaces. Their case is ignored.
func (w Words) Cut(phrase string) (rest Words, found bool) {
	rest = w
	for word := range strings.FieldsSeq(phrase) {
		if len(rest) == 0 || !IsOneOf(rest[0], word) {
			return w, false
		}
		rest = rest[1:]
	}
	return rest, true
}

// Skip removes the phrases from the start of w, in their order, as far as they are there.
func (w Words) Skip(phrases ...string) Words {
	for _, phrase := range phrases {
		w, _ = w.Cut(phrase)
	}
	return w
}

// Begins reports whether w begins with one of the phrases.
func (w Words) Begins(phrases ...string) bool {
	return slices.ContainsFunc(phrases, func(phrase string) bool {
		_, found := w.Cut(phrase)
		return found
	})
}

// After yields the words that follow each occurrence of one of the phrases.
func (w Words) After(phrases ...string) iter.Seq[Words] {
	return func(yield func(Words) bool) {
		for i := range w {
			for _, phrase := range phrases {
				if rest, found := w[i:].Cut(phrase); found && !yield(rest) {
					return
				}
			}
		}
	}
}

// Has reports whether w contains one of the phrases.
func (w Words) Has(phrases ...string) bool {
	for range w.After(phrases...) {
		return true
	}
	return false
}

// Until returns the words before the first occurrence of a word, or all of them.
func (w Words) Until(word string) Words {
	if i := slices.Index(w, word); i >= 0 {
		return w[:i]
	}
	return w
}

// CutName reads a name from the start of w. schema is empty unless the name is qualified, and both are empty if w is.
func (w Words) CutName() (schema, name string, rest Words) {
	switch {
	case len(w) == 0:
		return "", "", nil
	case len(w) > 2 && w[1] == ".":
		return w[0], w[2], w[3:]
	}
	return "", w[0], w[1:]
}
