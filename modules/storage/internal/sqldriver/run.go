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

// ErrEnded is the error of a statement whose context has outlived its transaction.
var ErrEnded = errors.New("the transaction of this context has ended: do not keep the context of a transaction beyond its function")

var (
	errTransactionControl = errors.New("this statement would bypass the module's transaction: use storage.Transact or BeginTx, and send a SAVEPOINT by itself")
	errNestedLeftOpen     = errors.New("a nested transaction was neither committed nor rolled back, or its context ended: add `defer tx.Rollback()` after BeginTx")
	errNestedOverlap      = errors.New("nested transactions must end in the reverse order of their beginning: do not begin them on several goroutines")
	errReadOnly           = errors.New("the transaction is read-only, and this statement may write")
)

// Run is one run of a write function, as the statements that join it see it. They run one at a time.
type Run struct {
	Conn Conn
	// Mark notes what the function has asked to be done at the commit, such as sending events. undo drops what it has asked for since.
	Mark func() (undo func())
	// Interruptible lets a context end a statement that has begun. Otherwise that would undo the other writes of the transaction.
	Interruptible bool

	mu         sync.Mutex
	savepoints []*savepoint
	// fatalErr is why the run must not be committed. No statement runs after it is set.
	fatalErr error
}

// savepoint has a name if a SAVEPOINT statement has set it, and none if Begin has. The database knows it by its depth.
type savepoint struct {
	name       string
	isNestedTx bool
	undo       func()
}

// End waits for a running statement and refuses further ones. It returns an error if the run must not be committed.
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

// withConn runs work while nothing else uses the connection.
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
	if r.fatalErr = r.execSavepointCommand(ctx, "ROLLBACK TO", depth); r.fatalErr == nil { // callers often ignore the error of a rollback
		r.savepoints[depth].undo()
		r.savepoints = r.savepoints[:depth+1]
	}
	return r.fatalErr
}

func (r *Run) execSavepointCommand(ctx context.Context, verb string, depth int) error {
	_, err := r.Conn.ExecContext(ctx, verb+" holon_"+strconv.Itoa(depth))
	return err
}

func (r *Run) hasNestedTxAfter(depth int) bool {
	return slices.ContainsFunc(r.savepoints[depth+1:], func(p *savepoint) bool { return p.isNestedTx })
}

// nestedTx is a transaction inside a write function.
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

// end does nothing after the context has ended. database/sql then calls Rollback on a goroutine of its own, which must not undo what
// the function does meanwhile. The savepoint stays open, and so the whole function fails.
func (n *nestedTx) end(commit bool) error {
	return n.withConn(n.ctx, func(ctx context.Context) (err error) {
		depth := slices.Index(n.savepoints, n.savepoint)
		if n.hasNestedTxAfter(depth) {
			n.fatalErr = errNestedOverlap
			return n.fatalErr
		}
		if commit {
			if err = n.releaseSavepoint(ctx, depth); err == nil { // PostgreSQL refuses after a statement has failed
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
