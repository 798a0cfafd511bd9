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

// SafeWriter escapes control and invisible characters, so that untrusted text cannot control a terminal. It writes them in the form
// \u009b, which keeps JSON valid and equivalent. Newlines and tabs pass unchanged.
type SafeWriter struct {
	To io.Writer
	// Colours allows ANSI colour sequences, by leaving the character ESC unescaped. Set it only if ESC has already been removed from
	// the untrusted parts of the text.
	Colours bool
	// Program is the program's name, which replaces "holon" in the commands that the output suggests. Leave it empty if the output is
	// user data, which must not be changed.
	Program string
	// partialRune holds an incomplete UTF-8 sequence until the next Write.
	partialRune []byte
}

// Write escapes b and writes it. On success it returns len(b), even if the escaped text is longer.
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

// Printable replaces each control or invisible character with a space, so that the text fits on one line.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if isInvisible(r) {
			return ' '
		}
		return r
	}, text)
}

// isInvisible reports whether r is a character that a terminal would interpret or not show. This covers control characters, line and
// paragraph separators, direction marks, and characters without a glyph. Joiners and the basic variation selectors count as visible,
// because scripts and emoji need them.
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
