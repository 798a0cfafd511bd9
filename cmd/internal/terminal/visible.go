package terminal

import (
	"fmt"
	"io"
	"slices"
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
	// part is the beginning of a character whose rest comes with the next Write.
	part []byte
}

// Write reports what it was given as written, however much longer that has become.
func (v *SafeWriter) Write(b []byte) (int, error) {
	text := slices.Concat(v.part, b)
	v.part = nil
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		switch {
		case r == utf8.RuneError && n == 1 && !utf8.FullRune(text):
			v.part = append(v.part, text...)
			n = len(text)
		case r == utf8.RuneError && n == 1:
			out = append(out, "\ufffd"...)
		case r == '\n' || r == '\t' || r == 0x1b && v.Colours || !hidden(r):
			out = append(out, text[:n]...)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				out = fmt.Appendf(out, `\u%04x`, unit)
			}
		}
		text = text[n:]
	}
	if v.Program != "" {
		out = []byte(ReplaceProgramName(string(out), v.Program))
	}
	if _, err := v.To.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}

// hidden reports whether a reader would not see a character as it is: controls, separators of lines and paragraphs, marks of direction,
// and characters without a shape. Joiners and the basic variation selectors are text, because scripts and emoji need them.
func hidden(r rune) bool {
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
