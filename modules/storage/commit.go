package storage

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/write"
)

// AfterCommit calls fn when the transaction that ctx belongs to is on disk, and never after a rollback. fn must not block. On SQLite
// the callbacks run one at a time, in the order of the writes, and a later write function may be running meanwhile. On PostgreSQL the
// callbacks of different writes run in any order.
func AfterCommit(ctx context.Context, fn func()) error {
	r := write.RequestOf(ctx)
	if r == nil {
		return fmt.Errorf("wait for a commit: %w", write.ErrNoTransaction)
	}
	r.AfterCommit = append(r.AfterCommit, fn)
	return nil
}
