package wire

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"holon/transport/status"
)

// appendField appends one field of text.
func appendField(b []byte, tag byte, value string) []byte {
	b = append(b, tag)
	b = binary.AppendUvarint(b, uint64(len(value)))
	return append(b, value...)
}

// appendNumber appends one field that is a varint.
func appendNumber(b []byte, tag byte, value uint64) []byte {
	b = append(b, tag, byte(varintLen(value)))
	return binary.AppendUvarint(b, value)
}

// appendText appends a text after its length, as values have them inside.
func appendText(b []byte, text string) []byte {
	b = binary.AppendUvarint(b, uint64(len(text)))
	return append(b, text...)
}

func varintLen(v uint64) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}

// cutField takes the first field off b.
func cutField(b []byte) (tag byte, value, remaining []byte, err error) {
	value, remaining, err = cutText(b[1:])
	return b[0], value, remaining, err
}

// cutText takes a length and as many bytes off b.
func cutText(b []byte) (text, remaining []byte, err error) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, malformedf("a length that exceeds the remaining data")
	}
	return b[n : n+int(size)], b[n+int(size):], nil
}

// parseNumber reads a value that is a varint and nothing else.
func parseNumber(value []byte) (uint64, error) {
	v, n := binary.Uvarint(value)
	if n <= 0 || n != len(value) {
		return 0, malformedf("an invalid number")
	}
	return v, nil
}

// The tags of an error.
const (
	errorCode     = 1
	errorReason   = 2
	errorMessage  = 3
	errorDetail   = 4
	errorNotBegun = 5
)

// maxErrorText is the most bytes of a failure's texts. A longer one loses its details and the end of its message: it is
// for people, and one that nobody can send would leave the caller without an answer.
const maxErrorText = 32 << 10

// appendError appends an error's fields.
func appendError(b []byte, e *status.Error, notBegun bool) []byte {
	if errorTextSize(e) > maxErrorText {
		e = &status.Error{Code: e.Code, Reason: truncateText(e.Reason, 1<<10), Message: truncateText(e.Message, 8<<10)}
	}
	b = appendNumber(b, errorCode, uint64(e.Code))
	if e.Reason != "" {
		b = appendField(b, errorReason, e.Reason)
	}
	b = appendField(b, errorMessage, e.Message)
	for _, name := range slices.Sorted(maps.Keys(e.Details)) {
		b = appendField(b, errorDetail, string(appendText(nil, name))+e.Details[name])
	}
	if notBegun {
		b = append(b, errorNotBegun, 0)
	}
	return b
}

func errorTextSize(e *status.Error) int {
	size := len(e.Reason) + len(e.Message)
	for name, text := range e.Details {
		size += len(name) + len(text) + 16
	}
	return size
}

// truncateText shortens a text without leaving half a character.
func truncateText(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit], "")
}

// parseError reads an error. A code outside the set becomes Internal.
func parseError(b []byte) (e *status.Error, notBegun bool, err error) {
	e = new(status.Error)
	for len(b) > 0 {
		var tag byte
		var value []byte
		if tag, value, b, err = cutField(b); err != nil {
			return nil, false, err
		}
		switch tag {
		case errorCode:
			code, err := parseNumber(value)
			if err != nil {
				return nil, false, err
			}
			if code <= 255 {
				e.Code = status.Code(code)
			}
		case errorReason:
			e.Reason = string(value)
		case errorMessage:
			e.Message = string(value)
		case errorDetail:
			name, text, err := cutText(value)
			if err != nil {
				return nil, false, err
			}
			if e.Details == nil {
				e.Details = make(map[string]string)
			}
			e.Details[string(name)] = string(text)
		case errorNotBegun:
			notBegun = true
		}
	}
	if !e.Code.Known() {
		e.Code = status.Internal
	}
	return e, notBegun, nil
}
