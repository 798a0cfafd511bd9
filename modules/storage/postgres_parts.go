package storage

import (
	"cmp"
	"context"
	"slices"

	"holon/modules/storage/internal/pgdriver"
)

// writePart is one of the functions that a partRunner has run.
type writePart struct {
	// statements is nil unless the driver still held all of the part's statements when the part returned.
	statements *pgdriver.Part
	// The part's entries in writeRequest.afterCommit and writeRequest.commitStatements lie between these two indexes.
	callbacks, commitStatements [2]int
}

// partRunner runs the parts of one write on PostgreSQL, such as the handlers of a batch of events.
type partRunner struct{ request *writeRequest }

// run does the work of parts.Runner.RunParts.
func (pr partRunner) run(ctx context.Context, count int, run func(i int) error) (undone []int, err error) {
	r, all := pr.request, make([]writePart, count)
	r.runsParts = true
	defer func() { r.runsParts = false }()
	for i := range all {
		if all[i], err = pr.runPart(ctx, func() error { return run(i) }); err != nil {
			return nil, err
		}
	}
	if !r.errorsAreLate {
		return nil, nil
	}
	if err := pgdriver.WithSession(r.session.conn.Conn, func(s *pgdriver.Session) error { return s.Flush(ctx) }); err != nil {
		return nil, err
	}
	for i, p := range slices.Backward(all) {
		if p.statements != nil && p.statements.Failed {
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
	p.callbacks[0], p.commitStatements[0] = len(r.afterCommit), len(r.commitStatements)
	if err := r.session.withDriverSession((*pgdriver.Session).BeginPart); err != nil {
		return p, err
	}
	if err = run(); !r.errorsAreLate {
		return p, err
	}
	p.callbacks[1], p.commitStatements[1] = len(r.afterCommit), len(r.commitStatements)
	err = pgdriver.WithSession(r.session.conn.Conn, func(s *pgdriver.Session) error {
		if len(r.tallies) == 0 {
			p.statements = s.EndPart()
		}
		if p.statements == nil {
			return cmp.Or(err, s.Flush(ctx))
		}
		p.statements.Failed = err != nil
		return nil
	})
	return p, err
}
