package core

import (
	"fmt"
	"strings"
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

func validatePassword(password string) error {
	if !utf8.ValidString(password) {
		return invalidFieldError("password", "has characters that are not text")
	}
	if n := utf8.RuneCountInString(password); n < user.MinPassword || n > user.MaxPassword {
		return invalidFieldError("password", "must have %d to %d characters", user.MinPassword, user.MaxPassword)
	}
	return checkPasswordUncommon(password)
}
