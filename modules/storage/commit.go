package storage

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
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
func WithCommit(ctx context.Context, statement postgres.CommitStatement) error {
	r := write.RequestOf(ctx)
	if r == nil || !r.Gate.OnPostgres {
		return fmt.Errorf("write with a commit: %w", write.ErrNoTransaction)
	}
	r.CommitStatements = append(r.CommitStatements, pgdriver.CommitStatement{
		SQL: statement.SQL, Args: statement.Args, Row: statement.Row, Proof: statement.Proof, Proven: statement.Proven, Values: contract.EncodedValuesOf(ctx),
	})
	return nil
}

// Freeing returns a context for writes that free disk space, because they delete more than they add. Only such writes may use the last
// few megabytes of the disk. So a database that has filled the disk can recover without help.
//
// On PostgreSQL these writes are READ COMMITTED and not SERIALIZABLE, so data that such a write has read may change before it commits.
func Freeing(ctx context.Context) context.Context { return write.MarkFreeing(ctx) }
