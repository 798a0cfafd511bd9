package sqlite

import (
	"context"
	"os"
	"reflect"
	"time"
)

// storageDB is a *moduledb.DB, whose package imports this one.
type storageDB any

// engineOf reads the unexported field that holds the engine of db.
func engineOf(db storageDB) *Engine {
	return (*Engine)(reflect.ValueOf(db).Elem().FieldByName("sqlite").UnsafePointer())
}

// SetSync replaces the function with which db syncs its journal, at Open and after commits that have not synced. It must be called
// before Open.
func SetSync(db storageDB, sync func(*os.File) error) { engineOf(db).syncer.syncFile = sync }

// QueueLimit is the capacity of the write queue.
const QueueLimit = maxQueuedWrites

// CheckAfterCrash checks the file of db for damage, as if the file had the given size.
func CheckAfterCrash(db storageDB, ctx context.Context, bytes int64) error {
	return engineOf(db).file.checkAfterCrash(ctx, bytes)
}

// LastProbe returns when Check last saw a write reach the disk.
func LastProbe(db storageDB) time.Time { return *engineOf(db).lastProbe.Load() }

// Shrinks reports whether the file of db can return free space to the disk.
func Shrinks(db storageDB) bool { return engineOf(db).writer.vacuumer.canShrink }
