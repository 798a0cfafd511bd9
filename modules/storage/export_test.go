package storage

import (
	"context"
	"time"

	"holon/modules/storage/internal/sqlitefile"
)

// SetBatch sets how many writes of db may share a transaction. It must be called before Open.
func SetBatch(db *DB, n int) { db.engine.(*file).queue.batch = n }

// Queued returns how many writes wait in the queue of db.
func Queued(db *DB) int { return len(db.engine.(*file).queue.requests) }

// QueueLimit is how many may.
const QueueLimit = queueLimit

// CheckUnclean looks for damage in the file of db, of which it is told the size.
func CheckUnclean(db *DB, ctx context.Context, bytes int64) error {
	return db.engine.(*file).file.checkUnclean(ctx, bytes)
}

// Probed returns when Check last saw a write reach the disk.
func Probed(db *DB) time.Time { return *db.engine.(*file).probed.Load() }

// JournalLimit is how large a journal may become.
const JournalLimit = sqlitefile.MaxJournalSize

// Shrinks reports whether the file of db can give space back.
func Shrinks(db *DB) bool { return db.engine.(*file).writer.vacuumer.shrinks }

// KnownKeys returns for how many keys k has something.
func KnownKeys[V any](k *Known[V]) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.found)
}

// AgeLease has db find that its lease has run out, as after a freeze.
func AgeLease(db *DB) {
	then := time.Now().Add(-trustFor)
	db.engine.(*server).lease.held.Store(&then)
	db.engine.(*server).lease.allowed.Store(&then)
}

// SetSQLLimits sets how long a write of the handle of db waits for its turn, and how long a transaction may be idle.
func SetSQLLimits(db *DB, turn, idle time.Duration) {
	h := db.sql.get(db)
	h.Limits.Turn, h.Limits.Idle = turn, idle
}
