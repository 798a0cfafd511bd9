package accountfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
)

// maxValueBytes limits each value in a JSON document. Beside its users, a Keycloak realm has long lists of clients and roles.
const maxValueBytes = 32 << 20

// documentStart matches the start of JSON that does not have one account on each line: an array, an indented object, or an object with
// a list of users.
var documentStart = regexp.MustCompile(`^\s*(\[\s*[{\]]|\{\s*[\r\n]|\{[^\r\n@]*"users"\s*:\s*\[\s*\{)`)

// documentReader finds the accounts in a sequence of JSON values, and keeps only one account in memory. Each value is an account, an
// array of accounts, or an object that has such an array as its member "users".
type documentReader struct {
	input   *io.LimitedReader
	decoder *json.Decoder
	handle  func(account []byte) error
}

func readDocument(in io.Reader, handle func(account []byte) error) (err error) {
	input := &io.LimitedReader{R: in, N: maxValueBytes}
	d := documentReader{input, json.NewDecoder(input), handle}
	for err == nil {
		var opening json.Token
		if opening, err = d.decoder.Token(); errors.Is(err, io.EOF) && input.N > 0 {
			return nil
		} else if err == nil {
			err = d.readValue(opening)
		}
	}
	// The error of encoding/json can quote a part of a hash.
	if _, isSyntax := errors.AsType[*json.SyntaxError](err); isSyntax || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("the JSON after byte %d is damaged, incomplete, or a value of over 32 MiB: export the file again", d.decoder.InputOffset())
	}
	return err
}

// readValue reads the rest of the array or object that has begun with the given token.
func (d documentReader) readValue(opening json.Token) (err error) {
	members, isAccount := map[string]json.RawMessage{}, opening == json.Delim('{')
	for err == nil && d.decoder.More() {
		var value json.RawMessage
		var key json.Token
		if opening != json.Delim('{') {
			if err = d.decoder.Decode(&value); err == nil {
				d.input.N, err = maxValueBytes, d.handle(value)
			}
		} else if key, err = d.decoder.Token(); key == "users" && members["email"] == nil {
			if key, err = d.decoder.Token(); key == json.Delim('[') {
				isAccount, err = false, d.readValue(key)
			} else if err == nil {
				err = errors.New(`the member "users" is not an array`)
			}
		} else if err == nil {
			err = d.decoder.Decode(&value)
			members[fmt.Sprint(key)] = value
		}
	}
	if err == nil {
		_, err = d.decoder.Token() // the closing bracket
	}
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	if !isAccount && members["email"] != nil {
		return errors.New(`an account has a member "users", which would mean a list of accounts: remove that member`)
	} else if err != nil || !isAccount {
		return err
	}
	account, _ := json.Marshal(members) // the values were decoded from JSON
	d.input.N = maxValueBytes
	return d.handle(account)
}
