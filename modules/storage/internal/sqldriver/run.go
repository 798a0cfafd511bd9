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
	errControls = errors.New("this statement would bypass the module's transaction: use storage.Transact or BeginTx, and send a SAVEPOINT by itself")
	errLeftOpen = errors.New("a nested transaction was neither committed nor rolled back, or its context ended: add `defer tx.Rollback()` after BeginTx")
	errOverlap  = errors.New("nested transactions must end in the reverse order of their beginning: do not begin them on several goroutines")
	errReadOnly = errors.New("the transaction is read-only, and this statement may write")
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
	// broken is why the run must not be committed. No statement runs after it is set.
	broken error
}

// savepoint has a name if a SAVEPOINT statement has set it, and none if Begin has. The database knows it by its depth.
type savepoint struct {
	name  string
	began bool
	undo  func()
}

// End waits for a running statement and refuses further ones. It returns an error if the run must not be committed.
func (r *Run) End() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.broken
	if err == nil && r.beganAfter(-1) {
		err = errLeftOpen
	}
	r.broken = ErrEnded
	return err
}

// use runs work while nothing else uses the connection.
func (r *Run) use(ctx context.Context, work func(context.Context) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := cmp.Or(r.broken, ctx.Err()); err != nil {
		return err
	}
	if !r.Interruptible && ctx.Done() != nil {
		ctx = context.WithoutCancel(ctx)
	}
	return work(ctx)
}

func (r *Run) do(ctx context.Context, c *call) error {
	return r.use(ctx, func(ctx context.Context) error {
		switch c.kind {
		case reads, writes:
			return c.on(ctx, r.Conn, whole)
		case setsSavepoint:
			return r.set(ctx, &savepoint{name: c.savepoint})
		case controls:
			return errControls
		default:
			return r.endNamed(ctx, c.statement)
		}
	})
}

// endNamed releases a savepoint of the innermost transaction, or rolls back to it.
func (r *Run) endNamed(ctx context.Context, st statement) error {
	for depth, p := range slices.Backward(r.savepoints) {
		switch {
		case p.began:
			return fmt.Errorf("the nested transaction has no savepoint %q", st.savepoint)
		case p.name != st.savepoint:
		case st.kind == releasesSavepoint:
			return r.release(ctx, depth)
		default:
			return r.rollBack(ctx, depth)
		}
	}
	return fmt.Errorf("the transaction has no savepoint %q", st.savepoint)
}

func (r *Run) set(ctx context.Context, p *savepoint) error {
	if err := r.send(ctx, "SAVEPOINT", len(r.savepoints)); err != nil {
		return err
	}
	p.undo, r.savepoints = r.Mark(), append(r.savepoints, p)
	return nil
}

func (r *Run) release(ctx context.Context, depth int) error {
	if err := r.send(ctx, "RELEASE", depth); err != nil {
		return err
	}
	r.savepoints = r.savepoints[:depth]
	return nil
}

func (r *Run) rollBack(ctx context.Context, depth int) error {
	if r.broken = r.send(ctx, "ROLLBACK TO", depth); r.broken == nil { // callers often ignore the error of a rollback
		r.savepoints[depth].undo()
		r.savepoints = r.savepoints[:depth+1]
	}
	return r.broken
}

func (r *Run) send(ctx context.Context, verb string, depth int) error {
	_, err := r.Conn.ExecContext(ctx, verb+" holon_"+strconv.Itoa(depth))
	return err
}

func (r *Run) beganAfter(depth int) bool {
	return slices.ContainsFunc(r.savepoints[depth+1:], func(p *savepoint) bool { return p.began })
}

// nested is a transaction inside a write function.
type nested struct {
	*Run
	ctx   context.Context
	point *savepoint
}

func (r *Run) begin(ctx context.Context) (*nested, error) {
	n := &nested{r, ctx, &savepoint{began: true}}
	return n, r.use(ctx, func(ctx context.Context) error { return r.set(ctx, n.point) })
}

func (n *nested) Commit() error   { return n.end(true) }
func (n *nested) Rollback() error { return n.end(false) }

// end does nothing after the context has ended. database/sql then calls Rollback on a goroutine of its own, which must not undo what
// the function does meanwhile. The savepoint stays open, and so the whole function fails.
func (n *nested) end(commit bool) error {
	return n.use(n.ctx, func(ctx context.Context) (err error) {
		depth := slices.Index(n.savepoints, n.point)
		if n.beganAfter(depth) {
			n.broken = errOverlap
			return n.broken
		}
		if commit {
			if err = n.release(ctx, depth); err == nil { // PostgreSQL refuses after a statement has failed
				return nil
			}
		}
		if failed := n.rollBack(ctx, depth); failed != nil {
			return cmp.Or(err, failed)
		}
		return cmp.Or(err, n.release(ctx, depth))
	})
}

func (n *nested) share() (member any, use func(func() error) error) {
	return contract.TransactionOf(n.ctx), func(work func() error) error { return work() }
}
