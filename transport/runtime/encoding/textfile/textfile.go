// Package textfile turns the bytes of a file that someone has saved into UTF-8.
//
// It accepts UTF-8 with or without a byte order mark, and UTF-16 with one. It guesses no code page, because a wrong guess gives valid
// but different text.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// EncodingError means that a file is not text in an accepted encoding. It never quotes the file, which may hold a secret.
type EncodingError struct {
	// Line is the first line that cannot be read, counted from 1.
	Line int
}

func (e *EncodingError) Error() string {
	return fmt.Sprintf("line %d is not UTF-8 text: save the file as UTF-8", e.Line)
}

// NewReader returns the text of a file in UTF-8, without a byte order mark. Reading fails with an *[EncodingError] at the first byte
// that is not text. named is the encoding that the user has stated, or nil. A byte order mark overrides it.
func NewReader(file io.Reader, named encoding.Encoding) io.Reader {
	in := bufio.NewReader(file)
	start, _ := in.Peek(1)                        // a later read repeats the error
	isUTF16 := len(start) > 0 && start[0] >= 0xfe // both of its marks begin with a byte that UTF-8 never has
	var decoder transform.Transformer = transform.Nop
	if named != nil {
		decoder = named.NewDecoder()
	}
	check := &validator{isConverted: isUTF16 || named != nil}
	return transform.NewReader(in, transform.Chain(unicode.BOMOverride(decoder), check))
}

// Decode is like [NewReader], for a file in memory that has no stated encoding.
func Decode(file []byte) ([]byte, error) { return io.ReadAll(NewReader(bytes.NewReader(file), nil)) }

// Read reads and decodes the file at path.
func Read(path string) ([]byte, error) {
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := Decode(file)
	if err != nil {
		return nil, &os.PathError{Op: "read", Path: path, Err: err}
	}
	return text, nil
}

// validator copies UTF-8, and fails at anything else. It also refuses NUL, which is how UTF-16 without a mark and UTF-32 appear.
type validator struct {
	transform.NopResetter
	// isConverted is true if the text comes from a decoder, which has put U+FFFD in place of each invalid byte.
	isConverted bool
	lineBreaks  int
	previous    rune
}

func (v *validator) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	n, _, err := encoding.UTF8Validator.Transform(dst, src, atEOF)
	for i, r := range string(dst[:n]) {
		switch {
		case r == 0, r == utf8.RuneError && v.isConverted:
			return i, i, &EncodingError{Line: v.lineBreaks + 1}
		case r == '\r', r == '\n' && v.previous != '\r':
			v.lineBreaks++
		}
		v.previous = r
	}
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		err = &EncodingError{Line: v.lineBreaks + 1}
	}
	return n, n, err
}
