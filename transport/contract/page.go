package contract

import (
	"encoding/base64"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"holon/transport/status"
)

// The default and the maximum number of items in a page. See [PageLimit].
const (
	DefaultPageLimit = 50
	MaxPageLimit     = 200
)

// PageRequest selects a page of a [List]. Embed it in a method's request, beside the fields that filter the list.
type PageRequest struct {
	// Limit is the maximum number of items in the page. 0 means [DefaultPageLimit].
	Limit int `json:"limit,omitempty" query:"limit" minimum:"1" maximum:"200" default:"50" doc:"The maximum number of items in the page."`
	// Cursor is the NextCursor of the previous page. It is empty for the first page.
	Cursor string `json:"cursor,omitempty" query:"cursor" maxLength:"4096" doc:"The next_cursor of the previous page."`
}

// Page is one page of a [List].
type Page[T any] struct {
	Items []T `json:"items"`
	// NextCursor selects the next page. It is empty on the last page.
	NextCursor string `json:"next_cursor" doc:"Send it as cursor to get the next page. Empty on the last page."`
}

// cursorVersion begins every cursor, so that a later format can be distinguished from this one.
const cursorVersion = "1"

// maxCursorBytes is the length of the longest encoded cursor that DecodeCursor accepts.
const maxCursorBytes = 512

// pageError is an Invalid error with a short text. Callers put that text into messages of their own, where the name of the status would
// be out of place.
type pageError struct {
	text   string
	status *status.Error
}

func (e *pageError) Error() string { return e.text }

func (e *pageError) Unwrap() error { return e.status }

var errInvalidCursor error = &pageError{
	text: "not a cursor of this list",
	status: status.New(status.Invalid, "invalid_cursor", "the cursor is not a cursor of this list").
		WithField("cursor", "is not a cursor of this list").With(status.DetailHint, "use next_cursor of the previous page, unchanged"),
}

// EncodeCursor returns an opaque, URL-safe cursor, which a client sends back to get the next page of a list. Most lists need only [List].
//
// list names the list, so that other lists reject the cursor. The name must not contain "|". key identifies the last item of the
// current page, and must be printable text.
func EncodeCursor(list, key string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(cursorPrefix(list) + key))
}

// DecodeCursor returns the key that was passed to [EncodeCursor]. For an empty cursor it returns "", which means the start of the
// list. If the cursor is malformed or belongs to another list, the error is Invalid "invalid_cursor", and a method can return it as it is.
func DecodeCursor(list, cursor string) (key string, err error) {
	if cursor == "" {
		return "", nil
	}
	key, ok := cursorKey(list, cursor, maxCursorBytes)
	if !ok || strings.ContainsFunc(key, unicode.IsControl) {
		return "", errInvalidCursor
	}
	return key, nil
}

func cursorPrefix(list string) string { return cursorVersion + "|" + list + "|" }

// cursorKey returns the key in a cursor. ok is false unless the cursor has at most maxBytes, and is exactly what EncodeCursor returns
// for this list and some text.
func cursorKey(list, cursor string, maxBytes int) (key string, ok bool) {
	if len(cursor) > maxBytes {
		return "", false
	}
	raw, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil {
		return "", false
	}
	key = strings.TrimPrefix(string(raw), cursorPrefix(list))
	// base64 ignores line breaks and stray bits. The comparison accepts only one spelling, and also checks the prefix.
	return key, key != "" && utf8.ValidString(key) && EncodeCursor(list, key) == cursor
}

// PageLimit validates the page size that a client has requested, and returns the size to use. 0 means [DefaultPageLimit]. For any other
// number outside 1 to [MaxPageLimit], the error is Invalid, and a method can return it as it is.
func PageLimit(requested int) (int, error) {
	switch {
	case requested == 0:
		return DefaultPageLimit, nil
	case requested < 1 || requested > MaxPageLimit:
		rule := fmt.Sprintf("must be 1 to %d, not %d", MaxPageLimit, requested)
		return 0, &pageError{text: "limit " + rule, status: status.New(status.Invalid, "", "limit %s", rule).WithField("limit", rule)}
	default:
		return requested, nil
	}
}
