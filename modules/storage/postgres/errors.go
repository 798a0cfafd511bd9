package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"regexp"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/storage/internal/pgdriver"
)

// Kind is what an error of the server means for who asked.
type Kind int

// The kinds. Unless it says otherwise, nothing of a transaction that met with one of them was kept.
const (
	// Other is an error of the statement itself, or none of the server's.
	Other Kind = iota
	// Conflict means that another transaction came first: the same work may succeed when it is run again.
	Conflict
	// Busy means that something took too long: a lock, a statement.
	Busy
	// Unavailable means that the server cannot be reached, is starting or stopping, takes no writes, or lacks its synchronous standby.
	Unavailable
	// DiskFull means that its disk is.
	DiskFull
	// Damaged means that the server has found damage in its data.
	Damaged
	// Refused means that the server lets this user or database not in: somebody has to change a setting.
	Refused
)

var kindByCode = map[string]Kind{
	"40001": Conflict, "40P01": Conflict,
	"55P03": Busy, "57014": Busy, "25P03": Busy, "25P04": Busy,
	"25006": Unavailable, "53300": Unavailable, "57P01": Unavailable, "57P02": Unavailable, "57P03": Unavailable, "57P05": Unavailable,
	"53100": DiskFull,
	"XX001": Damaged, "XX002": Damaged,
	"28P01": Refused, "28000": Refused, "3D000": Refused, "42501": Refused,
}

// KindOf finds what an error means.
func KindOf(err error) Kind {
	e, isServerError := errors.AsType[*pgconn.PgError](err)
	switch {
	case err == nil:
		return Other
	case RefusalReason(err) != "":
		return Refused
	case !WasConnected(err) && IsConnectionLost(err):
		return Unavailable
	case errors.Is(err, pgdriver.ErrStale):
		return Conflict
	case errors.Is(err, pgdriver.ErrNoneFree):
		return Busy
	case isServerError && e.Code[:2] == "08":
		return Unavailable
	case isServerError:
		return kindByCode[e.Code]
	case IsConnectionLost(err) || errors.Is(err, pgdriver.ErrUnconfirmed):
		return Unavailable
	}
	return Other
}

// IsConnectionLost reports whether the connection is gone, or never was.
func IsConnectionLost(err error) bool {
	if _, ok := errors.AsType[*pgdriver.ConnectError](err); ok {
		return true // also where a host's time was over
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	if !WasConnected(err) {
		return true
	}
	if _, ok := errors.AsType[net.Error](err); ok {
		return true
	}
	return errors.Is(err, driver.ErrBadConn) || errors.Is(err, sql.ErrConnDone) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, net.ErrClosed) || err != nil && err.Error() == "conn closed"
}

// WasConnected reports whether a connection that is lost had been there.
func WasConnected(err error) bool {
	_, isConnectError := errors.AsType[*pgconn.ConnectError](err)
	return !isConnectError
}

// RefusalReason returns why the server does not let a user or a database in, "" for other errors.
func RefusalReason(err error) string {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if ok && (kindByCode[e.Code] == Refused || !WasConnected(err) && badSettingCodes[e.Code] || e.Code == "08P01" && poolerRefusalPattern.MatchString(e.Message)) {
		return e.Message
	}
	return ""
}

// badSettingCodes has the codes for a setting in the address that is unknown, has a wrong value, cannot be read, or is not a session's.
var badSettingCodes = map[string]bool{"42704": true, "22023": true, "42601": true, "55P02": true}

// poolerRefusalPattern finds PgBouncer's refusals among its errors, which all have one code.
var poolerRefusalPattern = regexp.MustCompile(`authentication failed|^no such (user|database)|" does not exist$|^unsupported startup parameter|^SSL required`)

// IsUniqueViolation reports whether a unique index had the value already.
func IsUniqueViolation(err error) bool { return sqlState(err) == "23505" }

// IsInvalidText reports whether the server has refused a string with a NUL or with invalid UTF-8. SQLite keeps such strings.
func IsInvalidText(err error) bool { return sqlState(err) == "22021" || sqlState(err) == "22P05" }

// IsAlreadyExists reports whether somebody has made the same row, table or type at the same moment. IF NOT EXISTS does not keep a statement from that:
// it depends on the moment which of the server's indexes, or which check, finds it.
func IsAlreadyExists(err error) bool {
	return IsUniqueViolation(err) || sqlState(err) == "42710" || sqlState(err) == "42P07"
}

// ErrorRecorder is the first error that the server gave to the statements of a context. A module may have put an error of its own in the
// place of that one, or nothing.
type ErrorRecorder struct {
	first atomic.Pointer[error]
}

type recorderKey struct{}

// RecordErrors has the errors of a context's statements noted.
func RecordErrors(ctx context.Context) (context.Context, *ErrorRecorder) {
	r := &ErrorRecorder{}
	return context.WithValue(ctx, recorderKey{}, r), r
}

// Err returns what was seen, nil for nothing.
func (r *ErrorRecorder) Err() error {
	if err := r.first.Load(); err != nil {
		return *err
	}
	return nil
}

// recordError notes the error of a statement for whoever watches its context.
func recordError(ctx context.Context, err error) {
	if r, ok := ctx.Value(recorderKey{}).(*ErrorRecorder); ok {
		r.first.CompareAndSwap(nil, &err)
	}
}

// sqlState returns the SQLSTATE of an error, "" if it is not the server's.
func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}
