// Package unfit recognizes the errors with which a database refuses a value, such as a text that is too long for its column. It does not
// check values itself.
package unfit

import (
	"errors"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/transport/status"
)

// Reason is the reason in the errors of this package.
const Reason = "value_does_not_fit"

// AsInvalid returns an Invalid error if a method has failed because its database cannot take one of a statement's values. Otherwise it
// returns nil. Such a value nearly always comes from the request, and SQLite accepts most of them, so authors do not notice that they
// lack a check.
//
// The error is converted only as it leaves the method, so that the method itself gets the driver's own error.
func AsInvalid(err error) *status.Error {
	problem := describe(err)
	if problem == "" {
		return nil
	}
	return status.New(status.Invalid, Reason, "%s", problem)
}

var (
	// integerRangePattern matches the errors of pgx and of database/sql for an integer argument that is out of range. They have no type.
	integerRangePattern = regexp.MustCompile(`failed to encode args\[\d+\]: .* is (greater than maximum|less than minimum) value for|` +
		`converting argument .* uint64 values with high bit set`)
	// parameterPattern matches the context of a PostgreSQL error that has occurred in reading a parameter, in any language of the server.
	parameterPattern = regexp.MustCompile(`^[^"\n]*\$\d+`)
)

const outOfRange = "a number is out of range for the database"

// describe says what is wrong with the value, without quoting it. It returns "" for all other errors, such as an overflow in
// arithmetic or a failed cast of stored data.
func describe(err error) string {
	e, isServerError := errors.AsType[*pgconn.PgError](err)
	if !isServerError {
		if integerRangePattern.MatchString(err.Error()) {
			return outOfRange
		}
		return ""
	}
	isParameter := parameterPattern.MatchString(e.Where)
	switch {
	case e.Code == "22003" && (isParameter || e.Routine == "apply_typmod"): // that routine checks the precision of a numeric
		return outOfRange
	case strings.HasPrefix(e.Code, "22") && isParameter:
		return "a value does not have the form that the database needs, such as that of a UUID, a number or a time"
	case e.Code == "22001":
		return "a text is too long for the database"
	case e.Code == "54000" && (e.Routine == "_bt_check_third_page" || strings.HasPrefix(e.Routine, "index_form_tuple")):
		return "a value is too long for an index of the database"
	case e.Code == "2201W", e.Code == "2201X":
		return "a limit or an offset is negative"
	case e.Code == "22025":
		return "a search pattern ends with an escape character"
	default:
		return ""
	}
}
