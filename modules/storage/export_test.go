package storage

import (
	"context"
	"time"

	"holon/modules/storage/internal/sqlitefile"
)

// SetBatch sets how many writes of db may share a transaction. It must be called before Open.
func SetBatch(db *DB, n int) { db.sqlite.queue.batchSize = n }

// Queued returns how many writes wait in the queue of db.
func Queued(db *DB) int { return len(db.sqlite.queue.requests) }

// QueueLimit is the capacity of the write queue.
const QueueLimit = maxQueuedWrites

// CheckAfterCrash checks the file of db for damage, as if the file had the given size.
func CheckAfterCrash(db *DB, ctx context.Context, bytes int64) error {
	return db.sqlite.file.checkAfterCrash(ctx, bytes)
}

// LastProbe returns when Check last saw a write reach the disk.
func LastProbe(db *DB) time.Time { return *db.sqlite.lastProbe.Load() }

// JournalLimit is how large a journal may become.
const JournalLimit = sqlitefile.MaxJournalSize

// Shrinks reports whether the file of db can return free space to the disk.
func Shrinks(db *DB) bool { return db.sqlite.writer.vacuumer.canShrink }

// CachedKeys returns the number of entries in k.
func CachedKeys[V any](k *Cache[V]) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.entries)
}

// AgeLease makes the lease of db look expired, as after a freeze.
func AgeLease(db *DB) {
	then := time.Now().Add(-leaseCommitWindow)
	db.postgres.lease.renewedAt.Store(&then)
	db.postgres.lease.writableAt.Store(&then)
}

// SetSQLLimits sets how long a write of the handle of db waits for its turn, and how long a transaction may be idle.
func SetSQLLimits(db *DB, turn, idle time.Duration) {
	h := db.sql.get(db)
	h.Timeouts.Wait, h.Timeouts.Idle = turn, idle
}

// SetGroupTimeout sets how long the statements of a group commit on PostgreSQL may take.
func SetGroupTimeout(db *DB, limit time.Duration) {
	db.postgres.writer.groups.timeout = limit
}
