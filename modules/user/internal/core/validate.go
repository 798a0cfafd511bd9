package core

import (
	"fmt"
	"net/mail"
	"strings"
	"unicode"
	"unicode/utf8"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// invalidField names the field at fault, so that a program can word the error in its own way.
func invalidField(field, format string, args ...any) error {
	fault := fmt.Sprintf(format, args...)
	return status.New(status.Invalid, "", "%s %s", field, fault).WithField(field, fault)
}

func validateName(name string, maxLength int) error {
	if !contract.IsText(name) {
		return invalidField("name", "has characters that are not text")
	}
	if n := utf8.RuneCountInString(name); n < 1 || n > maxLength || strings.TrimSpace(name) == "" {
		return invalidField("name", "must have 1 to %d characters", maxLength)
	}
	return nil
}

// ValidateEmail takes a bare address of RFC 5322; whether mail arrives there is not for this module to know.
func ValidateEmail(email string) error {
	a, err := mail.ParseAddress(email)
	if err != nil || a.Address != email || a.Name != "" || !contract.IsText(email) || len(email) > user.MaxEmail {
		return invalidField("email", "must be an e-mail address of at most %d bytes", user.MaxEmail)
	}
	return nil
}

func validatePassword(password string) error {
	if !utf8.ValidString(password) {
		return invalidField("password", "has characters that are not text")
	}
	if n := utf8.RuneCountInString(password); n < user.MinPassword || n > user.MaxPassword {
		return invalidField("password", "must have %d to %d characters", user.MinPassword, user.MaxPassword)
	}
	return nil
}

// EmailKey is the form in which addresses are compared: the same for two that differ only in case, and for no others.
func EmailKey(email string) string { return strings.Map(foldCase, email) }

// foldCase returns one and the same rune for all forms of a letter. Lower case would not do: σ and ς both are, and i is
// that of two letters.
func foldCase(letter rune) rune {
	smallest := letter
	for f := unicode.SimpleFold(letter); f != letter; f = unicode.SimpleFold(f) {
		smallest = min(smallest, f)
	}
	return smallest
}
