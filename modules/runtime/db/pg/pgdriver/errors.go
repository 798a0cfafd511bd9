package pgdriver

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var (
	// ErrRolledBack is returned by a commit if the transaction can only be rolled back, because one of its statements has failed.
	ErrRolledBack = fmt.Errorf("the server rolled back the transaction, because one of its statements failed: %w", pgx.ErrTxCommitRollback)
	// ErrUnconfirmed is returned by a commit whose wait for the synchronous standby was cancelled. The server itself reports success
	// in this case, with a warning.
	ErrUnconfirmed = errors.New("the primary has committed, but its synchronous standby has not confirmed that")
	// ErrNoFreeConn is returned when no connection became free within the timeout.
	ErrNoFreeConn = errors.New("all of the node's connections to the database are in use (database_connections)")
	// ErrStaleStatement is wrapped in the error of a statement that was prepared before its tables changed. A retry prepares the
	// statement again.
	ErrStaleStatement = errors.New("the schema has changed")
	// ErrConnLost is wrapped in the error of a statement whose connection broke.
	ErrConnLost = fmt.Errorf("%w", io.ErrUnexpectedEOF)
	// ErrMayWrite is returned for a query with writeflag.MayBecomeWrite that calls a function which may write and catch errors. It is not
	// enough to try such a query in a read-only transaction, because the function could hide the server's refusal.
	ErrMayWrite = errors.New("the query calls a function that may write")

	errTransactionEnded = errors.New("the transaction was ended by one of its own statements")
	errPoolClosed       = errors.New("the pool of database connections is closed")
)

// CallerError wraps an error that the caller has made or caused. It says nothing about the database's health, whatever it contains.
type CallerError struct{ Err error }

func (e *CallerError) Error() string { return e.Err.Error() }

// Unwrap returns the caller's error.
func (e *CallerError) Unwrap() error { return e.Err }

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
	codeTooManyConnections  = "53300"
	codeOutOfMemory         = "53200"
	codeQueryCanceled       = "57014"
	codeReadOnly            = "25006"
	codeInFailedTransaction = "25P02"
	// These SQLSTATE codes mean that a statement must run outside a transaction. The first is for a statement such as VACUUM, and the
	// second for a procedure that commits.
	codeActiveTransaction  = "25001"
	codeInvalidTermination = "2D000"
)

// errorCode returns the SQLSTATE code of an error from the server, and "" for any other error.
func errorCode(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// IsReadOnlyError reports whether a statement has failed only because its transaction is read-only.
func IsReadOnlyError(err error) bool {
	return errorCode(err) == codeReadOnly || errors.Is(err, ErrMayWrite)
}

// NeedsNoTransaction reports whether a command such as VACUUM has failed because it cannot run inside a transaction.
func NeedsNoTransaction(err error) bool { return errorCode(err) == codeActiveTransaction }

// isStaleStatementError reports whether err suggests that a schema change has made a statement's cached parameter or result types wrong. A
// false positive is harmless: an invalid statement fails again when the driver next requests its types. A missing table, column or
// privilege has nothing to do with those types.
func isStaleStatementError(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case !ok, e.Where != "", slices.Contains([]string{"42P01", "42703", "42501"}, e.Code):
		return false
	case e.Routine == "RevalidateCachedQuery", e.Routine == "PortalSetResultFormat":
		return true
	}
	return strings.HasPrefix(e.Code, "42") && e.Position > 0
}
