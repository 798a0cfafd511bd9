package contract

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The default and the maximum number of items in a page. See [PageLimit].
const (
	DefaultPageLimit = 50
	MaxPageLimit     = 200
)

// cursorVersion begins every cursor, so that a later format can be distinguished from this one.
const cursorVersion = "1"

// maxCursorBytes is the length of the longest encoded cursor that DecodeCursor accepts.
const maxCursorBytes = 512

var errInvalidCursor = errors.New("not a cursor of this list")

// EncodeCursor returns an opaque, URL-safe cursor, which a client sends back to get the next page of a list.
//
// list names the list, so that other lists reject the cursor. The name must not contain "|". key identifies the last item of the
// current page, and must be printable text.
func EncodeCursor(list, key string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(cursorVersion + "|" + list + "|" + key))
}

// DecodeCursor returns the key that was passed to [EncodeCursor]. For an empty cursor it returns "", which means the start of the
// list. It returns an error if the cursor is malformed or belongs to another list.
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
	if EncodeCursor(list, key) != cursor { // base64 ignores line breaks and stray bits; accept only one spelling
		return "", errInvalidCursor
	}
	return key, nil
}

// PageLimit validates the page size that a client has requested, and returns the size to use. 0 means [DefaultPageLimit]. Any other
// number must be between 1 and [MaxPageLimit].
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
