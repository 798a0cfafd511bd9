package storage

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"holon/modules/storage/postgres"
)

// patience is how long work that others have come before is run again, when its caller has no less.
const patience = 10 * time.Second

// write runs a request in a transaction of its own, and again as long as others come first.
func (s *server) write(ctx context.Context, r *request) error {
	queued := time.Now()
	var slot *writeSlot
	select {
	case slot = <-s.free:
	case <-ctx.Done():
		s.db.metrics.abandoned.Inc()
		return s.db.left(ctx.Err())
	}
	defer func() { s.free <- slot }()
	m, began := s.db.metrics, time.Now()
	m.wait.Observe(began.Sub(queued).Seconds())
	r.slot = slot.n
	err := s.again(ctx, func(ctx context.Context, seen *postgres.Seen) error { return s.attempt(ctx, seen, slot, r) })
	m.commit.Observe(time.Since(began).Seconds())
	if r.err = err; err != nil {
		m.failed.Inc()
	} else {
		m.commits.Inc()
		m.committed.Inc()
		m.batch.Observe(1)
	}
	r.committed()
	r.err = nil
	return err
}

// attempt runs a request, and once more on a new connection when the old one turned out to be lost and nothing of it was kept.
func (s *server) attempt(ctx context.Context, seen *postgres.Seen, slot *writeSlot, r *request) error {
	old := slot.conn != nil
	err := s.transact(ctx, seen, slot, r)
	if lost, unknown := errors.AsType[*unknownError](err); unknown {
		switch s.findOut(ctx, slot, r) {
		case kept:
			return nil
		case undone:
			old, err = true, lost.cause
		case untold:
		}
	}
	if _, unknown := errors.AsType[*unknownError](err); old && postgres.KindOf(err) == postgres.Away && !unknown {
		err = s.transact(ctx, seen, slot, r)
	}
	return err
}

// fate is what became of a transaction whose commit was not answered.
type fate int

const (
	untold fate = iota
	kept
	undone
)

// findOut asks the server, once it is back, what became of a request. One without a statement that proves it stays unknown, and so
// does one that the primary has and its synchronous standby does not confirm.
func (s *server) findOut(ctx context.Context, slot *writeSlot, r *request) fate {
	at := slices.IndexFunc(r.last, func(l postgres.Last) bool { return l.Proof != "" })
	if at < 0 {
		return untold
	}
	ctx, cancel := context.WithDeadline(ctx, s.patienceOf(ctx))
	defer cancel()
	for {
		s.drop(slot)
		if err := s.connect(ctx, slot); err == nil {
			session := postgres.Session{Conn: slot.conn.Conn}
			if err = session.Begin(true); err == nil {
				// While the server still commits, this waits for it.
				_, err = slot.conn.ExecContext(ctx, r.last[at].Proof, r.last[at].Proven...)
			}
			if postgres.IsUnique(err) {
				if session.Confirm(ctx) == nil {
					return kept
				}
				s.drop(slot)
				return untold
			}
			if session.Rollback(ctx) != nil {
				s.drop(slot)
			}
			if err == nil {
				return undone
			}
		}
		select {
		case <-ctx.Done():
			return untold
		case <-time.After(awaitEvery / 10):
		}
	}
}

// patienceOf returns until when a caller waits.
func (s *server) patienceOf(ctx context.Context) time.Time {
	over := time.Now().Add(patience)
	if end, has := ctx.Deadline(); has && end.Before(over) {
		return end
	}
	return over
}

func (s *server) transact(ctx context.Context, seen *postgres.Seen, slot *writeSlot, r *request) error {
	clear(r.after)
	clear(r.last)
	r.after, r.last = r.after[:0], r.last[:0]
	postgres.Forget(ctx) // or the loss of an old connection would be taken for the reason of what the function returns now
	if err := s.connect(ctx, slot); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // a statement that is cut short would cost the connection; the server bounds its time
	r.ctx = transactionOf(ctx, r)
	session, ended := postgres.Session{Conn: slot.conn.Conn}, false
	defer func() {
		if !ended { // the function has ended this goroutine
			s.drop(slot)
		}
	}()
	err := session.Begin(ctx.Value(freeing{}) != nil)
	if err == nil {
		if err = r.call(); err == nil {
			if err = session.Commit(ctx, r.last); postgres.KindOf(err) == postgres.Away {
				err = &unknownError{err}
			}
		}
	}
	ended = true
	switch kind := postgres.KindOf(err); {
	case err == nil || kind == postgres.Other && postgres.KindOf(seen.Err()) == postgres.Other:
		return s.confirm(ctx, slot, err)
	case kind == postgres.Away || session.Rollback(ctx) != nil:
		s.drop(slot)
	}
	return err
}

// confirm returns the outcome of a write function once a failover cannot change what the function has read. Its own error counts too:
// a caller may take "it is there already" for success. This must be the connection that it ran on, as another may be to a new primary.
func (s *server) confirm(ctx context.Context, slot *writeSlot, outcome error) error {
	err := postgres.Session{Conn: slot.conn.Conn}.Confirm(ctx)
	if err == nil {
		return outcome
	}
	if s.drop(slot); outcome == nil {
		return &unknownError{err}
	}
	return err
}

// look runs reads. After the server was away each connection of the pool finds out for itself.
func (s *server) look(ctx context.Context, work func(context.Context) error) (err error) {
	for range serverReaders + 1 {
		err = s.again(ctx, func(ctx context.Context, _ *postgres.Seen) error { return work(ctx) })
		if !postgres.Lost(err) || !postgres.WasConnected(err) {
			break
		}
	}
	return err
}

// again runs work, and once more when the server says that others have come first. What the work itself returns may hide that.
func (s *server) again(ctx context.Context, work func(context.Context, *postgres.Seen) error) error {
	over := s.patienceOf(ctx)
	for pause := time.Millisecond; ; pause = min(2*pause, 250*time.Millisecond) {
		watched, seen := postgres.Watch(ctx)
		err := work(watched, seen)
		if err == nil {
			return nil
		}
		cause := err
		if saw := seen.Err(); saw != nil && postgres.KindOf(saw) != postgres.Other {
			cause = saw
		}
		_, unknown := errors.AsType[*unknownError](err)
		if kind := postgres.KindOf(cause); kind != postgres.Again || unknown {
			if kind != postgres.Other && !errors.Is(err, cause) {
				err = cause
			}
			return err
		}
		wait := pause/2 + rand.N(pause)
		if time.Now().Add(wait).After(over) || ctx.Err() != nil {
			return cause
		}
		s.db.metrics.retries.Inc()
		s.retries.Add(1)
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return cause
		}
	}
}

// unknownError is a commit that was not confirmed: the connection was lost, or the wait for the standby was cancelled.
type unknownError struct{ cause error }

func (e *unknownError) Error() string { return "the commit was not confirmed: " + e.cause.Error() }
func (e *unknownError) Unwrap() error { return e.cause }
