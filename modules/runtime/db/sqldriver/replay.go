package sqldriver

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"reflect"
	"time"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

// maxReplayBytes is how many bytes of statements, arguments and results a transaction keeps, so that it can run them again after a
// conflict.
const maxReplayBytes = 1 << 20

// replayingTx is a transaction from BeginTx that recovers from PostgreSQL's serialization conflicts where possible. GORM needs this,
// because it wraps each write in BeginTx.
//
// After a conflict, the driver runs the transaction's earlier statements again in a new transaction. If they return the same results,
// the caller's code would have acted the same way. The caller then continues in the new transaction, without noticing the conflict.
//
// That does not hold after an explicit lock. The rollback releases the lock, while the caller relies on it for more than these statements.
type replayingTx struct {
	*topLevelTx
	// begin starts a new transaction, to replace one that had a conflict. ctx is the context that was passed to BeginTx.
	begin func() (*topLevelTx, error)
	ctx   context.Context

	// history records the transaction's statements with their arguments and results, so that they can run again after a conflict.
	// replayDisabled is true once the history is incomplete: a statement has failed, has taken a lock or could not be recorded, or
	// the transaction was shared through a context.
	history        []statementCall
	historyBytes   int
	replayDisabled bool
	// holdsLock is true once a statement that requests a lock has succeeded.
	holdsLock bool
}

var errResultChanged = errors.New("a replayed statement returned a different result")

func (t *replayingTx) execute(ctx context.Context, c *statementCall) error {
	if err := t.retryOnConflict(ctx, func() error { return t.topLevelTx.execute(ctx, c) }); err != nil {
		t.disableReplay()
		return t.explainConflict(err)
	}
	err := t.storeTx.Conn.(sessionHolder).withSession(func(s *pgdriver.Session) error {
		t.holdsLock = s.MayHoldLock()
		return nil
	})
	c.values = callctx.EncodedValuesOf(ctx)
	t.recordForReplay(*c)
	return err
}

func (t *replayingTx) Commit() error {
	return t.explainConflict(t.retryOnConflict(t.ctx, func() error { return t.topLevelTx.Commit() }))
}

// explainConflict adds the remedy to a conflict behind a lock. It returns other errors unchanged.
func (t *replayingTx) explainConflict(err error) error {
	if !t.holdsLock || !isSerializationConflict(err) || t.storeTx.Level == sql.LevelReadCommitted {
		return err
	}
	const text = "a transaction of module %s had a conflict while it held a lock: begin it at READ COMMITTED, or use storage.Transact"
	return status.New(status.Unavailable, "storage_busy", text, t.handle.module).With(status.DetailRetryAfter, "1").WithCause(err)
}

// shareThroughContext lets a function run statements in this transaction through its context. Those statements are not recorded, so the
// transaction can no longer be retried after a serialization conflict.
func (t *replayingTx) shareThroughContext() (contextValue any, runInTx func(func() error) error) {
	t.disableReplay()
	return t.topLevelTx.shareThroughContext()
}

func (t *replayingTx) disableReplay() { t.history, t.replayDisabled = nil, true }

// retryOnConflict calls operation. After a serialization conflict, it runs the transaction's earlier statements again in a new transaction, and
// then calls operation again.
func (t *replayingTx) retryOnConflict(ctx context.Context, operation func() error) error {
	if t.replayDisabled {
		return operation()
	}
	var conflict error
	err := t.handle.store.RetryConflicts(ctx, func() (err error) {
		if conflict != nil {
			err = t.replay(ctx, conflict)
		}
		if err == nil {
			err = operation()
		}
		if isSerializationConflict(err) {
			conflict = err
			t.abort(err)
		}
		return err
	})
	if errors.Is(err, errResultChanged) {
		return conflict
	}
	return err
}

func isSerializationConflict(err error) bool { return postgres.KindOf(err) == postgres.Conflict }

// replay runs the recorded statements again in a new transaction. If a statement returns a different result than before, replay aborts
// the new transaction with the original conflict.
func (t *replayingTx) replay(ctx context.Context, conflict error) error {
	next, err := t.begin()
	if err != nil {
		return err
	}
	t.topLevelTx = next
	for _, original := range t.history {
		repeated := original
		err := next.execute(callctx.WithEncodedValues(ctx, original.values), &repeated)
		if isSerializationConflict(err) {
			return err
		}
		if err != nil || repeated.result != original.result || original.rows != nil && !original.rows.equal(repeated.rows) {
			next.abort(conflict)
			return errResultChanged
		}
	}
	return nil
}

// recordForReplay saves a successful statement, so that it can be run again after a conflict. It gives up on such replays if an argument cannot
// be copied, or if the saved statements grow too large.
func (t *replayingTx) recordForReplay(c statementCall) {
	if t.replayDisabled || c.rows.isStreaming() || t.holdsLock {
		t.disableReplay()
		return
	}
	t.historyBytes += len(c.text)
	for i, arg := range c.args {
		var copied bool
		if c.args[i], copied = copyArgument(arg); !copied {
			t.disableReplay()
			return
		}
		t.historyBytes += estimateSize(c.args[i])
	}
	if c.rows != nil {
		c.rows = new(*c.rows) // copy the position, because the caller advances the original
		for _, v := range c.rows.values {
			t.historyBytes += estimateSize(v)
		}
	}
	if t.history = append(t.history, c); t.historyBytes > maxReplayBytes {
		t.disableReplay()
	}
}

// copyArgument returns a copy of arg that the caller cannot change, and reports whether such a copy was possible.
func copyArgument(arg any) (_ any, copied bool) {
	v := reflect.ValueOf(arg)
	if !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
		return arg, true
	}
	switch a := arg.(type) {
	case time.Time:
		return a, true
	case driver.Valuer:
		value, err := a.Value()
		if b, ok := value.([]byte); ok {
			value = bytes.Clone(b)
		}
		return value, err == nil && driver.IsValue(value)
	}
	switch k := v.Kind(); {
	case k == reflect.Pointer:
		value, copied := copyArgument(v.Elem().Interface())
		if reflect.TypeOf(value) != v.Type().Elem() {
			return value, copied
		}
		p := reflect.New(v.Type().Elem()) // keep a pointer, because its methods, such as MarshalJSON, may decide the encoding
		p.Elem().Set(reflect.ValueOf(value))
		return p.Interface(), copied
	case k == reflect.Slice && v.Type().Elem() == reflect.TypeFor[byte]():
		return reflect.ValueOf(bytes.Clone(v.Bytes())).Convert(v.Type()).Interface(), true
	default:
		return arg, k == reflect.Bool || k == reflect.String || v.CanInt() || v.CanUint() || v.CanFloat()
	}
}
