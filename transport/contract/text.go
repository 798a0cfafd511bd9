package contract

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsText reports whether s is safe to display: it is valid UTF-8, and has no invisible character that changes how other text is shown.
func IsText(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, isDisplayControl) }

// isDisplayControl reports whether r is an invisible character that can change how other text is displayed. These are the control
// characters, which a terminal interprets, the characters that change the direction of writing, and the byte order mark. Zero-width
// joiners are allowed, because some scripts need them inside words.
func isDisplayControl(r rune) bool {
	return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) || r == '\ufeff'
}
