package loader

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"holon/transport/runtime/encoding/textfile"
)

// fileSuffix ends the name of a variable that holds the path of a secret's file, as in HOLON_DATABASE_FILE. Platforms provide secrets
// as files, and Docker images use this convention.
const fileSuffix = "_FILE"

// Secret reads a secret that is not part of the configuration, such as HOLON_TOKEN, from an environment variable. Alternatively, the
// same name with the suffix _FILE may give the path of a file with the secret. The result is empty if neither variable is set. An
// error is an *[Error], and never contains the secret.
func (s Sources) Secret(variable string) (string, error) {
	text, _, e := s.lookupSecret(variable)
	if e != nil {
		e.Next = "holon config validate"
		return "", e
	}
	return trimNewlines(text), nil
}

// lookupSecret reads a secret from the variable NAME, or from the file whose path is in NAME_FILE. It is an error if both variables
// have a value. An empty variable beside the other is allowed, because templates often set both.
func (s Sources) lookupSecret(variable string) (string, Origin, *Error) {
	text, _ := s.lookupEnv(variable)
	path, named := s.lookupEnv(variable + fileSuffix)
	from := Origin{Layer: FromEnv, Name: variable + fileSuffix}
	switch {
	case !named, path == "" && text != "":
		return text, Origin{Layer: FromEnv, Name: variable}, nil
	case path == "":
		return "", from, &Error{Origin: from, Message: "the path is empty", Hint: "name a file, or unset the variable"}
	case text != "":
		return "", from, &Error{Origin: from, Message: variable + " is set too", Hint: "unset one of the two"}
	}
	path = trimNewlines(path)
	text, err := s.readSecretFile(path)
	if err != nil {
		return "", from, &Error{Origin: from, Message: err.Error()}
	}
	from.File = path
	return text, from, nil
}

// ReadSecretFile reads a secret from a file in the same way as [Load]. It removes a byte-order mark and trailing newlines, and
// converts \r\n to \n. It fails if the file is empty, is not text, or is larger than [MaxFile]. No error contains the file's content.
func ReadSecretFile(path string) (string, error) { return Sources{}.readSecretFile(path) }

func (s Sources) readSecretFile(path string) (string, error) {
	text, err := s.readFile(path)
	text = trimNewlines(strings.ReplaceAll(text, "\r\n", "\n"))
	notText, isNotText := errors.AsType[*textfile.EncodingError](err)
	switch {
	case isNotText:
		return "", fmt.Errorf("line %d of the file %q is not text: save it as UTF-8, or write the secret as hex or base64", notText.Line, path)
	case err != nil && !firstPathElementExists(path):
		return "", errors.New("there is no such file: this setting takes the path of a file, not the secret itself")
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("there is no file %q", path)
	case errors.Is(err, syscall.EISDIR):
		return "", fmt.Errorf("%q is a folder: name the file in it", path)
	case err != nil:
		return "", fmt.Errorf("cannot read %q: %w", path, err)
	case strings.TrimSpace(text) == "":
		return "", fmt.Errorf("the file %q is empty", path)
	}
	return text, nil
}

// firstPathElementExists reports whether the first element of path exists on disk. If not, the user may have given a secret in place of a
// path, and error messages must not show it.
func firstPathElementExists(path string) bool {
	if _, below, ok := strings.Cut(strings.TrimLeft(path, "/"), "/"); ok {
		path = strings.TrimSuffix(path, below)
	}
	_, err := os.Lstat(path)
	return err == nil
}

func trimNewlines(text string) string { return strings.TrimRight(text, "\r\n") }
