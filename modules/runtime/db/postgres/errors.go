package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"regexp"
	"slices"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/pg/pgdriver"
)

// Kind classifies an error by what it means for the caller.
type Kind int

// These are the kinds of PostgreSQL errors. A transaction that fails with such an error has changed nothing. The exception is a commit
// that fails as Unavailable, which may have taken effect.
const (
	// Other is an error in the statement itself, or an error that does not come from the server.
	Other Kind = iota
	// Conflict means that the transaction conflicted with another. The same work may succeed when it is retried.
	Conflict
	// Busy means that a statement, or a wait for a lock or a connection, has timed out.
	Busy
	// Unavailable means that the server is unreachable, is starting or stopping, accepts no writes, or lacks its synchronous standby.
	Unavailable
	// DiskFull means that the server's disk is full.
	DiskFull
	// Damaged means that the server has found damage in its data.
	Damaged
	// Refused means that the server denies access to this user or database. An operator has to change a setting.
	Refused
	// OutOfResources means that the server lacks memory, locks or another resource, except disk space and connections.
	OutOfResources
)

var kindByCode = map[string]Kind{
	"40001": Conflict, "40P01": Conflict,
	"55P03": Busy, "57014": Busy, "25P03": Busy, "25P04": Busy,
	"25006": Unavailable, "53300": Unavailable, "57P01": Unavailable, "57P02": Unavailable, "57P03": Unavailable, "57P05": Unavailable,
	"53100": DiskFull,
	"XX001": Damaged, "XX002": Damaged,
	"28P01": Refused, "28000": Refused, "3D000": Refused, "42501": Refused,
}

// KindOf classifies err. It returns Other for nil.
func KindOf(err error) Kind {
	e, isServerError := errors.AsType[*pgconn.PgError](err)
	_, isCallers := errors.AsType[*pgdriver.CallerError](err)
	switch {
	case err == nil || isCallers:
		return Other
	case RefusalReason(err) != "":
		return Refused
	case !WasConnected(err) && IsConnectionLost(err):
		return Unavailable
	case errors.Is(err, pgdriver.ErrStaleStatement):
		return Conflict
	case errors.Is(err, pgdriver.ErrNoFreeConn):
		return Busy
	case isServerError && e.Code[:2] == "08":
		return Unavailable
	case isServerError && e.Code[:2] == "53":
		return cmp.Or(kindByCode[e.Code], OutOfResources)
	case isServerError:
		return kindByCode[e.Code]
	case IsConnectionLost(err) || errors.Is(err, pgdriver.ErrUnconfirmed):
		return Unavailable
	}
	return Other
}

// IsSerializationFailure reports whether err is a [Conflict] that only a level above READ COMMITTED has. A deadlock is none.
func IsSerializationFailure(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == "40001"
}

// IsConnectionLost reports whether err means that a connection of this package broke or could not be established.
func IsConnectionLost(err error) bool {
	if _, ok := errors.AsType[*pgdriver.ConnectError](err); ok {
		return true // including a connect timeout, which the next check would exclude
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	if !WasConnected(err) {
		return true
	}
	return errors.Is(err, pgdriver.ErrConnLost) || errors.Is(err, driver.ErrBadConn) || errors.Is(err, sql.ErrConnDone)
}

// WasConnected reports whether a connection existed when err occurred. It returns false only for a failure to connect.
func WasConnected(err error) bool {
	_, isConnectError := errors.AsType[*pgconn.ConnectError](err)
	return !isConnectError
}

// RefusalReason returns the server's message if the server denied access or rejected a connection setting. It returns "" for other
// errors.
func RefusalReason(err error) string {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if ok && (kindByCode[e.Code] == Refused || !WasConnected(err) && badSettingCodes[e.Code] || e.Code == "08P01" && poolerRefusalPattern.MatchString(e.Message)) {
		return e.Message
	}
	return ""
}

// badSettingCodes are the codes with which the server rejects a setting in the address. The setting is unknown, has an invalid value
// or syntax, or cannot be set for a session.
var badSettingCodes = map[string]bool{"42704": true, "22023": true, "42601": true, "55P02": true}

// poolerRefusalPattern recognises PgBouncer's refusals by their message, because all its errors have the same code.
var poolerRefusalPattern = regexp.MustCompile(`authentication failed|^no such (user|database)|" does not exist$|^unsupported startup parameter|^SSL required`)

// IsUniqueViolation reports whether err is the violation of a unique index.
func IsUniqueViolation(err error) bool { return sqlState(err) == "23505" }

// IsInvalidText reports whether the server rejected a string with a NUL or with invalid UTF-8. SQLite accepts such strings.
func IsInvalidText(err error) bool { return sqlState(err) == "22021" || sqlState(err) == "22P05" }

// IsUnsupportedCall reports whether the server lacks a function, has disabled it, or denies it to the role.
func IsUnsupportedCall(err error) bool {
	return slices.Contains([]string{"0A000", "42883", "42501", "55000"}, sqlState(err))
}

// IsAlreadyExists reports whether err means that another session has just created the same row, table or type. IF NOT EXISTS does not
// prevent this race. PostgreSQL reports it with several different error codes.
func IsAlreadyExists(err error) bool {
	return IsUniqueViolation(err) || sqlState(err) == "42710" || sqlState(err) == "42P07"
}

// ErrorRecorder records the first error of the statements that run with a context. The original error is then available even if a
// module replaces or ignores it.
type ErrorRecorder struct {
	first atomic.Pointer[error]
}

type errorRecorderKey struct{}

// RecordErrors returns a context, and a recorder for the errors of the statements that run with that context.
func RecordErrors(ctx context.Context) (context.Context, *ErrorRecorder) {
	r := &ErrorRecorder{}
	return context.WithValue(ctx, errorRecorderKey{}, r), r
}

// Err returns the first recorded error, or nil if there is none.
func (r *ErrorRecorder) Err() error {
	if err := r.first.Load(); err != nil {
		return *err
	}
	return nil
}

// recordError passes the error of a statement to the recorder of ctx, if there is one.
func recordError(ctx context.Context, err error) {
	if r, ok := ctx.Value(errorRecorderKey{}).(*ErrorRecorder); ok {
		r.first.CompareAndSwap(nil, &err)
	}
}

// sqlState returns the SQLSTATE code of an error, or "" if the error does not come from the server.
func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}
