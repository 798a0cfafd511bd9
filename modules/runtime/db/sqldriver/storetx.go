package sqldriver

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy/closedtenants"
)

// ErrTxEnded is returned for a statement whose context has outlived its transaction.
var ErrTxEnded = errors.New("the transaction of this context has ended: do not keep the context of a transaction beyond its function")

var (
	errTransactionControl = errors.New("this statement would bypass the module's transaction: use storage.Transact or BeginTx, and send a SAVEPOINT by itself")
	errNestedLeftOpen     = errors.New("a nested transaction was neither committed nor rolled back, or its context ended: add `defer tx.Rollback()` after BeginTx")
	errNestedOverlap      = errors.New("nested transactions must end in the reverse order of their beginning: do not begin them on several goroutines")
	errReadOnly           = errors.New("the transaction is read-only, and this statement may write")
	errCopy               = errors.New("database/sql cannot carry the data of a COPY: use INSERT … SELECT * FROM unnest(…), or pgx on a connection of your own")
	errSharedSession      = errors.New("this statement would change the settings or the session of other events' handlers: remove it, or the part modules.SharedCommits")
	errOuterLevel         = errors.New("a nested transaction has the isolation level of the outer one: request the level there, or with modules.Isolation")
)

// interruptDelay separates a statement that has missed a deadline from one that hangs.
const interruptDelay = 2 * time.Second

// StoreTx is an open transaction of a module's database, either for writing or read-only. It runs statements one at a time, even if
// they come from several goroutines, and tracks their savepoints. A retried write gets a new StoreTx.
type StoreTx struct {
	Conn Conn
	// OnSavepoint is called for each new savepoint. It returns a function undo, which is called after a rollback to that savepoint.
	// undo must cancel the actions that were queued since the savepoint, such as events to publish at the commit.
	OnSavepoint func() (undo func())
	// Work refuses the statements of closed tenants.
	Work *closedtenants.Work
	// Interruptible lets a context cancel a running statement. It is false on SQLite if earlier writes share the transaction, because a
	// cancellation would roll back all of them. It is always true for an event handler.
	Interruptible bool
	// InterruptsLate is true for an event handler on SQLite that follows other writes in a shared transaction. Its write statements get
	// interruptDelay to finish.
	InterruptsLate bool
	// IsShared refuses the statements that would leave settings or session state to the next event handler.
	IsShared bool
	Level    sql.IsolationLevel
	// ChangedSession and CanFailTransaction are set by a statement with that trait. Read them only while no statement runs.
	ChangedSession, CanFailTransaction bool
	// callerCtx is the context of the write's caller, or nil if its end does not stop the transaction.
	callerCtx context.Context

	mu         sync.Mutex
	savepoints []*savepoint
	// fatalErr is the reason why the transaction must not be committed. No statement runs after it is set.
	fatalErr error
	// execOneErr is the error of a failed ExecOne. It is like fatalErr, but a rollback to a savepoint clears it.
	execOneErr error
}

// savepoint is an open savepoint of a transaction. It comes from a SAVEPOINT statement, which gives it a name, or from a nested
// transaction. Its name in the database is derived from its nesting depth.
type savepoint struct {
	name       string
	isNestedTx bool
	// wantsLowerLevel is true for a nested transaction that has requested a lower isolation level than it has.
	wantsLowerLevel bool
	undo            func()
}

// End waits for a running statement and rejects further ones. Given the result of the write function, it returns the transaction's.
func (s *StoreTx) End(writeErr error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := cmp.Or(s.execOneErr, writeErr, s.fatalErr)
	if err == nil && s.hasNestedTxDeeperThan(-1) {
		err = errNestedLeftOpen
	}
	s.fatalErr = ErrTxEnded
	return err
}

// withConn calls work with exclusive use of the connection.
func (s *StoreTx) withConn(ctx context.Context, work func(context.Context) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := cmp.Or(s.fatalErr, ctx.Err()); err != nil {
		return err
	}
	if s.callerCtx != nil && s.callerCtx.Err() != nil {
		return s.callerCtx.Err()
	}
	if !s.Interruptible && ctx.Done() != nil {
		ctx = context.WithoutCancel(ctx)
	}
	return work(ctx)
}

func (s *StoreTx) execute(ctx context.Context, c *statementCall) error {
	return s.withConn(ctx, func(ctx context.Context) error {
		if s.execOneErr != nil && c.kind != kindRollbackTo {
			return s.execOneErr
		}
		switch c.kind {
		case kindRead, kindWrite:
			return s.run(ctx, c)
		case kindCopy:
			return errCopy
		case kindSavepoint:
			return s.setSavepoint(ctx, &savepoint{name: c.savepoint})
		case kindTransactionControl:
			return errTransactionControl
		default:
			return s.endNamedSavepoint(ctx, c.statement)
		}
	})
}

// run passes a statement to the database. The caller holds mu.
func (s *StoreTx) run(ctx context.Context, c *statementCall) error {
	if err := s.Work.Check(ctx); err != nil {
		return err
	}
	// A higher level than requested gives right results, unless the caller waits for a lock in order to read what its holder has written.
	if c.takesLock && slices.ContainsFunc(s.savepoints, func(p *savepoint) bool { return p.wantsLowerLevel }) {
		return fmt.Errorf("this lock would not give a fresh view at %s: %w", s.Level, errOuterLevel)
	}
	if s.IsShared && (c.changesSession || c.changesSettings) {
		return errSharedSession
	}
	s.ChangedSession = s.ChangedSession || c.changesSession
	s.CanFailTransaction = s.CanFailTransaction || c.canFailTransaction
	if s.InterruptsLate && c.kind == kindWrite {
		late, interrupt := context.WithCancel(context.WithoutCancel(ctx))
		defer interrupt()
		stop := context.AfterFunc(ctx, func() { time.AfterFunc(interruptDelay, interrupt) })
		defer stop()
		ctx = late
	}
	maxBytes := noByteLimit
	if c.mayStream {
		maxBytes = readAheadBytes
	}
	err := c.runOn(ctx, s.Conn, maxBytes)
	if c.result.delayed != nil {
		c.result.delayed.tx = s
	} else if err == nil && c.result.rowsAffected != 1 {
		err = c.errNotOneRow
	}
	return err
}

// execOne runs a statement that must change exactly one row. Any error fails the transaction.
func (s *StoreTx) execOne(ctx context.Context, c *statementCall) error {
	err := s.execute(pgdriver.WithOneRow(ctx, c.errNotOneRow), c)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.execOneErr = cmp.Or(s.execOneErr, err)
	return err
}

// endNamedSavepoint releases a savepoint of the innermost transaction, or rolls back to it.
func (s *StoreTx) endNamedSavepoint(ctx context.Context, st statement) error {
	for depth, p := range slices.Backward(s.savepoints) {
		switch {
		case p.isNestedTx:
			return fmt.Errorf("the nested transaction has no savepoint %q", st.savepoint)
		case p.name != st.savepoint:
		case st.kind == kindRelease:
			return s.releaseSavepoint(ctx, depth)
		default:
			return s.rollBackToSavepoint(ctx, depth)
		}
	}
	// Let the database fail too, because on PostgreSQL that ends the transaction.
	return fmt.Errorf("the transaction has no savepoint %q: %w", st.savepoint, s.execSavepointCommand(ctx, "RELEASE", len(s.savepoints)))
}

func (s *StoreTx) setSavepoint(ctx context.Context, p *savepoint) error {
	if s.execOneErr != nil {
		return s.execOneErr
	}
	if err := s.execSavepointCommand(ctx, "SAVEPOINT", len(s.savepoints)); err != nil {
		return err
	}
	p.undo, s.savepoints = s.OnSavepoint(), append(s.savepoints, p)
	return nil
}

func (s *StoreTx) releaseSavepoint(ctx context.Context, depth int) error {
	if err := s.execSavepointCommand(ctx, "RELEASE", depth); err != nil {
		return err
	}
	s.savepoints = s.savepoints[:depth]
	return nil
}

func (s *StoreTx) rollBackToSavepoint(ctx context.Context, depth int) error {
	// If the rollback fails, fail the whole transaction, because callers often ignore the error of a rollback.
	if s.fatalErr = s.execSavepointCommand(ctx, "ROLLBACK TO", depth); s.fatalErr == nil {
		s.savepoints[depth].undo()
		s.savepoints = s.savepoints[:depth+1]
		s.execOneErr = nil
	}
	return s.fatalErr
}

func (s *StoreTx) execSavepointCommand(ctx context.Context, verb string, depth int) error {
	_, err := s.Conn.exec(ctx, verb+" holon_"+strconv.Itoa(depth), nil)
	return err
}

// hasNestedTxDeeperThan reports whether a nested transaction is open that is deeper than the savepoint at depth.
func (s *StoreTx) hasNestedTxDeeperThan(depth int) bool {
	return slices.ContainsFunc(s.savepoints[depth+1:], func(p *savepoint) bool { return p.isNestedTx })
}

// nestedTx is a transaction inside another transaction, implemented as a savepoint.
type nestedTx struct {
	*StoreTx
	ctx       context.Context
	savepoint *savepoint
	// failure is the error of an ExecOne that has failed this transaction. It is set at the transaction's end.
	failure error
}

func (s *StoreTx) beginNested(ctx context.Context, level sql.IsolationLevel) (*nestedTx, error) {
	if level > s.Level {
		return nil, fmt.Errorf("begin at %s inside %s: %w", level, s.Level, errOuterLevel)
	}
	n := &nestedTx{StoreTx: s, ctx: ctx, savepoint: &savepoint{isNestedTx: true, wantsLowerLevel: cmp.Or(level, s.Level) < s.Level}}
	return n, s.withConn(ctx, func(ctx context.Context) error { return s.setSavepoint(ctx, n.savepoint) })
}

func (n *nestedTx) Commit() error   { return n.end(true) }
func (n *nestedTx) Rollback() error { return n.end(false) }

// end commits or rolls back the nested transaction.
//
// It does nothing once the nested transaction's context has ended. database/sql then calls Rollback from another goroutine, which
// could undo newer statements of the outer transaction. Instead the savepoint stays open, which makes the outer transaction fail.
func (n *nestedTx) end(commit bool) error {
	return n.withConn(n.ctx, func(ctx context.Context) (err error) {
		depth := slices.Index(n.savepoints, n.savepoint)
		if n.hasNestedTxDeeperThan(depth) {
			n.fatalErr = errNestedOverlap
			return n.fatalErr
		}
		if n.failure = n.execOneErr; commit && n.failure != nil {
			err = n.failure
		} else if commit {
			if err = n.releaseSavepoint(ctx, depth); err == nil { // PostgreSQL rejects RELEASE after a failed statement
				return nil
			}
		}
		if rollbackErr := n.rollBackToSavepoint(ctx, depth); rollbackErr != nil {
			return cmp.Or(err, rollbackErr)
		}
		return cmp.Or(err, n.releaseSavepoint(ctx, depth))
	})
}

func (n *nestedTx) shareThroughContext() (contextValue any, runInTx func(func() error) error) {
	return callctx.TransactionOf(n.ctx), func(work func() error) error { return work() }
}
