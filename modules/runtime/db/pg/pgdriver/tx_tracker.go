package pgdriver

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"time"
)

// trackedTx describes a transaction that may write. The zero value stands for none.
type trackedTx struct {
	began time.Time
	// isSerializable tells the level of the BEGIN. mayDiffer is true if a statement may have changed the level or the read-only mode.
	isSerializable, mayDiffer bool
}

// txTracker follows the transactions of one connection, so that the lockGuard can stop one from another goroutine.
type txTracker struct {
	mu sync.Mutex
	tx trackedTx
	// sendsCommit is true while a round trip with a COMMIT is under way, and sendsModuleStatement while it has a module's statement.
	sendsCommit, sendsModuleStatement bool
	// stopErr is set once the transaction was told to stop.
	stopErr error
}

// beforeRoundTrip records the statements that c is about to send. c.state must have their effects already.
func (t *txTracker) beforeRoundTrip(c *conn, steps []*pipelineStep) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, st := range steps {
		switch {
		case st.describeOnly:
		case st.kind == kindBegin:
			t.tx = newTrackedTx(st.text, c.pin)
			t.stopErr = nil
		case st.statement == commitCommand:
			t.sendsCommit = true
		case st.catalog != nil:
			t.sendsModuleStatement = true
		}
	}
	t.tx.mayDiffer = c.state.effects&(changesIsolation|asksForReadOnly) != 0
}

// newTrackedTx describes the transaction of a statement from beginStatement. pin may be nil.
func newTrackedTx(begin string, pin *Pin) trackedTx {
	if strings.HasSuffix(begin, "READ ONLY") {
		return trackedTx{}
	}
	isSerializableByDefault := begin == "BEGIN" && pin != nil && pin.isolation == sql.LevelSerializable
	return trackedTx{began: time.Now(), isSerializable: isSerializableByDefault || strings.HasSuffix(begin, "SERIALIZABLE")}
}

// afterRoundTrip records that the server has answered all statements. It waits for a running stop, whose request to cancel must not
// reach a later statement.
func (t *txTracker) afterRoundTrip(c *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sendsCommit, t.sendsModuleStatement = false, false
	if !c.inTransaction() {
		t.tx = trackedTx{}
	}
}

// current returns the open transaction, if it may be SERIALIZABLE and may write.
func (t *txTracker) current() (_ trackedTx, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.tx, !t.tx.began.IsZero() && (t.tx.isSerializable || t.tx.mayDiffer)
}

// stop makes tx fail with cause, unless it has ended. It cancels a running statement, and closes the connection, which also ends a
// transaction that is idle or has a savepoint.
//
// Once a COMMIT was sent, only the server's answer tells the outcome. So the connection stays open then, and only a module's statement
// ahead of that COMMIT is cancelled.
func (t *txTracker) stop(ctx context.Context, c *conn, tx trackedTx, cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.tx.began.Equal(tx.began) || t.sendsCommit && !t.sendsModuleStatement {
		return
	}
	t.stopErr = cause
	ctx, cancel := context.WithTimeout(ctx, cancelTimeout)
	defer cancel()
	_ = c.pg.CancelRequest(ctx) // if the transaction goes on, the next check stops it again
	if !t.sendsCommit {
		c.abort(cause)
		t.tx = trackedTx{}
	}
}

// causeOfCancellation returns the cause that was passed to stop, if err is the server's answer to that. Otherwise it returns nil.
func (t *txTracker) causeOfCancellation(err error) error {
	if errorCode(err) != codeQueryCanceled {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stopErr
}
