package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	codes "modernc.org/sqlite/lib"

	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/postgres"
	"holon/transport/status"
)

// ErrCorrupt matches every error that reports a damaged, missing or replaced database: *CorruptError, *LostStoreError and
// *OtherStoreError. After such an error on SQLite, all later writes fail with the same error. The file thus stays unchanged for a
// repair or a restore.
var ErrCorrupt = errors.New("database file is corrupt")

// CorruptError reports that a module's SQLite file is damaged. It matches ErrCorrupt.
type CorruptError struct {
	Module, Path string
	// Err describes the damage.
	Err error
}

// Error names the file and the damage.
func (e *CorruptError) Error() string { return fmt.Sprintf("%v: %s: %v", ErrCorrupt, e.Path, e.Err) }

// Unwrap returns ErrCorrupt and Err.
func (e *CorruptError) Unwrap() []error { return []error{ErrCorrupt, e.Err} }

// asCorruptError wraps err in a *CorruptError if it reports damage to the module's file at path. It returns other errors unchanged.
func asCorruptError(module, path string, err error) error {
	c := sqlitefile.PrimaryResultCode(err)
	_, found := errors.AsType[*sqlitefile.DamageError](err)
	if !found && c != codes.SQLITE_CORRUPT && c != codes.SQLITE_NOTADB || errors.Is(err, ErrCorrupt) {
		return err
	}
	return &CorruptError{Module: module, Path: path, Err: err}
}

// ErrInTransaction matches the error that Write and Read return when they are called inside a write function. A nested write would
// wait forever for the outer one, and a nested read would not see the outer write's changes.
var ErrInTransaction = errors.New("already inside a transaction: use the queries the write function was given")

// ForeignError reports that the file or schema at Path holds something other than the data of Module.
type ForeignError struct {
	Path   string
	Module string
	// Owner is the module that the data belongs to. It is empty if holon did not create the database.
	Owner string
}

// Error names the module whose data was expected, and the module whose data was found.
func (e *ForeignError) Error() string {
	if e.Owner == "" {
		return fmt.Sprintf("%s is a database of some other program, not the store of module %s", e.Path, e.Module)
	}
	return fmt.Sprintf("%s is the store of module %s, not of module %s", e.Path, e.Owner, e.Module)
}

// IsUnique reports whether err is a violation of a primary key or a unique index.
func IsUnique(err error) bool {
	return postgres.IsUniqueViolation(err) || isSQLiteUnique(err)
}

// UniqueKey names the primary key or unique index that err has violated, in the same form on both engines. It returns the table and the
// columns in lower case, as in "users(email)" or "follows(follower, followed)". For an index on an expression it returns the name of the
// index. It returns "" if IsUnique(err) is false.
func UniqueKey(err error) string {
	if !IsUnique(err) {
		return ""
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return postgresUniqueKey(e)
	}
	return sqliteUniqueKey(err)
}

// fullRetryAfter is how long a client should wait after the disk was full. Space is unlikely to be freed sooner.
const fullRetryAfter = 30 * time.Second

// diskFullReporter creates the errors for a full disk. It logs once when the disk becomes full, and once when it has space again.
type diskFullReporter struct {
	module  string
	log     *slog.Logger
	wasFull atomic.Bool
}

// newDiskFullError returns the StorageFull error for a write that failed with cause.
func (s *diskFullReporter) newDiskFullError(cause error) error {
	if s.wasFull.CompareAndSwap(false, true) {
		s.log.Error("the disk is full: writes are refused until there is space", "err", cause)
	}
	return status.New(status.StorageFull, "", "the disk of module %s is full", s.module).
		With(status.DetailRetryAfter, strconv.Itoa(int(fullRetryAfter.Seconds()))).
		With(status.DetailHint, "free space on the disk that holds the data dir; all confirmed data is safe").
		WithCause(cause)
}

// markRecovered records that the disk is no longer full, because a commit has succeeded.
func (s *diskFullReporter) markRecovered() {
	if s.wasFull.Load() && s.wasFull.CompareAndSwap(true, false) {
		s.log.Info("the disk has free space again: writes are accepted")
	}
}

// unavailableError returns an Unavailable error that tells the client to retry after some seconds. cause may be nil.
func unavailableError(reason string, retryAfterSeconds int, cause error, format string, args ...any) error {
	return status.New(status.Unavailable, reason, format, args...).With(status.DetailRetryAfter, strconv.Itoa(retryAfterSeconds)).WithCause(cause)
}
