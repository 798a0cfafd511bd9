// Package unfit recognizes the errors with which a database refuses a value, such as a text that is too long for its column. It does not
// check values itself: PostgreSQL does, and on SQLite package portable.
package unfit

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/transport/status"
)

// Reason is the reason in the errors of this package.
const Reason = "value_does_not_fit"

// AsInvalid returns an Invalid error if a method has failed because its database cannot take one of a statement's values. Otherwise it
// returns nil. Such a value nearly always comes from the request.
//
// The error is converted only as it leaves the method, so that the method itself gets the driver's own error.
func AsInvalid(err error) *status.Error {
	switch problem := describe(err); problem {
	case "":
		return nil
	case NotText: // the engine for PostgreSQL converts this error itself, and gives it no reason
		return status.New(status.Invalid, "", "%s", problem)
	default:
		return status.New(status.Invalid, Reason, "%s", problem)
	}
}

var (
	// integerRangePattern matches the errors of pgx and of database/sql for an integer argument that is out of range. They have no type.
	integerRangePattern = regexp.MustCompile(`failed to encode args\[\d+\]: .* is (greater than maximum|less than minimum) value for|` +
		`converting argument .* uint64 values with high bit set`)
	// parameterPattern matches the context of a PostgreSQL error that has occurred in reading a parameter, in any language of the server.
	parameterPattern = regexp.MustCompile(`^[^"\n]*\$\d+`)
)

// Problem says what is wrong with a value, without quoting it.
type Problem string

func (p Problem) Error() string { return string(p) }

// The problems that a portable module has on SQLite too. Only SQLite has YearOutOfRange.
const (
	OutOfRange     Problem = "a number is out of range for the database"
	WrongForm      Problem = "a value does not have the form that the database needs, such as that of a UUID, a number or a time"
	TooLong        Problem = "a text is too long for the database"
	NotText        Problem = "text must be valid UTF-8 without NUL characters"
	OpenEscape     Problem = "a search pattern ends with an escape character"
	YearOutOfRange Problem = "a time is outside the years 0 to 9999"
)

// Refusal returns the error with which holon refuses a value on SQLite. It is recognized by its text, because nothing else passes through
// SQLite's functions.
func Refusal(problem error, target, typ string) error {
	return fmt.Errorf("%s takes the type %s: %s: %w", target, typ, Reason, problem)
}

// describe says what is wrong with the value, without quoting it. It returns "" for all other errors, such as an overflow in
// arithmetic or a failed cast of stored data.
func describe(err error) Problem {
	if e, isServerError := errors.AsType[*pgconn.PgError](err); isServerError {
		return describeServerError(e)
	}
	text := err.Error()
	if integerRangePattern.MatchString(text) {
		return OutOfRange
	}
	for _, problem := range [...]Problem{OutOfRange, WrongForm, TooLong, NotText, OpenEscape, YearOutOfRange} {
		if strings.Contains(text, Reason+": "+string(problem)) {
			return problem
		}
	}
	return ""
}

func describeServerError(e *pgconn.PgError) Problem {
	isParameter := parameterPattern.MatchString(e.Where)
	switch {
	case e.Code == "22003" && (isParameter || e.Routine == "apply_typmod"): // that routine checks the precision of a numeric
		return OutOfRange
	case strings.HasPrefix(e.Code, "22") && isParameter:
		return WrongForm
	case e.Code == "22001":
		return TooLong
	case e.Code == "54000" && (e.Routine == "_bt_check_third_page" || strings.HasPrefix(e.Routine, "index_form_tuple")):
		return "a value is too long for an index of the database"
	case e.Code == "2201W", e.Code == "2201X":
		return "a limit or an offset is negative"
	case e.Code == "22025":
		return OpenEscape
	default:
		return ""
	}
}
