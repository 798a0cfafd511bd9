package storage

import (
	"context"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
)

// SpillTo makes all SQLite databases of this process keep their temporary files in dir, which must exist. SQLite needs such files for
// large sorts, and to undo large statements. By default it uses a system folder, which a container may lack. The last call applies to
// the whole process.
//
// SQLite unlinks a temporary file right after creating it. SpillTo removes any file that a crash has left between these two steps.
func SpillTo(ctx context.Context, dir string) error { return sqlite.SpillTo(ctx, dir) }

// IsSpill reports whether a file name belongs to a temporary file of SQLite, such as a file for a large sort.
func IsSpill(name string) bool { return sqlite.IsSpill(name) }

// Peek runs fn with a read-only connection to a module's SQLite file, and sees everything that was committed. A node may have the file
// open, or may have been killed.
//
// Errors: fs.ErrNotExist if the data dir has no such file, *ForeignError, *OtherStoreError, *CorruptError, and the errors of fn and
// ctx.
func Peek(ctx context.Context, dataDir, module string, fn func(context.Context, DBTX) error) error {
	return sqlite.Peek(ctx, dataDir, module, onInternalConn(fn))
}

// ViewLocked runs fn with a read-only connection to a module's SQLite file. fn also sees the commits in the write-ahead log. Unlike
// [Peek], ViewLocked checks neither the database's ID nor its module. The caller must hold the module's file lock.
func ViewLocked(ctx context.Context, dataDir, module string, fn func(context.Context, DBTX) error) error {
	return sqlite.ViewLocked(ctx, dataDir, module, onInternalConn(fn))
}

// View runs fn with a read-only connection to the SQLite file at path. The file must not be open elsewhere, and must have no journal.
func View(ctx context.Context, path, module string, fn func(context.Context, DBTX) error) error {
	return sqlite.View(ctx, path, module, onInternalConn(fn))
}

// StoreIDOf returns the ID of the module's database in the SQLite file at path, which must be as for [View]. It is holon's machinery.
func StoreIDOf(ctx context.Context, path, module string) (storeID string, err error) {
	return sqlite.StoreIDOf(ctx, path, module)
}

// Examine checks a whole SQLite file for damage and for violated foreign keys, and returns a summary of its contents. The file,
// usually a copy, must not be open elsewhere and must have no journal. Examine writes nothing and reads no other file.
//
// Errors: *CorruptError, *ForeignError if the file is not the module's, and errors of ctx and the file system.
func Examine(ctx context.Context, path, module string) (c Contents, err error) {
	return sqlite.Examine(ctx, path, module)
}

// Edit runs fn in one transaction on the SQLite file at path, which must not be open elsewhere and must have no journal. If Edit
// returns nil, the changes are on disk. Otherwise none of them are.
func Edit(ctx context.Context, path, module string, fn func(context.Context, DBTX) error) error {
	return sqlite.Edit(ctx, path, module, onInternalConn(fn))
}

// Fill runs fn to copy data into a module's new SQLite file. The file gets storeID, the ID of the original database. The file must not
// be open elsewhere. Fill does not check foreign keys: call [Examine] afterwards. If Fill returns nil, the file is on disk. Otherwise
// the file is unusable.
func Fill(ctx context.Context, dataDir, module, storeID string, fn func(context.Context, DBTX) error) (err error) {
	return sqlite.Fill(ctx, dataDir, module, storeID, onInternalConn(fn))
}

// AssignNewID makes the copy of an SQLite database independent of its original. It gives the copy a new ID, and returns that ID. It
// also deletes the copied record of when the original has served as the module's live database.
func AssignNewID(ctx context.Context, path, module string, tx DBTX) (storeID string, err error) {
	return sqlite.AssignNewID(ctx, path, module, tx)
}

// Compacted is the result of [Compact]. Before is the former size in bytes of the file and its journal together, and After is the
// file's new size.
//
// Its fields are Module, Before and After.
type Compacted = sqlite.Compacted

// Compact rewrites a module's SQLite file without its free pages. It also enables automatic shrinking, which the files of early
// releases lack. While it runs, the disk needs space for two copies of the module's data. A crash leaves the file unchanged.
//
// Errors: *LockedError if a node has the module open, *UnfinishedRestoreError, *ForeignError, *CorruptError, StorageFull, and errors
// of ctx and the file system.
func Compact(ctx context.Context, dataDir, module string) (c Compacted, err error) {
	return sqlite.Compact(ctx, dataDir, module)
}

// Contents summarizes an SQLite file, in enough detail to compare a copy with its original.
//
// Its fields are StoreID, Schema and Rows.
type Contents = sqlite.Contents

// onInternalConn converts a callback for package sqlite, which has its own DBTX.
func onInternalConn(fn func(context.Context, DBTX) error) func(context.Context, sqlconn.DBTX) error {
	return func(ctx context.Context, db sqlconn.DBTX) error { return fn(ctx, db) }
}
