package storage

import (
	"context"
	"database/sql"
	"fmt"

	"holon/modules/internal/writeflag"
	"holon/modules/storage/internal/sqldriver"
	"holon/transport/contract"
	"holon/transport/tracedetail"
	"holon/transport/wake"
)

// writeGate is the entrance to one module's database. It admits work only while the database is open, and holds the settings that apply
// to all of the module's writes.
type writeGate struct {
	module     string
	onPostgres bool
	// isolation is the level of the module's transactions that request none.
	isolation sql.IsolationLevel
	// transactsTwice is storage.Params.Twice or storage.Params.Testing. sharesCommits is storage.Params.SharedCommits.
	transactsTwice, sharesCommits bool

	metrics  *metrics
	progress *openProgress
	throttle writeThrottle
	// inFlight counts the running reads, writes and snapshots. It admits new work only between Open and Close.
	inFlight wake.InFlight
}

// writeRunner is the part of an engine that runs writes.
type writeRunner interface {
	// runWrite runs a write and waits for its result. Its error is already converted for the module.
	runWrite(context.Context, *writeRequest) error
}

// submit passes a write to the SQLite or PostgreSQL engine, and waits for the result.
func (g *writeGate) submit(ctx context.Context, r *writeRequest, engine writeRunner) (err error) {
	if contract.InTransaction(ctx) {
		return fmt.Errorf("write to the storage of %s: %w", g.module, ErrInTransaction)
	}
	defer g.throttle.leave()
	if err := g.throttle.enter(ctx); err != nil {
		return writeNotBegunError(g.module, err)
	}
	if !g.inFlight.Begin() {
		return g.notOpenError()
	}
	defer g.inFlight.End()
	g.metrics.markModuleUsed(ctx)
	isTestedTwice := r.Origin == sqldriver.FromTransact || writeflag.RunsTwiceInTests.IsSet(ctx)
	r.gate = g
	r.runsTwice = g.transactsTwice && isTestedTwice
	if tracedetail.Wanted(ctx) {
		span := tracedetail.Start(ctx, tracedetail.Transaction, g.module)
		defer func() { tracedetail.End(span, err) }()
	}
	return engine.runWrite(ctx, r)
}

// join returns the transaction in which the module's *sql.DB must run a statement with the context ctx. It returns nil if ctx does not
// come from a write function.
func (g *writeGate) join(ctx context.Context) (*sqldriver.StoreTx, error) {
	ref, inside := contract.TransactionOf(ctx).(transactionRef)
	if !inside {
		return nil, nil
	}
	r := ref.request
	r.endMu.Lock()
	defer r.endMu.Unlock()
	switch {
	case ref.generation != r.generation.Load():
		return nil, sqldriver.ErrTxEnded
	case r.gate != g:
		return nil, fmt.Errorf("use the storage of %s in a transaction of %s: %w", g.module, r.gate.module, ErrInTransaction)
	case r.sqlTx == nil:
		r.sqlTx = &sqldriver.StoreTx{
			Conn:           r.session.sqlConn(),
			OnSavepoint:    r.onSavepoint,
			Level:          r.isolation(r.ctx),
			Interruptible:  g.onPostgres || r.runFirst || r.isFirst,
			InterruptsLate: r.runFirst && !r.isFirst,
			IsShared:       g.sharesCommits && runsEventHandlers(r.ctx),
		}
	}
	return r.sqlTx, nil
}

// whileOpen runs work, and makes Close wait for it. It fails if the database is not open.
func (g *writeGate) whileOpen(work func() error) error {
	if !g.inFlight.Begin() {
		return g.notOpenError()
	}
	defer g.inFlight.End()
	return work()
}

// notOpenError returns the error for any use of the database before Open or after Close.
func (g *writeGate) notOpenError() error {
	text := fmt.Sprintf("the storage of module %s is not open", g.module)
	if now := g.progress.String(); now != "" {
		text += " yet: " + now
	}
	return unavailableError("storage_closed", 1, nil, "%s", text)
}
