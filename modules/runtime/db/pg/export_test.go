package pg

import (
	"reflect"
	"time"
)

// storageDB is a *moduledb.DB, whose package imports this one.
type storageDB any

// engineOf reads the unexported field that holds the engine of db.
func engineOf(db storageDB) *Engine {
	return (*Engine)(reflect.ValueOf(db).Elem().FieldByName("postgres").UnsafePointer())
}

// AgeLease makes the lease of db look expired, as after a freeze.
func AgeLease(db storageDB) {
	then := time.Now().Add(-leaseCommitWindow)
	lease := &engineOf(db).lease
	lease.renewedAt.Store(&then)
	lease.writableAt.Store(&then)
}

// SetGroupTimeout sets how long the statements of a group commit may take.
func SetGroupTimeout(db storageDB, limit time.Duration) { engineOf(db).writer.groups.timeout = limit }
