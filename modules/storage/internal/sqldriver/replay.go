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

// maxReplay is how many bytes of statements, arguments and results a transaction keeps for a replay.
const maxReplay = 1 << 20

// replaying is a held transaction on PostgreSQL that survives conflicts where it can. Its caller's code cannot run again, but its
// statements can: if they give the same results in a new transaction, the caller would have done the same there, and goes on in it.
// GORM needs this, because it puts each write into a transaction of Begin.
type replaying struct {
	*held
	// begin starts another transaction, until ctx ends.
	begin func() (*held, error)
	ctx   context.Context

	// done are the statements so far, with copies of their arguments and results. off says that more has happened than they tell.
	done []call
	size int
	off  bool
}

var errDiffers = errors.New("a statement has another result now")

func (t *replaying) do(ctx context.Context, c *call) error {
	if err := t.retry(ctx, func() error { return t.held.do(ctx, c) }); err != nil {
		t.forget()
		return err
	}
	t.note(*c)
	return nil
}

func (t *replaying) Commit() error {
	return t.retry(t.ctx, func() error { return t.held.Commit() })
}

// share stops replays, because they would lack what others do in the transaction.
func (t *replaying) share() (member any, use func(func() error) error) {
	t.forget()
	return t.held.share()
}

func (t *replaying) forget() { t.done, t.off = nil, true }

// retry runs a step, and after a conflict again in a new transaction.
func (t *replaying) retry(ctx context.Context, step func() error) error {
	if t.off {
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
	if errors.Is(err, errDiffers) {
		return conflict
	}
	return err
}

func isConflict(err error) bool { return postgres.KindOf(err) == postgres.Again }

// replay runs the statements so far in a new transaction. If one has another result, that transaction ends with the conflict too.
func (t *replaying) replay(ctx context.Context, conflict error) error {
	next, err := t.begin()
	if err != nil {
		return err
	}
	t.held = next
	for _, was := range t.done {
		now := was
		err := next.do(ctx, &now)
		if isConflict(err) {
			return err
		}
		if err != nil || now.result != was.result || was.rows != nil && !was.rows.equal(now.rows) {
			next.abort(conflict)
			return errDiffers
		}
	}
	return nil
}

// note keeps a statement that has succeeded.
func (t *replaying) note(c call) {
	if t.off {
		return
	}
	t.size += len(c.text)
	for i, arg := range c.args {
		var fixed bool
		if c.args[i], fixed = frozen(arg); !fixed {
			t.forget()
			return
		}
		t.size += sizeOf(c.args[i])
	}
	if c.rows != nil {
		c.rows = new(*c.rows) // the caller's moves on
		for _, v := range c.rows.values {
			t.size += sizeOf(v)
		}
	}
	if t.done = append(t.done, c); t.size > maxReplay {
		t.forget()
	}
}

// frozen returns an argument in a form that its owner cannot change, and reports whether it has found one.
func frozen(arg any) (_ any, fixed bool) {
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
		value, fixed := frozen(v.Elem().Interface())
		if reflect.TypeOf(value) != v.Type().Elem() {
			return value, fixed
		}
		p := reflect.New(v.Type().Elem()) // a method of the pointer, such as MarshalJSON, may decide what is written
		p.Elem().Set(reflect.ValueOf(value))
		return p.Interface(), fixed
	case k == reflect.Slice && v.Type().Elem() == reflect.TypeFor[byte]():
		return reflect.ValueOf(bytes.Clone(v.Bytes())).Convert(v.Type()).Interface(), true
	default:
		return arg, k == reflect.Bool || k == reflect.String || v.CanInt() || v.CanUint() || v.CanFloat()
	}
}
