package configs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"
)

// Platforms hand secrets over as files, and Docker's images have made it usual to name the file in the secret's variable with _FILE
// at its end.

const fileSuffix = "_FILE"

// nameFiles gives each secret the variable for its file, unless that is the variable of another setting.
func (st *settings) nameFiles() {
	taken := map[string]bool{}
	for _, l := range st.leaves {
		taken[l.env] = true
	}
	for _, l := range st.leaves {
		if l.secret && l.env != "" && !taken[l.env+fileSuffix] {
			l.fileEnv = l.env + fileSuffix
		}
	}
}

// otherWord reports whether a variable is too far from the nearest known one, if that is for the file of a secret. Two slips make another
// word of its short ending: HOLON_DATABASE_ROLE is no mistyped HOLON_DATABASE_FILE.
func otherWord(name, nearest string, known []string) bool {
	secret, forFile := strings.CutSuffix(nearest, fileSuffix)
	return forFile && slices.Contains(known, secret) && strings.HasPrefix(name, secret+"_") && distance([]rune(name), []rune(nearest)) > 1
}

// Secret returns a secret that is no setting: the value of the variable, or what is in the file that the variable with _FILE at its
// end names. It is empty where neither is set. The error is an *Error, and repeats no secret.
func (s Sources) Secret(variable string) (string, error) {
	text, _, e := s.secret(variable)
	if e != nil {
		e.Next = "holon config validate"
		return "", e
	}
	return trimLineEnd(text), nil
}

// secret reads a variable or its file. An empty variable gives way to the other one, as templates set both.
func (s Sources) secret(variable string) (string, Origin, *Error) {
	text, _ := s.lookup(variable)
	path, named := s.lookup(variable + fileSuffix)
	from := Origin{Layer: FromEnv, Name: variable + fileSuffix}
	switch {
	case !named, path == "" && text != "":
		return text, Origin{Layer: FromEnv, Name: variable}, nil
	case path == "":
		return "", from, &Error{Origin: from, Message: "the path is empty", Hint: "name a file, or unset the variable"}
	case text != "":
		return "", from, &Error{Origin: from, Message: variable + " is set too", Hint: "unset one of the two"}
	}
	path = trimLineEnd(path)
	text, err := s.readSecret(path)
	if err != nil {
		return "", from, &Error{Origin: from, Message: err.Error()}
	}
	from.File = path
	return text, from, nil
}

// ReadSecretFile returns the text of a file as Load reads it for a secret: without a byte-order mark and the line ends at its end, and
// with \n between its lines. A file that is empty, is not text or is larger than MaxFile is an error. No error repeats the content.
func ReadSecretFile(path string) (string, error) { return Sources{}.readSecret(path) }

func (s Sources) readSecret(path string) (string, error) {
	text, err := s.read(path)
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		err = pe.Err
	}
	text = trimLineEnd(strings.ReplaceAll(strings.TrimPrefix(fromUTF16(text), "\uFEFF"), "\r\n", "\n"))
	switch {
	case err != nil && !looksLikePath(path):
		return "", errors.New("there is no such file: this setting takes the path of a file, not the secret itself")
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("there is no file %q", path)
	case errors.Is(err, syscall.EISDIR):
		return "", fmt.Errorf("%q is a folder: name the file in it", path)
	case err != nil:
		return "", fmt.Errorf("cannot read %q: %w", path, err)
	case strings.TrimSpace(text) == "":
		return "", fmt.Errorf("the file %q is empty", path)
	case !utf8.ValidString(text) || strings.ContainsRune(text, 0):
		return "", fmt.Errorf("the file %q is not text: write the secret as hex or base64", path)
	}
	return text, nil
}

// looksLikePath reports whether a path begins with something that exists. What does not may be the secret, put in the wrong variable.
func looksLikePath(path string) bool {
	if _, below, ok := strings.Cut(strings.TrimLeft(path, "/"), "/"); ok {
		path = strings.TrimSuffix(path, below)
	}
	_, err := os.Lstat(path)
	return err == nil
}

func trimLineEnd(text string) string { return strings.TrimRight(text, "\r\n") }

// applySecret sets a secret from its variable or from its file.
func (st *settings) applySecret(l *leaf, s Sources) *Error {
	text, from, e := s.secret(l.env)
	switch trimmed := trimLineEnd(text); {
	case e != nil:
		e.Key = l.key
		return e
	case from.File != "" && l.isList():
		text = commaList(text)
	case trimmed == text:
	case l.flag != "" || l.value.Kind() != reflect.String && assign(reflect.New(l.value.Type()).Elem(), text) != nil:
		text = trimmed
	case !l.isList() && !strings.Contains(trimmed, "\n"): // a module may have encrypted data with all of it
		st.warnings = append(st.warnings, l.env+" ends with a line end, which counts as part of "+l.key+
			": remove it unless that is meant, or use "+l.fileEnv)
	}
	return l.take(text, from)
}

// commaList turns a list with an item on each line into one with commas.
func commaList(text string) string {
	var items []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSuffix(strings.TrimSpace(line), ","); line != "" {
			items = append(items, line)
		}
	}
	return strings.Join(items, ",")
}
