package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	codes "modernc.org/sqlite/lib"

	"holon/modules/storage/internal/disk"
	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/postgres"
	"holon/transport/status"
)

// ErrCorrupt is in the chain of every error that says the database file is damaged, no database or not there any more:
// *CorruptError, *LostStoreError and *OtherStoreError, which name the module. From the first one on, writes are refused with it: the file stays as it is for whoever repairs or restores it.
var ErrCorrupt = errors.New("database file is corrupt")

// CorruptError says which file is damaged. ErrCorrupt is in its chain.
type CorruptError struct {
	Module, Path string
	// Err is what was found.
	Err error
}

// Error names the file and what was found.
func (e *CorruptError) Error() string { return fmt.Sprintf("%v: %s: %v", ErrCorrupt, e.Path, e.Err) }

// Unwrap returns ErrCorrupt and what was found.
func (e *CorruptError) Unwrap() []error { return []error{ErrCorrupt, e.Err} }

// ErrInTransaction is in the chain of the error that Write and Read return when they are called from within a write
// function. A second writer would wait for the first for ever, and a reader would not see what it wrote.
var ErrInTransaction = errors.New("already inside a transaction: use the queries the write function was given")

// ForeignError says that the file at Path holds something other than the data of Module.
type ForeignError struct {
	Path   string
	Module string
	// Owner is the module the file belongs to, "" when it is no store of this program at all.
	Owner string
}

// Error names both sides.
func (e *ForeignError) Error() string {
	if e.Owner == "" {
		return fmt.Sprintf("%s is a database of some other program, not the store of module %s", e.Path, e.Module)
	}
	return fmt.Sprintf("%s is the store of module %s, not of module %s", e.Path, e.Owner, e.Module)
}

// IsUnique reports whether err is a violation of a primary key or a unique index.
func IsUnique(err error) bool {
	if postgres.IsUnique(err) {
		return true
	}
	switch sqlitefile.Code(err) {
	case codes.SQLITE_CONSTRAINT_UNIQUE, codes.SQLITE_CONSTRAINT_PRIMARYKEY, codes.SQLITE_CONSTRAINT_ROWID:
		return true
	}
	return false
}

// explain gives the database's errors the meaning they have outside this package. Errors of others, those that a
// store has put into the closed set already among them, are returned as they are.
func (f *sqliteFile) explain(err error) error {
	var full bool
	switch c := sqlitefile.Code(err); c & 0xff {
	case codes.SQLITE_READONLY, codes.SQLITE_PERM:
		return cmp.Or(f.denied(), err)
	case codes.SQLITE_CORRUPT, codes.SQLITE_NOTADB:
		if errors.Is(err, ErrCorrupt) {
			return err
		}
		return f.spoil(err)
	case codes.SQLITE_FULL:
		full = true
	case codes.SQLITE_IOERR, codes.SQLITE_CANTOPEN:
		// Some of the files are made and grown in ways that report no reason, that of the readers' index among them.
		if full = disk.IsFull(filepath.Dir(sqlitefile.Resolve(f.path)), spillPrefix); !full {
			return cmp.Or(f.denied(), err)
		}
	default:
		full = disk.IsFullError(err)
	}
	if _, known := errors.AsType[*status.Error](err); full && !known {
		return f.diskFull.full(err)
	}
	return err
}

// denied finds out which of the files this user may not write to, nil for none: the database says only that it could not.
func (f *sqliteFile) denied() error {
	for _, path := range []string{filepath.Dir(f.path), f.path, f.path + "-wal", f.path + "-shm"} {
		if err := unix.Access(path, unix.W_OK); errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) {
			return &fs.PathError{Op: "write to", Path: path, Err: err}
		}
	}
	return nil
}

// spoil remembers that the file is damaged, so that nothing is written to it any more.
func (f *sqliteFile) spoil(err error) error { return f.refuse(corrupt(f.module, f.path, err)) }

// refuse remembers what is wrong with the file.
func (f *sqliteFile) refuse(err error) error {
	f.corrupt.CompareAndSwap(nil, &err)
	return err
}

// corrupt makes a *CorruptError of an error that says the module's file at path is damaged, and leaves others alone.
func corrupt(module, path string, err error) error {
	c := sqlitefile.Code(err) & 0xff
	_, found := errors.AsType[*sqlitefile.DamageError](err)
	if !found && c != codes.SQLITE_CORRUPT && c != codes.SQLITE_NOTADB || errors.Is(err, ErrCorrupt) {
		return err
	}
	return &CorruptError{Module: module, Path: path, Err: err}
}

// fullRetryAfter is how long a client should leave a full disk alone: nobody makes room faster.
const fullRetryAfter = 30 * time.Second

func (s *diskFullState) full(cause error) error {
	if s.wasFull.CompareAndSwap(false, true) {
		s.log.Error("the disk is full: writes are refused until there is space", "err", cause)
	}
	return status.New(status.StorageFull, "", "the disk of module %s is full", s.module).
		With(status.DetailRetryAfter, strconv.Itoa(int(fullRetryAfter.Seconds()))).
		With(status.DetailHint, "free space on the disk that holds the data dir; all confirmed data is safe").
		WithCause(cause)
}

// busy is the error of a write that could not begin because another process holds the file's write lock.
func (f *sqliteFile) busy(cause error) error {
	return status.New(status.Unavailable, "storage_busy", "the storage of module %s is held by another program", f.module).
		With(status.DetailRetryAfter, "1").
		WithCause(cause)
}

// notOpen is the error of every use before Open and after Close.
func (d *DB) notOpen() error {
	text := fmt.Sprintf("the storage of module %s is not open", d.module)
	if now := d.Progress(); now != "" {
		text += " yet: " + now
	}
	return status.New(status.Unavailable, "storage_closed", "%s", text).
		With(status.DetailRetryAfter, "1")
}

// diskFullState creates the errors for a full disk. It logs once when the disk becomes full, and once when it has space again.
type diskFullState struct {
	module  string
	log     *slog.Logger
	wasFull atomic.Bool
}

// recovered records that a commit has reached the disk.
func (s *diskFullState) recovered() {
	if s.wasFull.Load() && s.wasFull.CompareAndSwap(true, false) {
		s.log.Info("the disk has room again: writes are taken")
	}
}
