package storage

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/write"
	"holon/transport/contract"
)

// AfterCommit calls fn when the transaction that ctx belongs to is on disk, and never after a rollback. fn must not block. On SQLite
// the callbacks run on the writer's goroutine, in the order of the writes. On PostgreSQL the callbacks of different writes run in any
// order.
func AfterCommit(ctx context.Context, fn func()) error {
	r := write.RequestOf(ctx)
	if r == nil {
		return fmt.Errorf("wait for a commit: %w", write.ErrNoTransaction)
	}
	r.AfterCommit = append(r.AfterCommit, fn)
	return nil
}

// WithCommit sends a statement together with the commit of the transaction that ctx belongs to, which saves a round trip. It works
// only on PostgreSQL.
func WithCommit(ctx context.Context, statement pgdriver.CommitStatement) error {
	r := write.RequestOf(ctx)
	if r == nil || !r.Gate.OnPostgres {
		return fmt.Errorf("write with a commit: %w", write.ErrNoTransaction)
	}
	statement.Values = contract.EncodedValuesOf(ctx)
	r.CommitStatements = append(r.CommitStatements, statement)
	return nil
}
