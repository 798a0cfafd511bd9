package auth

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"holon/transport/formats"
)

// revocationFile keeps revocations between starts, in their order, as one JSON object a line.
type revocationFile string

// read returns nothing for a file that does not exist. For a damaged one it returns an error and the lines before the damage.
func (f revocationFile) read() (list []revocation, err error) {
	raw, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for d := json.NewDecoder(bytes.NewReader(raw)); err == nil; {
		var v revocation
		if err = d.Decode(&v); err == nil {
			list = append(list, v)
		}
	}
	if errors.Is(err, io.EOF) {
		return list, nil
	}
	return list, fmt.Errorf("%s: %w", f, err)
}

func (f revocationFile) replace(list []revocation) error {
	raw, err := lines(list)
	if err != nil {
		return err
	}
	return formats.Replace(string(f), raw)
}

// append fails if the file is gone: a list with a gap must not pass for the whole.
func (f revocationFile) append(list []revocation) error {
	raw, err := lines(list)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(string(f), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(raw)
	return errors.Join(err, file.Sync(), file.Close())
}

func lines(list []revocation) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	for _, v := range list {
		if err := e.Encode(v); err != nil {
			return nil, err
		}
	}
	return b.Bytes(), nil
}
