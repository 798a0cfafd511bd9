package store

import (
	"errors"
	"fmt"
	"strconv"
	"time"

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

// UnavailableError returns an Unavailable error that tells the client to retry after some seconds. cause may be nil.
func UnavailableError(reason string, retryAfterSeconds int, cause error, format string, args ...any) error {
	return status.New(status.Unavailable, reason, format, args...).With(status.DetailRetryAfter, strconv.Itoa(retryAfterSeconds)).WithCause(cause)
}

// LostStoreError reports that a module's database is missing, although the data dir shows that it existed. Open does not create an
// empty database in its place, because users would find all their data gone. moduledb.Params.NewStore overrides that. The error matches
// ErrCorrupt.
type LostStoreError struct {
	Module, Path string
	// StoreID is the ID of the missing database, and Since is when the data dir saved that ID.
	StoreID string
	Since   time.Time
	// What describes the state of the file, such as "is missing" or "is empty".
	What string
	// Journal reports whether the write-ahead log of the missing file still exists. The log holds the last commits, so no new database
	// is created beside it.
	Journal bool
	// Server is the address of the PostgreSQL database that holds the module's data. It is empty on SQLite.
	Server string
}

// Error names the missing database and says what to do.
func (e *LostStoreError) Error() string {
	if e.Server != "" {
		return fmt.Sprintf("%s %s: the data of module %s has been on the database server at %s since %s (store %s): "+
			"start with --database, or create a new, empty store",
			e.Path, e.What, e.Module, e.Server, e.Since.Format(time.RFC3339), e.StoreID)
	}
	put := "put the file back (is its disk mounted?)"
	if e.Journal {
		put = "put the file back beside its journal, which holds what was committed last"
	}
	return fmt.Sprintf("%s %s, and this data dir has held store %s of module %s since %s: "+
		"%s, restore a backup, or create a new, empty store",
		e.Path, e.What, e.StoreID, e.Module, e.Since.Format(time.RFC3339), put)
}

// Is makes the error match ErrCorrupt.
func (e *LostStoreError) Is(target error) bool { return target == ErrCorrupt }

// OtherStoreError reports that a module's database was replaced by a different database. Its ID differs from the ID that the data dir
// has saved. With moduledb.Params.NewStore, Open accepts the database instead. The error matches ErrCorrupt.
type OtherStoreError struct {
	Module, Path string
	// StoreID is the ID of the database that was found, or "" if PostgreSQL has no data of the module. Known is the ID that the data
	// dir expects, and Since is when it saved that ID.
	StoreID, Known string
	Since          time.Time
}

// Error names the expected database and the database that was found, and says what to do.
func (e *OtherStoreError) Error() string {
	if e.StoreID == "" {
		return fmt.Sprintf("the database at %s has no data of module %s, and this data dir has used store %s since %s",
			e.Path, e.Module, e.Known, e.Since.Format(time.RFC3339))
	}
	return fmt.Sprintf("%s is store %s of module %s, and this data dir has held store %s since %s: "+
		"put the original file back, restore a backup, or accept the store that is there",
		e.Path, e.StoreID, e.Module, e.Known, e.Since.Format(time.RFC3339))
}

// Is makes the error match ErrCorrupt.
func (e *OtherStoreError) Is(target error) bool { return target == ErrCorrupt }
