package storage

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/tracedetail"
)

// quietPeriod is for how long there must be no outside read before the events of a key share a transaction again.
const quietPeriod = time.Second

var errOutsideRead = errors.New("a read outside the transaction may have missed the writes of earlier events")

// outsideReadDetector notices reads that may come from an event handler, but are not in its transaction. Such a handler expects the earlier
// events of its key to be committed, so it must not share a transaction with them.
//
// The detector cannot tell who reads. It suspects each statement of the module that belongs to no request or job, and each connection that
// holon has not opened. A false alarm costs only time.
type outsideReadDetector struct {
	// statements counts the module's suspected statements.
	statements atomic.Uint64
	// alarm is nil unless the last check has found a read.
	alarm   atomic.Pointer[outsideReadAlarm]
	logOnce sync.Once
}

// outsideReadAlarm has the time of a failed check, and the count of suspected statements at that time.
type outsideReadAlarm struct {
	at         time.Time
	statements uint64
}

// observe is called for each statement of the module outside a transaction.
func (d *outsideReadDetector) observe(ctx context.Context) {
	if !tracedetail.IsRequest(ctx) && contract.CauseOf(ctx) == "" && contract.KeyScopeOf(ctx) == nil {
		d.statements.Add(1)
	}
}

// expectsNone reports whether check would notice an outside read during r, and is likely to find none.
func (d *outsideReadDetector) expectsNone(ctx context.Context, r *writeRequest) (bool, error) {
	if ok, err := r.db.engine.seesOtherClients(r); !ok {
		return false, err
	}
	alarm := d.alarm.Load()
	if alarm == nil || time.Since(alarm.at) < quietPeriod {
		return alarm == nil, nil
	}
	if err := d.check(ctx, r, alarm.statements, quietPeriod); err != nil && !errors.Is(err, errOutsideRead) {
		return false, err
	}
	return d.alarm.CompareAndSwap(alarm, nil), nil // a failed check has replaced the alarm
}

// check returns errOutsideRead if the count of suspected statements has changed, or if another client may have read during r's transaction
// or within margin before it.
func (d *outsideReadDetector) check(ctx context.Context, r *writeRequest, statements uint64, margin time.Duration) (err error) {
	reader := "a statement without the context of a request or a handler"
	if d.statements.Load() == statements {
		if reader, err = r.db.engine.findOtherClient(ctx, r, margin); reader == "" || err != nil {
			return err
		}
	}
	d.alarm.Store(&outsideReadAlarm{time.Now(), d.statements.Load()})
	d.logOnce.Do(func() {
		r.db.log.InfoContext(ctx, "the events of a key commit one at a time while a handler may read outside its transaction", "reader", reader,
			"hint", "pass the handler's context to the module's *sql.DB; give a PostgreSQL client that no handler uses the application_name holon-ignore")
	})
	return errOutsideRead
}
