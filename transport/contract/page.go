package contract

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of a page.
const (
	DefaultPageLimit = 50
	MaxPageLimit     = 200
)

// cursorVersion leads every cursor, so that a later form can be told from this one.
const cursorVersion = "1"

// maxCursorBytes bounds what is decoded, in bytes of the encoded form.
const maxCursorBytes = 512

var errInvalidCursor = errors.New("not a cursor of this list")

// EncodeCursor returns an opaque, URL-safe position in the named list. key identifies the last item of the page, and must be printable
// text. The list's name must not contain "|".
func EncodeCursor(list, key string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(cursorVersion + "|" + list + "|" + key))
}

// DecodeCursor returns the key that EncodeCursor has stored, or "" for an empty cursor, which is the start of the list. It returns an error
// for anything else, including a cursor of another list.
func DecodeCursor(list, cursor string) (key string, err error) {
	if cursor == "" {
		return "", nil
	}
	if len(cursor) > maxCursorBytes {
		return "", errInvalidCursor
	}
	raw, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil {
		return "", errInvalidCursor
	}
	key, ok := strings.CutPrefix(string(raw), cursorVersion+"|"+list+"|")
	if !ok || key == "" || !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl) {
		return "", errInvalidCursor
	}
	if EncodeCursor(list, key) != cursor { // base64 skips line breaks and stray bits; a position has one spelling
		return "", errInvalidCursor
	}
	return key, nil
}

// PageLimit returns the number of items for a page: DefaultPageLimit for 0, and otherwise the given number. It returns an error for a
// number outside 1 to MaxPageLimit.
func PageLimit(requested int) (int, error) {
	switch {
	case requested == 0:
		return DefaultPageLimit, nil
	case requested < 1 || requested > MaxPageLimit:
		return 0, fmt.Errorf("limit must be 1 to %d, not %d", MaxPageLimit, requested)
	default:
		return requested, nil
	}
}
