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
func (d documentReader) readValue(opening json.Token) error {
	if opening == json.Delim('{') {
		return d.readObject()
	}
	return d.readArray()
}

// readArray reads the rest of a list of accounts.
func (d documentReader) readArray() error {
	for d.decoder.More() {
		var account json.RawMessage
		if err := d.decoder.Decode(&account); err != nil {
			return eofAsUnexpected(err)
		}
		if err := d.handleAccount(account); err != nil {
			return eofAsUnexpected(err)
		}
	}
	_, err := d.decoder.Token() // the closing bracket
	return eofAsUnexpected(err)
}

// readObject reads the rest of an object, which is an account unless it has a list of accounts in its member "users".
func (d documentReader) readObject() error {
	members := map[string]json.RawMessage{}
	hasUsers, err := d.readMembers(members)
	switch {
	case errors.Is(err, io.EOF):
		return io.ErrUnexpectedEOF
	case hasUsers && members["email"] != nil:
		return errors.New(`an account has a member "users", which would mean a list of accounts: remove that member`)
	case err != nil || hasUsers:
		return err
	}
	account, _ := json.Marshal(members) // the values were decoded from JSON
	return d.handleAccount(account)
}

// readMembers reads up to the end of an object. It handles the accounts in a member "users" that precedes any "email", and adds all other
// members to the map.
func (d documentReader) readMembers(members map[string]json.RawMessage) (hasUsers bool, err error) {
	for d.decoder.More() {
		key, err := d.decoder.Token()
		if err != nil {
			return hasUsers, err
		}
		if key == "users" && members["email"] == nil {
			hasUsers = true
			err = d.readUsers()
		} else {
			var value json.RawMessage
			err = d.decoder.Decode(&value)
			members[fmt.Sprint(key)] = value
		}
		if err != nil {
			return hasUsers, err
		}
	}
	_, err = d.decoder.Token() // the closing bracket
	return hasUsers, err
}

// readUsers reads the value of the member "users".
func (d documentReader) readUsers() error {
	opening, err := d.decoder.Token()
	if err != nil {
		return err
	}
	if opening != json.Delim('[') {
		return errors.New(`the member "users" is not an array`)
	}
	return d.readArray()
}

// handleAccount passes an account on, and renews the limit of the input for the next one.
func (d documentReader) handleAccount(account json.RawMessage) error {
	d.input.N = maxValueBytes
	return d.handle(account)
}

func eofAsUnexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
