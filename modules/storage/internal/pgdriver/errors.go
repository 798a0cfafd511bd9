package pgdriver

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

var (
	// ErrRolledBack is returned by a commit if the transaction can only be rolled back, because one of its statements has failed.
	ErrRolledBack = errors.New("the server rolled back the transaction, because one of its statements failed")
	// ErrUnconfirmed is returned by a commit whose wait for the synchronous standby was cancelled. The server itself reports success
	// in this case, with a warning.
	ErrUnconfirmed = errors.New("the primary has committed, but its synchronous standby has not confirmed that")
	// ErrNoFreeConn is returned when no connection became free within the timeout.
	ErrNoFreeConn = errors.New("all of the node's connections to the database are in use (database_connections)")
	// ErrStaleStatement is wrapped in the error of a statement that was prepared before its tables changed. A retry prepares the
	// statement again.
	ErrStaleStatement = errors.New("the schema has changed")
	// ErrSpeculation means that the driver has reported a statement's result too early, and wrongly. To save a round trip, it delayed
	// the statement and reported one changed row. The statement later failed, or changed another number of rows. The error may be
	// wrapped.
	ErrSpeculation = errors.New("speculation failed: a held statement did not change exactly one row")

	errTransactionEnded = errors.New("the transaction was ended by one of its own statements")
	errPoolClosed       = errors.New("the pool of database connections is closed")
)

// ConnectError reports a failed attempt to open a connection.
type ConnectError struct {
	Cause error
	// hostResponded is true if the most recently used host replied with an error, which shows that it is alive.
	hostResponded bool
}

// Error returns the text of the cause, which names each host that was tried.
func (e *ConnectError) Error() string { return e.Cause.Error() }

// Unwrap returns the underlying error, for errors.Is and errors.As.
func (e *ConnectError) Unwrap() error { return e.Cause }

// These are the SQLSTATE codes that this package handles.
const (
	codeTooManyConnections = "53300"
	codeReadOnly           = "25006"
	// These SQLSTATE codes mean that a statement must run outside a transaction. The first is for a statement such as VACUUM, and the
	// second for a procedure that commits.
	codeActiveTransaction, codeInvalidTermination = "25001", "2D000"
)

// errorCode returns the SQLSTATE code of an error from the server, and "" for any other error.
func errorCode(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// isStaleStatementError reports whether err suggests that a schema change has made a statement's cached parameter or result types wrong. A
// false positive is harmless: an invalid statement fails again when the driver next requests its types.
func isStaleStatementError(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Where == "" &&
		(e.Routine == "RevalidateCachedQuery" || e.Routine == "PortalSetResultFormat" || strings.HasPrefix(e.Code, "42") && e.Position > 0)
}
