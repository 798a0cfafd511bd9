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
	// Again means that another transaction came first: the same work may succeed when it is run again.
	Again
	// Busy means that something took too long: a lock, a statement.
	Busy
	// Away means that the server cannot be reached, is starting or stopping, takes no writes, or lacks its synchronous standby.
	Away
	// Full means that its disk is.
	Full
	// Damaged means that the server has found damage in its data.
	Damaged
	// Refused means that the server lets this user or database not in: somebody has to change a setting.
	Refused
)

var kinds = map[string]Kind{
	"40001": Again, "40P01": Again,
	"55P03": Busy, "57014": Busy, "25P03": Busy, "25P04": Busy,
	"25006": Away, "53300": Away, "57P01": Away, "57P02": Away, "57P03": Away, "57P05": Away,
	"53100": Full,
	"XX001": Damaged, "XX002": Damaged,
	"28P01": Refused, "28000": Refused, "3D000": Refused, "42501": Refused,
}

// KindOf finds what an error means.
func KindOf(err error) Kind {
	e, said := errors.AsType[*pgconn.PgError](err)
	switch {
	case err == nil:
		return Other
	case Refusal(err) != "":
		return Refused
	case !WasConnected(err) && Lost(err):
		return Away
	case errors.Is(err, pgdriver.ErrStale):
		return Again
	case errors.Is(err, pgdriver.ErrNoneFree):
		return Busy
	case said && e.Code[:2] == "08":
		return Away
	case said:
		return kinds[e.Code]
	case Lost(err) || errors.Is(err, pgdriver.ErrUnconfirmed):
		return Away
	}
	return Other
}

// Lost reports whether the connection is gone, or never was.
func Lost(err error) bool {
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
	_, never := errors.AsType[*pgconn.ConnectError](err)
	return !never
}

// Refusal returns why the server does not let a user or a database in, "" for other errors.
func Refusal(err error) string {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if ok && (kinds[e.Code] == Refused || !WasConnected(err) && badSetting[e.Code] || e.Code == "08P01" && poolerRefusal.MatchString(e.Message)) {
		return e.Message
	}
	return ""
}

// badSetting has the codes for a setting in the address that is unknown, has a wrong value, cannot be read, or is not a session's.
var badSetting = map[string]bool{"42704": true, "22023": true, "42601": true, "55P02": true}

// poolerRefusal finds PgBouncer's refusals among its errors, which all have one code.
var poolerRefusal = regexp.MustCompile(`authentication failed|^no such (user|database)|" does not exist$|^unsupported startup parameter|^SSL required`)

// IsUnique reports whether a unique index had the value already.
func IsUnique(err error) bool { return codeOf(err) == "23505" }

// IsNotText reports whether the server has refused a string with a NUL or with invalid UTF-8. SQLite keeps such strings.
func IsNotText(err error) bool { return codeOf(err) == "22021" || codeOf(err) == "22P05" }

// IsThere reports whether somebody has made the same row, table or type at the same moment. IF NOT EXISTS does not keep a statement from that:
// it depends on the moment which of the server's indexes, or which check, finds it.
func IsThere(err error) bool {
	return IsUnique(err) || codeOf(err) == "42710" || codeOf(err) == "42P07"
}

// Seen is the first error that the server gave to the statements of a context. A module may have put an error of its own in the
// place of that one, or nothing.
type Seen struct {
	first atomic.Pointer[error]
}

type seenKey struct{}

// Watch has the errors of a context's statements noted.
func Watch(ctx context.Context) (context.Context, *Seen) {
	s := &Seen{}
	return context.WithValue(ctx, seenKey{}, s), s
}

// Err returns what was seen, nil for nothing.
func (s *Seen) Err() error {
	if err := s.first.Load(); err != nil {
		return *err
	}
	return nil
}

// see notes the error of a statement for whoever watches its context.
func see(ctx context.Context, err error) {
	if s, watched := ctx.Value(seenKey{}).(*Seen); watched {
		s.first.CompareAndSwap(nil, &err)
	}
}

// codeOf returns the SQLSTATE of an error, "" if it is not the server's.
func codeOf(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}
