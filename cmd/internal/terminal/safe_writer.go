package terminal

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// SafeWriter is a writer for text that has words of others in it: characters that a terminal would obey, or that it does not show, are
// written as \u009b, which JSON reads as the character again. What holon itself needs goes through: ends of lines and tabs.
type SafeWriter struct {
	To io.Writer
	// Colours lets ESC through, for a writer whose text has been made safe from it.
	Colours bool
	// Program is the name for Rename. It is empty for a writer that gets what users have written.
	Program string
	// partialRune is the beginning of a character whose rest comes with the next Write.
	partialRune []byte
}

// Write reports what it was given as written, however much longer that has become.
func (w *SafeWriter) Write(b []byte) (int, error) {
	text := slices.Concat(w.partialRune, b)
	w.partialRune = nil
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		switch {
		case r == utf8.RuneError && n == 1 && !utf8.FullRune(text):
			w.partialRune = append(w.partialRune, text...)
			n = len(text)
		case r == utf8.RuneError && n == 1:
			out = append(out, "\ufffd"...)
		case r == '\n' || r == '\t' || r == 0x1b && w.Colours || !isInvisible(r):
			out = append(out, text[:n]...)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				out = fmt.Appendf(out, `\u%04x`, unit)
			}
		}
		text = text[n:]
	}
	if w.Program != "" {
		out = []byte(ReplaceProgramName(string(out), w.Program))
	}
	if _, err := w.To.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Printable is text on one line without control characters or invisible ones.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if isInvisible(r) {
			return ' '
		}
		return r
	}, text)
}

// isInvisible reports whether a reader would not see a character as it is: controls, separators of lines and paragraphs, marks of direction,
// and characters without a shape. Joiners and the basic variation selectors are text, because scripts and emoji need them.
func isInvisible(r rune) bool {
	switch {
	case r < utf8.RuneSelf:
		return unicode.IsControl(r)
	case unicode.In(r, unicode.Join_Control, unicode.Prepended_Concatenation_Mark):
		return false
	default:
		return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp, unicode.Other_Default_Ignorable_Code_Point) ||
			r > 0xffff && unicode.Is(unicode.Variation_Selector, r)
	}
}
