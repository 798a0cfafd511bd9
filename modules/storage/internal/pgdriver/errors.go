package pgdriver

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

var (
	// ErrUndone is the error of a commit that the server turned into a rollback: a statement had failed before.
	ErrUndone = errors.New("the server rolled back the transaction, because one of its statements failed")
	// ErrUnconfirmed is the error of a commit whose wait for the standby was cancelled. The server reports success for it, with a warning.
	ErrUnconfirmed = errors.New("the primary has committed, but its synchronous standby has not confirmed that")
	// ErrNoneFree is the error of waiting in vain for a connection.
	ErrNoneFree = errors.New("all of the node's connections to the database are in use (database_connections)")
	// ErrStale is in the chain of the error of a statement that was prepared before its tables changed. The next try prepares it again.
	ErrStale = errors.New("the schema has changed")
	// ErrGuess is in the chain of the error of a statement that did not turn out as was guessed.
	ErrGuess = errors.New("speculation failed: a held statement did not change exactly one row")

	errTransactionEnded = errors.New("the transaction was ended by one of its own statements")
	errPoolClosed       = errors.New("the pool of database connections is closed")
)

// ConnectError says why there is no connection.
type ConnectError struct {
	Cause error
	// hostResponded says that the host of the last connection has sent an error, so it is alive.
	hostResponded bool
}

// Error names each host that was tried.
func (e *ConnectError) Error() string { return e.Cause.Error() }

// Unwrap returns the cause.
func (e *ConnectError) Unwrap() error { return e.Cause }

// The server's codes that this package acts on.
const (
	codeTooManyConnections = "53300"
	codeReadOnly           = "25006"
	// A statement that cannot run inside a transaction, and a procedure that tries to commit there.
	codeActiveTransaction, codeInvalidTermination = "25001", "2D000"
)

// errorCode returns the server's code of an error, "" for none.
func errorCode(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// isStaleStatement reports whether a statement that the server has once described fails because its result or its parameters have other types now.
// If it is wrong for good, describing it again fails.
func isStaleStatement(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Where == "" &&
		(e.Routine == "RevalidateCachedQuery" || e.Routine == "PortalSetResultFormat" || strings.HasPrefix(e.Code, "42") && e.Position > 0)
}
