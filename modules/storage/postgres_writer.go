package storage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/postgres"
	"holon/transport/wake"
)

// postgresWriter runs write functions on PostgreSQL, each on its caller's goroutine, and commits them alone or in groups.
type postgresWriter struct {
	module  string
	pools   *sessions
	lease   *lease
	retrier *conflictRetrier
	metrics *metrics

	slots []*writeSlot
	// free are the slots that no write function has now.
	free   chan *writeSlot
	groups groups
}

// writeSlot is a session that writes, and the number of the queries that are bound to it.
type writeSlot struct {
	n    int
	conn *pinned
}

// use runs work with the slot's session, while database/sql does nothing with it.
func (slot *writeSlot) use(work func(*pgdriver.Session)) error {
	return pgdriver.SessionOf(slot.conn.Conn, func(session *pgdriver.Session) error {
		work(session)
		return nil
	})
}

// init creates the slots, so that n write functions can run at once.
func (s *postgresWriter) init(n int) {
	if n < 1 {
		n = defaultWriters
	}
	s.slots, s.free = make([]*writeSlot, n), make(chan *writeSlot, n)
	for i := range s.slots {
		s.slots[i] = &writeSlot{n: i}
	}
	s.groups = groups{module: s.module, pools: s.pools, commitSession: s.commit, size: batchLimit}
}

// connect gives each slot a session, and returns the sessions in the order of the slots.
func (s *postgresWriter) connect(ctx context.Context) (conns []DBTX, err error) {
	for _, slot := range s.slots {
		conn, err := s.pools.writing.Conn(ctx)
		if err != nil {
			return nil, err
		}
		slot.conn = &pinned{Conn: conn}
		conns = append(conns, numbered{slot.conn})
		s.free <- slot
	}
	return conns, nil
}

// disconnect waits for the groups that are being committed, and closes the sessions of the slots. No write may be running.
func (s *postgresWriter) disconnect() (err error) {
	s.groups.running.Wait()
	for _, slot := range s.slots {
		if slot.conn != nil {
			err, slot.conn = errors.Join(err, slot.conn.Close()), nil
		}
	}
	for len(s.free) > 0 {
		<-s.free
	}
	return err
}

// write runs a request, and again as long as others come first.
func (s *postgresWriter) write(ctx context.Context, r *request) error {
	m := s.metrics
	r.guesses, r.queued, r.begun = r.repeats, time.Now(), time.Time{}
	var err error
	if r.once {
		err = s.attempt(ctx, r)
	} else {
		err = s.retrier.again(ctx, func() error { return s.attempt(ctx, r) })
	}
	if r.begun.IsZero() && ctx.Err() != nil {
		m.abandoned.Inc()
		return left(s.module, ctx.Err())
	}
	if !r.begun.IsZero() {
		m.wait.Observe(r.begun.Sub(r.queued).Seconds())
		m.commit.Observe(time.Since(r.begun).Seconds())
	}
	if r.err = err; err != nil {
		m.failed.Inc()
	} else {
		m.committed.Inc()
	}
	r.committed()
	r.err = nil
	return err
}

// attempt runs a request; once more without guesses if they did not hold, and once more if its connection was lost and nothing was kept.
func (s *postgresWriter) attempt(ctx context.Context, r *request) error {
	for reconnected := false; ; {
		guessed := r.guesses
		err := s.transact(ctx, r)
		if lost, unknown := errors.AsType[*unknownError](err); unknown {
			switch s.findOut(ctx, lost.mark, r.last) {
			case kept:
				return nil
			case undone:
				err = lost.cause
			case untold:
				return err
			}
		}
		switch kind := postgres.KindOf(err); {
		case kind == postgres.Other && guessed && errors.Is(err, pgdriver.ErrGuess):
			r.guesses = false
			s.retrier.retried()
		case kind == postgres.Away && postgres.WasConnected(err) && !reconnected && !r.once:
			reconnected, r.guesses = true, false // statements that travel together may have been too slow for one answer
		default:
			return err
		}
	}
}

// transact runs a request's function once, and commits what it has written.
func (s *postgresWriter) transact(ctx context.Context, r *request) error {
	if err := s.lease.mayWrite(ctx); err != nil {
		return err
	}
	held, err := s.call(ctx, r)
	if held == nil {
		return err
	}
	return s.groups.commit(ctx, held, r.last)
}

// call runs a request's function. It returns the function's statements if a group can commit them, and else the outcome.
func (s *postgresWriter) call(ctx context.Context, r *request) (held *pgdriver.Held, err error) {
	var slot *writeSlot
	select {
	case slot = <-s.free:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { // also when the function ends this goroutine
		_ = slot.use((*pgdriver.Session).End) // a session that is closed has ended
		s.free <- slot
	}()
	loose := ctx.Value(freeing{}) != nil
	closed := slot.use(func(session *pgdriver.Session) {
		if session.Begin(loose, r.guesses); !r.guesses {
			err = session.Reserve(ctx)
		}
	})
	if err := cmp.Or(closed, err); err != nil {
		return nil, err
	}
	if r.begun.IsZero() {
		r.begun = time.Now()
	}
	clear(r.after)
	clear(r.last)
	ctx = context.WithoutCancel(ctx) // a statement that is cut short would cost the connection; the server bounds its time
	r.after, r.last, r.ctx = r.after[:0], r.last[:0], transactionOf(ctx, r)
	r.slot, r.session = slot.n, slot
	err = r.call()
	closed = slot.use(func(session *pgdriver.Session) {
		if err == nil && !loose {
			held = session.Detach()
		}
		if held == nil {
			err = s.conclude(ctx, session, r.last, err)
		}
	})
	return held, cmp.Or(closed, err)
}

// conclude ends the transaction of one function, which has returned own.
func (s *postgresWriter) conclude(ctx context.Context, session *pgdriver.Session, last []pgdriver.Last, own error) error {
	err := own
	if wrong := session.Flush(ctx); own == nil || errors.Is(wrong, pgdriver.ErrGuess) {
		err = wrong
	}
	if err == nil {
		err = s.commit(ctx, session, last, 1)
	}
	if _, unknown := errors.AsType[*unknownError](err); err == nil || unknown {
		return err
	}
	if saw := session.Err(); postgres.KindOf(saw) != postgres.Other { // the function may have hidden it
		err = saw
	}
	if postgres.KindOf(err) != postgres.Other || errors.Is(err, pgdriver.ErrGuess) {
		_ = session.Rollback(ctx) // else the connection is lost, and the transaction with it
		return err
	}
	// A caller may take "it is there already" for success, so a failover must not be able to change what the function has read.
	if unconfirmed := session.Confirm(ctx); unconfirmed != nil {
		return unconfirmed
	}
	return err
}

// commit commits the transaction of a number of writes.
func (s *postgresWriter) commit(ctx context.Context, session *pgdriver.Session, last []pgdriver.Last, writes int) error {
	// The node may have been frozen since the function began. This must not wait long, as the write holds its locks.
	soon, cancel := context.WithTimeout(ctx, awaitEvery)
	defer cancel()
	if err := s.lease.mayWrite(soon); err != nil {
		if soon.Err() != nil {
			return pgdriver.ErrNoneFree
		}
		return err
	}
	doubt, err := session.Commit(ctx, last, true)
	if doubt {
		return &unknownError{err, session.Mark()}
	}
	if err == nil {
		s.metrics.commits.Inc()
		s.metrics.batch.Observe(float64(writes))
	}
	return err
}

// unknownError is a commit that was not confirmed: the connection was lost, or the wait for the standby was cancelled.
type unknownError struct {
	cause error
	// mark is that of the transaction.
	mark int64
}

func (e *unknownError) Error() string { return "the commit was not confirmed: " + e.cause.Error() }

func (e *unknownError) Unwrap() error { return e.cause }

// fate is what became of a transaction whose commit was not answered.
type fate int

const (
	untold fate = iota
	kept
	undone
)

// findOut asks the server, once it is back, what became of a write. One without a statement that proves it stays unknown, and so
// does one that the primary has and its synchronous standby does not confirm.
func (s *postgresWriter) findOut(ctx context.Context, mark int64, last []pgdriver.Last) fate {
	at := slices.IndexFunc(last, func(l pgdriver.Last) bool { return l.Proof != "" })
	if at < 0 {
		return untold
	}
	ctx, cancel := context.WithTimeout(ctx, time.Until(patienceOf(ctx))*9/10) // the rest is for telling the caller that it is unknown
	defer cancel()
	for {
		found := untold
		err := withSession(ctx, s.pools.writing, func(session *pgdriver.Session) error {
			session.Begin(true, false)
			if err := session.Await(ctx, mark); err != nil {
				return err
			}
			switch _, err := session.Exec(ctx, last[at].Proof, last[at].Proven); {
			case err == nil:
				found = undone
				_ = session.Rollback(ctx) // else the connection is lost, and the transaction with it
			case !postgres.IsUnique(err):
				return err
			case session.Confirm(ctx) == nil:
				found = kept
			}
			return nil
		})
		if err == nil || wake.Sleep(ctx, awaitEvery/10) != nil {
			return found
		}
	}
}
