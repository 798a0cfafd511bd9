// Package txchain lets consecutive writes on PostgreSQL save a round trip each. It is machinery of storage and of the event log.
package txchain

import (
	"context"

	"holon/modules/runtime/db/pg/pgdriver"
)

// Chain links the writes of one goroutine. Each write has its own transaction, but its COMMIT travels together with the BEGIN and the
// first statement of the next write. All writes of a chain must have the same options.
type Chain struct {
	// Next is the first statement of the next write. A write function may set it.
	Next *pgdriver.CommitStatement
	// HasBegun tells a write function that its transaction has run that statement. Otherwise the function must run the statement itself.
	HasBegun bool
	// Session holds the begun transaction between two writes, and is otherwise nil. Only package moduledb uses it.
	Session interface{ Abandon() }
}

type contextKey struct{}

// Attach returns a context whose write belongs to c.
func (c *Chain) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// Of returns the Chain of ctx, or nil.
func Of(ctx context.Context) *Chain {
	c, _ := ctx.Value(contextKey{}).(*Chain)
	return c
}

// Close rolls back a transaction that was begun in vain.
func (c *Chain) Close() {
	if c.Session != nil {
		c.Session.Abandon()
	}
}
