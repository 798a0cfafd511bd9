package contract

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsText reports whether s is text that looks the same wherever it is shown: valid UTF-8, without characters that are Unseen.
func IsText(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, IsDisplayControl) }

// IsDisplayControl reports whether a character shows nothing itself and changes how others are shown: a control character, which a terminal obeys,
// or one that turns the direction of writing. Joiners, which some scripts need inside of words, are text.
func IsDisplayControl(r rune) bool {
	return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) || r == '\ufeff'
}
