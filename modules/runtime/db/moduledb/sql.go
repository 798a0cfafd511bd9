package moduledb

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"

	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/write"
	"holon/transport/runtime/tenancy/closedtenants"
)

// SQL returns the database as a *sql.DB, which is closed with it. Package storage describes how that handle behaves.
func SQL(db *DB) *sql.DB { return db.sql.get(db).DB }

// lazySQLHandle holds the module's *sql.DB, which the function [SQL] creates on first use.
type lazySQLHandle struct {
	mu     sync.Mutex
	handle *sqldriver.Handle
	closed bool
	// opened is set when the database opens, and stays set after Close.
	opened atomic.Bool
}

func (s *lazySQLHandle) get(d *DB) *sqldriver.Handle {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.handle == nil {
		if s.handle = sqldriver.New(sqlDriverAdapter{d}, d.module, d.Shared(), d.log); s.closed { // Shared means on PostgreSQL
			s.handle.Shutdown()
		}
	}
	return s.handle
}

// stop shuts down the module's *sql.DB by calling stopHandle, if that *sql.DB has been created. If it is created later, it is shut
// down at once.
func (s *lazySQLHandle) stop(stopHandle func(*sqldriver.Handle)) {
	s.mu.Lock()
	h := s.handle
	s.closed = true
	s.mu.Unlock()
	if h != nil {
		stopHandle(h)
	}
}

// sqlDriverAdapter adapts a DB to the interface that package sqldriver needs.
type sqlDriverAdapter struct{ db *DB }

func (s sqlDriverAdapter) WasOpened() bool { return s.db.sql.opened.Load() }

func (s sqlDriverAdapter) NotOpenError() error { return s.db.gate.NotOpenError() }

func (s sqlDriverAdapter) DefaultLevel() sql.IsolationLevel { return s.db.gate.Isolation }

func (s sqlDriverAdapter) ClosedTenants() *closedtenants.Set { return s.db.gate.Closed }

func (s sqlDriverAdapter) TranslateError(err error) error { return s.db.engine.TranslateError(err) }

func (s sqlDriverAdapter) RetryConflicts(ctx context.Context, work func() error) error {
	return s.db.postgres.RetryConflicts(ctx, work)
}

func (s sqlDriverAdapter) Join(ctx context.Context) (*sqldriver.StoreTx, error) {
	return s.db.gate.Join(ctx)
}

func (s sqlDriverAdapter) Write(ctx context.Context, o sqldriver.WriteOptions, fn func(context.Context) error) error {
	return s.db.submit(ctx, &write.Request{WriteOptions: o, Run: fn})
}

func (s sqlDriverAdapter) ExecWithoutTransaction(ctx context.Context, text string) error {
	return s.db.gate.WhileOpen(func() error { return s.db.postgres.ExecWithoutTransaction(ctx, text) })
}

func (s sqlDriverAdapter) Read(ctx context.Context, fn func(context.Context, sqldriver.Pool) error) error {
	return s.db.gate.WhileOpen(func() error {
		readers := s.db.engine.SQLReadPool()
		return s.db.runRead(ctx, func(ctx context.Context) error { return fn(ctx, readers) })
	})
}

func (s sqlDriverAdapter) ReadOnce(ctx context.Context, fn func(sqldriver.Pool) error) error {
	return s.db.gate.WhileOpen(func() error {
		if err := s.db.parts.Ownership.Run(ctx); err != nil {
			return err
		}
		return s.TranslateError(fn(s.db.engine.SQLReadPool()))
	})
}
