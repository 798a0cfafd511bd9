package storage

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/sqlitefile"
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
	hidden := r.db.adopted != "" // the application's own pool is expected to read adopted tables
	if e, onSQLite := r.db.engine.(*sqliteEngine); onSQLite {
		hidden = sqlitefile.WasOpenedByProgram(e.file.path)
	} else if err := r.session.withDriverSession(func(s *pgdriver.Session) { hidden = hidden || !pgdriver.SeesOtherClients(s) }); err != nil {
		return false, err
	}
	alarm := d.alarm.Load()
	if hidden || alarm == nil || time.Since(alarm.at) < quietPeriod {
		return !hidden && alarm == nil, nil
	}
	if err := d.check(ctx, r, alarm.statements, quietPeriod); err != nil && !errors.Is(err, errOutsideRead) {
		return false, err
	}
	return d.alarm.CompareAndSwap(alarm, nil), nil // a failed check has replaced the alarm
}

// check returns errOutsideRead if the count of suspected statements has changed, or if another client may have read since lookBack before the
// start of r's transaction.
func (d *outsideReadDetector) check(ctx context.Context, r *writeRequest, statements uint64, lookBack time.Duration) (err error) {
	var reader string
	switch e, onSQLite := r.db.engine.(*sqliteEngine); {
	case d.statements.Load() != statements:
		reader = "a statement without the context of a request or a handler"
	case !onSQLite:
		err = pgdriver.WithSession(r.session.conn.Conn, func(s *pgdriver.Session) (err error) {
			reader, err = pgdriver.FindOtherClient(ctx, s, lookBack)
			return err
		})
	case sqlitefile.WasOpenedByProgram(e.file.path):
		reader = "a connection that the program has opened to the module's file"
	}
	if reader == "" || err != nil {
		return err
	}
	d.alarm.Store(&outsideReadAlarm{time.Now(), d.statements.Load()})
	d.logOnce.Do(func() {
		r.db.log.InfoContext(ctx, "the events of a key commit one at a time while a handler may read outside its transaction", "reader", reader,
			"hint", "pass the handler's context to the module's *sql.DB; give a PostgreSQL client that no handler uses the application_name holon-ignore")
	})
	return errOutsideRead
}
