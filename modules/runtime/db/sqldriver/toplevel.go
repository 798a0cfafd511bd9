package sqldriver

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"sync"
	"time"

	"holon/transport/runtime/calls/callctx"
)

var (
	errRolledBack = errors.New("the transaction was rolled back")
	errEndedInUse = errors.New("the transaction was rolled back: commit it after storage.InTx has returned, not inside of its function")
)

// topLevelTx is a top-level transaction from BeginTx. A [Store] offers transactions only for the duration of a callback. So a
// goroutine blocks inside such a callback, and keeps the transaction open until the caller commits or rolls back.
type topLevelTx struct {
	handle  *Handle
	storeTx *StoreTx
	// contextValue is the value to put into a context, so that statements with that context join this transaction. It is nil for a
	// read-only transaction.
	contextValue any

	mu sync.Mutex
	// users counts the running statements and callbacks that are using the transaction. lastUsedAt is when the last of them returned.
	// mu guards users, lastUsedAt, ending and endErr.
	users      int
	lastUsedAt time.Time
	// ending is true once a commit or rollback was requested. endErr is the reason for the rollback, or nil for a commit. Both are set
	// only once. The channel released is closed after that request, as soon as the transaction is no longer in use.
	ending   bool
	endErr   error
	released chan struct{}

	// result is the outcome of the commit or rollback. It is set before done is closed.
	result error
	done   chan struct{}
}

// begin starts a top-level transaction, for a caller whose context carries none.
func (h *Handle) begin(ctx context.Context, o sql.TxOptions) (transaction, error) {
	t, err := h.beginTopLevelTx(ctx, o)
	if h.isPostgres {
		return &postgresTx{topLevelTx: t, ctx: ctx, options: o}, err
	}
	return t, err
}

// beginTopLevelTx starts a goroutine that begins a transaction and holds it open. It returns once the transaction has begun.
func (h *Handle) beginTopLevelTx(ctx context.Context, o sql.TxOptions) (*topLevelTx, error) {
	t := &topLevelTx{handle: h, released: make(chan struct{}), done: make(chan struct{})}
	begun := make(chan struct{})
	keepOpen := func(storeTx *StoreTx) error {
		t.storeTx, t.lastUsedAt = storeTx, time.Now()
		close(begun)
		return t.waitForEnd(ctx)
	}
	work := func() error {
		return h.write(ctx, WriteOptions{Origin: FromBeginTx, Level: o.Isolation}, func(ctx context.Context, storeTx *StoreTx) error {
			t.contextValue = callctx.TransactionOf(ctx)
			return keepOpen(storeTx)
		})
	}
	if o.ReadOnly {
		work = func() error { return h.withReadOnlyTx(ctx, o.Isolation, keepOpen) }
	}
	if !h.inFlight.Begin() {
		return nil, h.store.NotOpenError()
	}
	go func() {
		defer h.inFlight.End()
		t.result = work()
		close(t.done)
	}()
	select {
	case <-begun:
		return t, nil
	case <-t.done:
		return nil, t.result
	}
}

// waitForEnd blocks until a commit or rollback was requested and the transaction is no longer in use. It returns nil for a commit, and
// otherwise the reason for the rollback. It requests a rollback itself if the transaction stays idle for too long, or the handle
// stops.
func (t *topLevelTx) waitForEnd(ctx context.Context) error {
	h := t.handle
	timer := time.NewTimer(h.Timeouts.Idle)
	defer timer.Stop()
	for {
		select {
		case <-t.released:
			return t.endErr
		case <-h.stopCtx.Done():
			t.requestEnd(h.store.NotOpenError())
			<-t.released
		case <-timer.C:
			left := h.Timeouts.Idle - t.idleTime()
			if timer.Reset(left); left <= 0 {
				t.requestEnd(h.reportIdleTimeout(ctx))
				<-t.released
			}
		}
	}
}

func (t *topLevelTx) idleTime() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.users > 0 {
		return 0
	}
	return time.Since(t.lastUsedAt)
}

// requestEnd requests the end of the transaction: a commit if endErr is nil, and otherwise a rollback. Only the first call has an
// effect. inUse is true if a statement or callback is still using the transaction. A requested commit then becomes a rollback.
func (t *topLevelTx) requestEnd(endErr error) (inUse bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ending {
		if t.ending, t.endErr = true, endErr; t.users == 0 {
			close(t.released)
		} else {
			t.endErr = cmp.Or(endErr, errEndedInUse)
		}
	}
	return t.users > 0
}

// runInTx calls work, and keeps the transaction open until work returns.
func (t *topLevelTx) runInTx(work func() error) error {
	t.mu.Lock()
	if t.ending {
		defer t.mu.Unlock()
		return cmp.Or(t.endErr, ErrTxEnded)
	}
	t.users++
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.users, t.lastUsedAt = t.users-1, time.Now(); t.users == 0 && t.ending {
			close(t.released)
		}
	}()
	return t.handle.store.TranslateError(work())
}

func (t *topLevelTx) execute(ctx context.Context, c *statementCall) error {
	err := t.runInTx(func() error { return t.storeTx.execute(ctx, c) })
	if c.rows.isStreaming() {
		c.rows.translateError = t.handle.store.TranslateError
	}
	return err
}

func (t *topLevelTx) shareThroughContext() (contextValue any, runInTx func(func() error) error) {
	return t.contextValue, t.runInTx
}

func (t *topLevelTx) Commit() error {
	if inUse := t.requestEnd(nil); inUse {
		return t.endErr
	}
	<-t.done
	return t.result
}

// Rollback never fails: even if the database cannot be reached, an uncommitted transaction ends with its connection.
func (t *topLevelTx) Rollback() error {
	t.abort(errRolledBack)
	return nil
}

// abort rolls the transaction back. Later uses fail with cause.
func (t *topLevelTx) abort(cause error) {
	if inUse := t.requestEnd(cause); !inUse { // the caller itself may be using the transaction, and waiting would then deadlock
		<-t.done
	}
}
