package sqldriver

import (
	"bytes"
	"context"
	"database/sql/driver"
	"errors"
	"reflect"
	"time"

	"holon/modules/storage/postgres"
)

// maxReplayBytes is how many bytes of statements, arguments and results a transaction keeps for a replay.
const maxReplayBytes = 1 << 20

// replayingTx is a held transaction on PostgreSQL that survives conflicts where it can. Its caller's code cannot run again, but its
// statements can: if they give the same results in a new transaction, the caller would have done the same there, and goes on in it.
// GORM needs this, because it puts each write into a transaction of Begin.
type replayingTx struct {
	*heldTx
	// begin starts another transaction, until ctx ends.
	begin func() (*heldTx, error)
	ctx   context.Context

	// history are the statements so far, with copies of their arguments and results. off says that more has happened than they tell.
	history        []call
	historyBytes   int
	replayDisabled bool
}

var errResultChanged = errors.New("a replayed statement returned a different result")

func (t *replayingTx) execute(ctx context.Context, c *call) error {
	if err := t.retry(ctx, func() error { return t.heldTx.execute(ctx, c) }); err != nil {
		t.disableReplay()
		return err
	}
	t.record(*c)
	return nil
}

func (t *replayingTx) Commit() error {
	return t.retry(t.ctx, func() error { return t.heldTx.Commit() })
}

// join stops replays, because they would lack what others do in the transaction.
func (t *replayingTx) join() (contextValue any, use func(func() error) error) {
	t.disableReplay()
	return t.heldTx.join()
}

func (t *replayingTx) disableReplay() { t.history, t.replayDisabled = nil, true }

// retry runs a step, and after a conflict again in a new transaction.
func (t *replayingTx) retry(ctx context.Context, step func() error) error {
	if t.replayDisabled {
		return step()
	}
	var conflict error
	err := t.handle.store.Again(ctx, func() (err error) {
		if conflict != nil {
			err = t.replay(ctx, conflict)
		}
		if err == nil {
			err = step()
		}
		if isConflict(err) {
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

func isConflict(err error) bool { return postgres.KindOf(err) == postgres.Again }

// replay runs the statements so far in a new transaction. If one has another result, that transaction ends with the conflict too.
func (t *replayingTx) replay(ctx context.Context, conflict error) error {
	next, err := t.begin()
	if err != nil {
		return err
	}
	t.heldTx = next
	for _, original := range t.history {
		repeated := original
		err := next.execute(ctx, &repeated)
		if isConflict(err) {
			return err
		}
		if err != nil || repeated.result != original.result || original.rows != nil && !original.rows.equal(repeated.rows) {
			next.abort(conflict)
			return errResultChanged
		}
	}
	return nil
}

// record keeps a statement that has succeeded.
func (t *replayingTx) record(c call) {
	if t.replayDisabled {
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
		c.rows = new(*c.rows) // the caller's moves on
		for _, v := range c.rows.values {
			t.historyBytes += estimateSize(v)
		}
	}
	if t.history = append(t.history, c); t.historyBytes > maxReplayBytes {
		t.disableReplay()
	}
}

// copyArgument returns an argument in a form that its owner cannot change, and reports whether it has found one.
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
		p := reflect.New(v.Type().Elem()) // a method of the pointer, such as MarshalJSON, may decide what is written
		p.Elem().Set(reflect.ValueOf(value))
		return p.Interface(), copied
	case k == reflect.Slice && v.Type().Elem() == reflect.TypeFor[byte]():
		return reflect.ValueOf(bytes.Clone(v.Bytes())).Convert(v.Type()).Interface(), true
	default:
		return arg, k == reflect.Bool || k == reflect.String || v.CanInt() || v.CanUint() || v.CanFloat()
	}
}
