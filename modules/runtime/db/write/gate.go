package write

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
	"holon/transport/runtime/tracedetail"
	"holon/transport/runtime/wake"
)

// Gate is the entrance to one module's database. It admits work only while the database is open, and holds the settings that apply
// to all of the module's writes.
type Gate struct {
	Module     string
	OnPostgres bool
	// Isolation is the level of the module's transactions that request none.
	Isolation sql.IsolationLevel
	// TransactsTwice is moduledb.Params.Twice or moduledb.Params.Testing. SharesCommits is moduledb.Params.SharedCommits.
	TransactsTwice, SharesCommits bool
	// Tenant is moduledb.Params.Tenant.
	Tenant tenancy.Name
	// Closed holds the tenants whose reads and writes are refused.
	Closed *closedtenants.Set

	Metrics  *Metrics
	Progress *store.Progress
	Throttle Throttle
	// InFlight counts the running reads, writes and snapshots. It admits new work only between Open and Close.
	InFlight wake.InFlight
}

// Runner is the part of an engine that runs writes.
type Runner interface {
	// RunWrite runs a write and waits for its result. Its error is already converted for the module.
	RunWrite(context.Context, *Request) error
}

// Submit passes a write to the SQLite or PostgreSQL engine, and waits for the result.
func (g *Gate) Submit(ctx context.Context, r *Request, engine Runner) (err error) {
	if callctx.InTransaction(ctx) {
		return fmt.Errorf("write to the storage of %s: %w", g.Module, ErrInTransaction)
	}
	defer g.Throttle.leave()
	if err := g.Throttle.enter(ctx); err != nil {
		return NotBegunError(g.Module, err)
	}
	if !g.InFlight.Begin() {
		return g.NotOpenError()
	}
	defer g.InFlight.End()
	if r.Work, err = g.Closed.BeginTransaction(ctx); err != nil {
		return err
	}
	defer r.Work.End()
	g.Metrics.markModuleUsed(ctx)
	isTestedTwice := r.Origin == sqldriver.FromTransact || writeflag.RunsTwiceInTests.IsSet(ctx)
	r.Gate = g
	r.RunsTwice = g.TransactsTwice && isTestedTwice
	if tracedetail.Wanted(ctx) {
		span := tracedetail.Start(ctx, tracedetail.Transaction, g.Module)
		defer func() { tracedetail.End(span, err) }()
	}
	return engine.RunWrite(ctx, r)
}

// Join returns the transaction in which the module's *sql.DB must run a statement with the context ctx. It returns nil if ctx does not
// come from a write function.
func (g *Gate) Join(ctx context.Context) (*sqldriver.StoreTx, error) {
	ref, inside := callctx.TransactionOf(ctx).(transactionRef)
	if !inside {
		return nil, nil
	}
	r := ref.request
	r.endMu.Lock()
	defer r.endMu.Unlock()
	switch {
	case ref.generation != r.generation.Load():
		return nil, sqldriver.ErrTxEnded
	case r.Gate != g:
		return nil, fmt.Errorf("use the storage of %s in a transaction of %s: %w", g.Module, r.Gate.Module, ErrInTransaction)
	case r.sqlTx == nil:
		r.sqlTx = &sqldriver.StoreTx{
			Conn:           r.Session.SQLConn(),
			OnSavepoint:    r.onSavepoint,
			Work:           r.Work,
			Level:          r.Isolation(r.Ctx),
			Interruptible:  g.OnPostgres || r.RunFirst || r.IsFirst,
			InterruptsLate: r.RunFirst && !r.IsFirst,
			IsShared:       g.SharesCommits && runsEventHandlers(r.Ctx),
		}
	}
	return r.sqlTx, nil
}

// WhileOpen runs work, and makes Close wait for it. It fails if the database is not open.
func (g *Gate) WhileOpen(work func() error) error {
	if !g.InFlight.Begin() {
		return g.NotOpenError()
	}
	defer g.InFlight.End()
	return work()
}

// NotOpenError returns the error for any use of the database before Open or after Close.
func (g *Gate) NotOpenError() error {
	text := fmt.Sprintf("the storage of module %s is not open", g.Module)
	if now := g.Progress.String(); now != "" {
		text += " yet: " + now
	}
	return store.UnavailableError("storage_closed", 1, nil, "%s", text)
}

// ErrInTransaction matches the error that Write and Read return when they are called inside a write function. A nested write would
// wait forever for the outer one, and a nested read would not see the outer write's changes.
var ErrInTransaction = errors.New("already inside a transaction: use the queries the write function was given")
