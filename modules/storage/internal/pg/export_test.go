package pg

import (
	"time"

	"holon/modules/storage/internal/migrate"
)

// storageDB is a *storage.DB, whose package imports this one.
type storageDB interface {
	Unopened(module string) migrate.Unopened
}

func engineOf(db storageDB) *Engine { return migrate.DataBehind(db.Unopened("any")).(unopened).own }

// AgeLease makes the lease of db look expired, as after a freeze.
func AgeLease(db storageDB) {
	then := time.Now().Add(-leaseCommitWindow)
	lease := &engineOf(db).lease
	lease.renewedAt.Store(&then)
	lease.writableAt.Store(&then)
}

// SetGroupTimeout sets how long the statements of a group commit may take.
func SetGroupTimeout(db storageDB, limit time.Duration) { engineOf(db).writer.groups.timeout = limit }
