package storage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"holon/modules/storage/internal/parts"
	"holon/modules/storage/internal/pgdriver"
)

// writePart is one of the functions that a partRunner has run.
type writePart struct {
	// statements is nil unless the driver still held all of the part's statements when the part returned.
	statements *pgdriver.Part
	// The part's entries in writeRequest.afterCommit and writeRequest.commitStatements lie between these two indexes.
	callbacks, commitStatements [2]int
}

// hasFailed reports whether the part is known to be undone.
func (p writePart) hasFailed() bool { return p.statements != nil && p.statements.Failed }

// optionalPartsTime is for how long a write starts optional parts. So slow handlers of one event key do not hold the other keys.
const optionalPartsTime = 50 * time.Millisecond

// partRunner runs the parts of one write, such as the handlers of a batch of events.
//
// A batch of event handlers is one write, whose parts can fail separately. If a handler could notice the others or leave something to them,
// the batch is rolled back before the next handler begins. For the next 30 s, each handler has its own transaction.
//
// On PostgreSQL, the driver holds back the statements of each handler that only writes. It sends the statements after one savepoint, and
// sends them again without a part whose data the server rejects. So such a failure makes no other handler run again. A handler that has
// read or has used a Tally cannot be left out, so its failure fails the batch. So does a rejected statement that optional parts follow.
//
// The rejected handler runs again, and then gets the error. After a conflict or a timeout, all handlers of the batch run again, and for the
// next 1 to 30 s each statement is sent at once. A query or a call of RowsAffected in a handler waits for the server, and gets the true
// result. Such handlers, and slow statements, run in eight small transactions at once, unless most of those transactions change the same
// rows.
type partRunner struct {
	request   *writeRequest
	pipelined bool
}

// run does the work of parts.Runner.RunParts.
func (pr partRunner) run(ctx context.Context, count, independent int, run func(i int) error) (undone []int, err error) {
	if count == 1 {
		return nil, run(0)
	}
	r, all, began := pr.request, make([]writePart, count), time.Now()
	outside := &r.db.outside
	runsOptional, statements := count > independent, outside.statements.Load()
	if runsOptional {
		if runsOptional, err = outside.expectsNone(ctx, r); err != nil {
			return nil, err
		}
	}
	for i := range all {
		if i >= independent {
			if err := r.flushTallies(); err != nil {
				return nil, err
			}
			if !runsOptional || r.hasWorkAtCommit || outside.statements.Load() != statements || time.Since(began) > optionalPartsTime {
				all, undone = all[:len(all)-1], append(undone, i)
				continue
			}
		}
		if err := pr.checkShareable(ctx, false); err != nil {
			return nil, err
		}
		if all[i], err = pr.runPart(ctx, func() error { return run(i) }); err != nil {
			return nil, err
		}
		runsOptional = runsOptional && !all[i].hasFailed()
	}
	if err := pr.checkShareable(ctx, true); err != nil {
		return nil, err
	}
	for i, p := range slices.Backward(all) {
		if p.hasFailed() {
			if len(all) > max(independent, i+1) {
				return nil, errors.New("the server has rejected a statement on which later parts of the write may depend")
			}
			r.afterCommit = slices.Delete(r.afterCommit, p.callbacks[0], p.callbacks[1])
			r.commitStatements = slices.Delete(r.commitStatements, p.commitStatements[0], p.commitStatements[1])
			undone = append(undone, i)
		}
	}
	if len(all) > independent {
		err = outside.check(ctx, r, statements, 0)
	}
	return undone, err
}

// checkShareable fails unless the parts so far would have done the same in transactions of their own, and have left nothing behind. At
// the end of all parts, it also sends the delayed statements.
func (pr partRunner) checkShareable(ctx context.Context, atEnd bool) (err error) {
	r, shareable := pr.request, true
	if r.sqlTx != nil {
		shareable, err = r.sqlTx.IsShareable()
	}
	switch {
	case err != nil || !shareable:
	case r.session == nil:
		shareable = !r.sqliteSession.separatesWrites
	default:
		err = pgdriver.WithSession(r.session.conn.Conn, func(s *pgdriver.Session) (err error) {
			if shareable = s.IsShareable(); shareable && atEnd {
				shareable, err = s.FlushShared(ctx)
			}
			return err
		})
	}
	if err == nil && !shareable {
		return parts.ErrNotShareable
	}
	return err
}

// runPart runs one part of a write. If the part has sent a statement or used a [Tally], it cannot be undone by itself. Its remaining
// statements are then sent at once, so that an error stops the write before the next part runs.
func (pr partRunner) runPart(ctx context.Context, run func() error) (p writePart, err error) {
	r := pr.request
	if r.session == nil {
		return p, run()
	}
	p.callbacks[0], p.commitStatements[0] = len(r.afterCommit), len(r.commitStatements)
	if pr.pipelined {
		_ = r.session.withDriverSession((*pgdriver.Session).BeginPart) // if the session is closed, the call below fails
	}
	err = run()
	p.callbacks[1], p.commitStatements[1] = len(r.afterCommit), len(r.commitStatements)
	err = pgdriver.WithSession(r.session.conn.Conn, func(s *pgdriver.Session) error {
		if p.statements = s.EndPart(len(r.tallies) == 0); p.statements == nil {
			return cmp.Or(err, s.Flush(ctx))
		}
		p.statements.Failed = err != nil
		return nil
	})
	return p, err
}
