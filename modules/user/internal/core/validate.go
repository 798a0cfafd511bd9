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

// invalidFieldError returns an error with the code Invalid that names the rejected field. With the field's name, a caller can show its
// own message.
func invalidFieldError(field, format string, args ...any) error {
	problem := fmt.Sprintf(format, args...)
	return status.New(status.Invalid, "", "%s %s", field, problem).WithField(field, problem)
}

func validateName(name string, maxLength int) error {
	if !contract.IsText(name) {
		return invalidFieldError("name", "has characters that are not text")
	}
	if n := utf8.RuneCountInString(name); n < 1 || n > maxLength || strings.TrimSpace(name) == "" {
		return invalidFieldError("name", "must have 1 to %d characters", maxLength)
	}
	return nil
}

// ValidateEmail accepts an RFC 5322 address without a display name. It does not check that the mailbox exists.
func ValidateEmail(email string) error {
	a, err := mail.ParseAddress(email)
	if err != nil || a.Address != email || a.Name != "" || !contract.IsText(email) || len(email) > user.MaxEmail {
		return invalidFieldError("email", "must be an e-mail address of at most %d bytes", user.MaxEmail)
	}
	return nil
}

func validatePassword(password string) error {
	if !utf8.ValidString(password) {
		return invalidFieldError("password", "has characters that are not text")
	}
	if n := utf8.RuneCountInString(password); n < user.MinPassword || n > user.MaxPassword {
		return invalidFieldError("password", "must have %d to %d characters", user.MinPassword, user.MaxPassword)
	}
	return nil
}

// CaseFoldEmail returns the form in which addresses are compared. Two addresses give the same result exactly if they differ only in
// case.
func CaseFoldEmail(email string) string { return strings.Map(foldCase, email) }

// foldCase maps the upper and lower case forms of a letter to the same rune. unicode.ToLower is not suitable: it keeps σ and ς apart,
// and it maps two different letters to i.
func foldCase(letter rune) rune {
	smallest := letter
	for f := unicode.SimpleFold(letter); f != letter; f = unicode.SimpleFold(f) {
		smallest = min(smallest, f)
	}
	return smallest
}
