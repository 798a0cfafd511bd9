package storage

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"

	"holon/modules/storage/internal/interruptible"
	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/sqldriver"
	"holon/transport/contract"
)

// sqlHandle is what SQL returns, made when it is first asked for.
type sqlHandle struct {
	mu     sync.Mutex
	handle *sqldriver.Handle
	closed bool
	// opened is set when the store opens, and stays set.
	opened atomic.Bool
}

func (s *sqlHandle) get(d *DB) *sqldriver.Handle {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.handle == nil {
		if s.handle = sqldriver.New(sqlStore{d}, d.module, d.Shared(), d.log); s.closed {
			s.handle.Shutdown()
		}
	}
	return s.handle
}

// end stops the handle or shuts it down, if there is one.
func (s *sqlHandle) end(how func(*sqldriver.Handle)) {
	s.mu.Lock()
	h := s.handle
	s.closed = true
	s.mu.Unlock()
	if h != nil {
		how(h)
	}
}

// sqlStore is a DB as the driver behind SQL uses it.
type sqlStore struct{ db *DB }

func (s sqlStore) Opened() bool            { return s.db.sql.opened.Load() }
func (s sqlStore) NotOpen() error          { return s.db.notOpen() }
func (s sqlStore) Explain(err error) error { return s.db.engine.explain(err) }

func (s sqlStore) Again(ctx context.Context, work func() error) error {
	return s.db.engine.(*server).retrier.again(ctx, work)
}

func (s sqlStore) Stream() (done func(), ok bool) {
	if !s.db.Shared() {
		return func() {}, true
	}
	_, pool := s.db.engine.sqlReaders()
	return pgdriver.Stream(pool)
}

func (s sqlStore) Join(ctx context.Context) (*sqldriver.Run, error) {
	m, inside := contract.TransactionOf(ctx).(member)
	if !inside {
		return nil, nil
	}
	r := m.r
	r.ending.Lock()
	defer r.ending.Unlock()
	switch {
	case m.turn != r.turn.Load():
		return nil, sqldriver.ErrEnded
	case r.db != s.db:
		return nil, fmt.Errorf("use the storage of %s in a transaction of %s: %w", s.db.module, r.db.module, ErrInTransaction)
	case r.sql == nil:
		r.stopGuessing()
		r.sql = &sqldriver.Run{Conn: s.db.engine.sqlWriter(r), Mark: r.mark, Interruptible: interruptible.Is(r.ctx)}
	}
	return r.sql, nil
}

func (s sqlStore) Write(ctx context.Context, once bool, fn func(context.Context, sqldriver.Conn) error) error {
	r := &request{done: make(chan struct{}, 1), once: once}
	r.run = func(ctx context.Context) error { return fn(ctx, s.db.engine.sqlWriter(r)) }
	_, err := s.db.submit(ctx, r)
	return err
}

func (s sqlStore) Read(ctx context.Context, fn func(context.Context, sqldriver.Conn) error) error {
	if !s.db.inFlight.Begin() {
		return s.db.notOpen()
	}
	defer s.db.inFlight.End()
	readers, _ := s.db.engine.sqlReaders()
	return read(ctx, s.db.engine, func(ctx context.Context) error { return fn(ctx, readers) })
}

func (s sqlStore) ReadOnce(ctx context.Context, fn func(*sql.DB) error) error {
	if !s.db.inFlight.Begin() {
		return s.db.notOpen()
	}
	defer s.db.inFlight.End()
	if err := s.db.ownership.confirm(ctx); err != nil {
		return err
	}
	_, pool := s.db.engine.sqlReaders()
	return s.Explain(fn(pool))
}
