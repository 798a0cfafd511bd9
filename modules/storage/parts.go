package storage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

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

// partRunner runs the parts of one write: the handlers of a batch of events, in a module that shares commits.
//
// On PostgreSQL, the driver holds back the statements of each handler that only writes. It sends the statements after one savepoint, and
// sends them again without a part whose data the server rejects. So such a failure makes no other handler run again. A handler that has
// read or has used a Tally cannot be left out, so its failure fails the batch. So does a rejected statement that optional parts follow.
//
// A query or a call of RowsAffected in a handler waits for the server, and gets the true result.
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
	runsOptional := true
	for i := range all {
		if i >= independent {
			if err := r.flushTallies(); err != nil {
				return nil, err
			}
			if !runsOptional || time.Since(began) > optionalPartsTime {
				all, undone = all[:len(all)-1], append(undone, i)
				continue
			}
		}
		if all[i], err = pr.runPart(ctx, func() error { return run(i) }); err != nil {
			return nil, err
		}
		runsOptional = runsOptional && !all[i].hasFailed()
	}
	if r.session != nil {
		if err := pgdriver.WithSession(r.session.conn.Conn, func(s *pgdriver.Session) error { return s.Flush(ctx) }); err != nil {
			return nil, err
		}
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
	return undone, nil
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
