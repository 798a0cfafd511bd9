package moduledb

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/write"
	"holon/transport/runtime/calls/callctx"
)

// WithCommit sends a statement together with the commit of the transaction that ctx belongs to, which saves a round trip. It works
// only on PostgreSQL.
func WithCommit(ctx context.Context, statement pgdriver.CommitStatement) error {
	r := write.RequestOf(ctx)
	if r == nil || !r.Gate.OnPostgres {
		return fmt.Errorf("write with a commit: %w", write.ErrNoTransaction)
	}
	statement.Values = callctx.EncodedValuesOf(ctx)
	r.CommitStatements = append(r.CommitStatements, statement)
	return nil
}
