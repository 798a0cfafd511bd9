package accountfile

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding"

	"holon/transport/runtime/encoding/textfile"
)

// ReadText checks that the whole file is text, so that a wrong encoding is found before any row is imported. It then calls read with
// the text in UTF-8. named is the encoding that the user has stated, or nil.
//
// The file is read twice, and never held in memory. A pipe is first copied to a temporary file.
func ReadText(in io.Reader, named encoding.Encoding, read func(text io.Reader) error) error {
	file, start := asSeekable(in)
	if file == nil {
		temp, err := os.CreateTemp("", "holon-import-")
		if err == nil {
			defer func() { _ = temp.Close() }() // its content is no longer needed
			err = os.Remove(temp.Name())        // it has password hashes, so it must not outlive the process
		}
		if err == nil {
			_, err = io.Copy(temp, in)
		}
		if err != nil {
			return fmt.Errorf("cannot copy the input to a temporary file (%w): name a file, or set TMPDIR", err)
		}
		file = temp
	}
	text, err := openText(file, start, named)
	if err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, text); err != nil {
		return err
	}
	if text, err = openText(file, start, named); err != nil {
		return err
	}
	return read(text)
}

// asSeekable returns the input and its present offset, or nil if it cannot be read again.
func asSeekable(in io.Reader) (io.ReadSeeker, int64) {
	if file, ok := in.(io.ReadSeeker); ok {
		if offset, err := file.Seek(0, io.SeekCurrent); err == nil {
			return file, offset
		}
	}
	return nil, 0
}

// openText decompresses and decodes a file from the given offset.
func openText(file io.ReadSeeker, offset int64, named encoding.Encoding) (io.Reader, error) {
	if _, err := file.Seek(offset, io.SeekStart); err != nil {
		return nil, err
	}
	in, err := decompress(bufio.NewReader(file))
	if err != nil {
		return nil, err
	}
	return textfile.NewReader(in, named), nil
}

func decompress(in *bufio.Reader) (io.Reader, error) {
	switch magic, _ := in.Peek(3); string(magic) { // a later read repeats the error
	case "\x1f\x8b\x08":
		return gzip.NewReader(in)
	case "PK\x03":
		return nil, errors.New("the file is a ZIP archive or a workbook: unpack it, or save it as CSV")
	}
	return in, nil
}
