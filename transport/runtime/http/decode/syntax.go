package decode

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"unicode/utf8"

	"holon/transport/status"
)

// SyntaxError says where a body stops being JSON.
type SyntaxError struct{ message string }

func (e *SyntaxError) Error() string { return e.message }

// surrogate matches the escape of one half of a character in UTF-16.
var surrogate = regexp.MustCompile(`^\\u[dD][89a-fA-F][0-9a-fA-F]{2}`)

// explainSyntax returns the client's error for a body whose tokens cannot be read. It names a wrong encoding, which is hard to see.
func explainSyntax(body []byte, err error) error {
	hasUTF16Mark := bytes.HasPrefix(body, []byte("\xff\xfe")) || bytes.HasPrefix(body, []byte("\xfe\xff"))
	if hasUTF16Mark || (len(body) > 1 && (body[0] == 0) != (body[1] == 0)) {
		return status.New(status.Malformed, "not_utf8", "the body is UTF-16; JSON is sent in UTF-8")
	}
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok || errors.Is(err, io.ErrUnexpectedEOF) {
		return &SyntaxError{fmt.Sprintf("not JSON at byte %d: unexpected end of JSON input", len(body))}
	}
	rest := body[syntax.ByteOffset:]
	if character, size := utf8.DecodeRune(rest); character == utf8.RuneError && size == 1 {
		return status.New(status.Malformed, "not_utf8", "byte %d of the body is 0x%02x, which is not UTF-8 there", syntax.ByteOffset+1, rest[0]).
			With(status.DetailHint, "encode the text in UTF-8 before you send it; it may be Latin-1 or Windows-1252")
	}
	if half := surrogate.Find(rest); half != nil {
		return status.New(status.Malformed, "not_utf8", "%s in the body is half of a character", half)
	}
	return &SyntaxError{fmt.Sprintf("not JSON at byte %d: %v", syntax.ByteOffset+1, syntax.Err)}
}
