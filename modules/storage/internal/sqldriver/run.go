package sqldriver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"holon/transport/contract"
)

// ErrTxEnded is returned for a statement whose context has outlived its transaction.
var ErrEnded = errors.New("the transaction of this context has ended: do not keep the context of a transaction beyond its function")

var (
	errTransactionControl = errors.New("this statement would bypass the module's transaction: use storage.Transact or BeginTx, and send a SAVEPOINT by itself")
	errNestedLeftOpen     = errors.New("a nested transaction was neither committed nor rolled back, or its context ended: add `defer tx.Rollback()` after BeginTx")
	errNestedOverlap      = errors.New("nested transactions must end in the reverse order of their beginning: do not begin them on several goroutines")
	errReadOnly           = errors.New("the transaction is read-only, and this statement may write")
)

// StoreTx is an open transaction of the store: one execution of a write function, or a read-only transaction. It runs the statements
// that join it one at a time, and tracks their savepoints.
type Run struct {
	Conn Conn
	// OnSavepoint is called for each new savepoint. After a rollback to that savepoint, undo must discard what the write function has
	// scheduled for the commit since then, such as events.
	Mark func() (undo func())
	// Interruptible lets a context cancel a running statement. It is off for most writes, because the cancellation would roll back the
	// other writes that share the database transaction.
	Interruptible bool

	mu         sync.Mutex
	savepoints []*savepoint
	// fatalErr is the reason why the transaction must not be committed. No statement runs after it is set.
	fatalErr error
}

// savepoint is set by a SAVEPOINT statement, which gives it a name, or by a nested transaction. Its name in the database is derived
// from its depth.
type savepoint struct {
	name       string
	isNestedTx bool
	undo       func()
}

// End waits for a running statement and rejects further ones. It returns an error if the transaction must not be committed.
func (r *Run) End() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.fatalErr
	if err == nil && r.hasNestedTxAfter(-1) {
		err = errNestedLeftOpen
	}
	r.fatalErr = ErrEnded
	return err
}

// withConn calls work with exclusive use of the connection.
func (r *Run) withConn(ctx context.Context, work func(context.Context) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := cmp.Or(r.fatalErr, ctx.Err()); err != nil {
		return err
	}
	if !r.Interruptible && ctx.Done() != nil {
		ctx = context.WithoutCancel(ctx)
	}
	return work(ctx)
}

func (r *Run) execute(ctx context.Context, c *call) error {
	return r.withConn(ctx, func(ctx context.Context) error {
		switch c.kind {
		case kindRead, kindWrite:
			return c.runOn(ctx, r.Conn, noByteLimit)
		case kindSavepoint:
			return r.setSavepoint(ctx, &savepoint{name: c.savepoint})
		case kindTransactionControl:
			return errTransactionControl
		default:
			return r.endNamedSavepoint(ctx, c.statement)
		}
	})
}

// endNamedSavepoint releases a savepoint of the innermost transaction, or rolls back to it.
func (r *Run) endNamedSavepoint(ctx context.Context, st statement) error {
	for depth, p := range slices.Backward(r.savepoints) {
		switch {
		case p.isNestedTx:
			return fmt.Errorf("the nested transaction has no savepoint %q", st.savepoint)
		case p.name != st.savepoint:
		case st.kind == kindRelease:
			return r.releaseSavepoint(ctx, depth)
		default:
			return r.rollBackTo(ctx, depth)
		}
	}
	return fmt.Errorf("the transaction has no savepoint %q", st.savepoint)
}

func (r *Run) setSavepoint(ctx context.Context, p *savepoint) error {
	if err := r.execSavepointCommand(ctx, "SAVEPOINT", len(r.savepoints)); err != nil {
		return err
	}
	p.undo, r.savepoints = r.Mark(), append(r.savepoints, p)
	return nil
}

func (r *Run) releaseSavepoint(ctx context.Context, depth int) error {
	if err := r.execSavepointCommand(ctx, "RELEASE", depth); err != nil {
		return err
	}
	r.savepoints = r.savepoints[:depth]
	return nil
}

func (r *Run) rollBackTo(ctx context.Context, depth int) error {
	// a failure is fatal, because callers often ignore the error of a rollback
	if r.fatalErr = r.execSavepointCommand(ctx, "ROLLBACK TO", depth); r.fatalErr == nil {
		r.savepoints[depth].undo()
		r.savepoints = r.savepoints[:depth+1]
	}
	return r.fatalErr
}

func (r *Run) execSavepointCommand(ctx context.Context, verb string, depth int) error {
	_, err := r.Conn.ExecContext(ctx, verb+" holon_"+strconv.Itoa(depth))
	return err
}

// hasNestedTxAfter reports whether a nested transaction is open that is deeper than the savepoint at depth.
func (r *Run) hasNestedTxAfter(depth int) bool {
	return slices.ContainsFunc(r.savepoints[depth+1:], func(p *savepoint) bool { return p.isNestedTx })
}

// nestedTx is a transaction inside a write function, implemented as a savepoint.
type nestedTx struct {
	*Run
	ctx       context.Context
	savepoint *savepoint
}

func (r *Run) beginNested(ctx context.Context) (*nestedTx, error) {
	n := &nestedTx{r, ctx, &savepoint{isNestedTx: true}}
	return n, r.withConn(ctx, func(ctx context.Context) error { return r.setSavepoint(ctx, n.savepoint) })
}

func (n *nestedTx) Commit() error   { return n.end(true) }
func (n *nestedTx) Rollback() error { return n.end(false) }

// end commits or rolls back the nested transaction. It does nothing after the context has ended: database/sql then calls Rollback from
// another goroutine, which must not undo what the write function does meanwhile. The savepoint stays open in that case, so the whole
// write function fails.
func (n *nestedTx) end(commit bool) error {
	return n.withConn(n.ctx, func(ctx context.Context) (err error) {
		depth := slices.Index(n.savepoints, n.savepoint)
		if n.hasNestedTxAfter(depth) {
			n.fatalErr = errNestedOverlap
			return n.fatalErr
		}
		if commit {
			if err = n.releaseSavepoint(ctx, depth); err == nil { // PostgreSQL rejects RELEASE after a failed statement
				return nil
			}
		}
		if rollbackErr := n.rollBackTo(ctx, depth); rollbackErr != nil {
			return cmp.Or(err, rollbackErr)
		}
		return cmp.Or(err, n.releaseSavepoint(ctx, depth))
	})
}

func (n *nestedTx) join() (contextValue any, use func(func() error) error) {
	return contract.TransactionOf(n.ctx), func(work func() error) error { return work() }
}
