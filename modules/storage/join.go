package storage

import (
	"context"
	"errors"
	"fmt"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/postgres"
	"holon/transport/contract"
)

// errOutside is the error of joining a transaction that is not there.
var errOutside = errors.New("not inside a transaction of this database")

// Within returns the queries of the transaction that ctx belongs to, so that independent parts of a module can write together. ctx is the
// context of a write function, or derived from it. If a query fails, return its error: only the whole write function can be rolled back.
func (q *Queries[Q]) Within(ctx context.Context) (Q, error) {
	var none Q
	r := joined(ctx)
	if r == nil || r.db != q.db {
		return none, fmt.Errorf("join a write to the storage of %s: %w", q.db.module, errOutside)
	}
	if !q.ready {
		return none, q.unbound()
	}
	if !q.repeats {
		r.stopGuessing()
	}
	return q.writers[r.slot], nil
}

// AfterCommit calls fn when the transaction that ctx belongs to is on disk, and never after a rollback. fn must not block. With a file, the
// calls come in the order of the writes, on the writer's goroutine. With a server they have no order.
func AfterCommit(ctx context.Context, fn func()) error {
	r := joined(ctx)
	if r == nil {
		return fmt.Errorf("wait for a commit: %w", errOutside)
	}
	r.after = append(r.after, fn)
	return nil
}

// WithCommit has a statement sent together with the commit of the transaction that ctx belongs to, which saves a message there and back.
// The database must be one that a server keeps.
func WithCommit(ctx context.Context, last postgres.Last) error {
	r := joined(ctx)
	if r == nil || r.session == nil {
		return fmt.Errorf("write with a commit: %w", errOutside)
	}
	if !pgdriver.IsInAnyOrder(ctx) { // in a group, the statements of other writes would come between
		r.stopGuessing()
	}
	r.last = append(r.last, pgdriver.Last(last))
	return nil
}

// committed calls what waits for the commit, when there was one.
func (r *request) committed() {
	if r.err == nil {
		for _, fn := range r.after {
			fn()
		}
	}
	clear(r.after)
	r.after = r.after[:0]
}

// member is how a write function is known by its context, as long as it runs: requests are used again.
type member struct {
	r    *request
	turn uint64
}

// joined returns the request whose write function ctx belongs to, nil when there is none or it has ended.
func joined(ctx context.Context) *request {
	if m, ok := contract.TransactionOf(ctx).(member); ok && m.turn == m.r.turn.Load() {
		return m.r
	}
	return nil
}
