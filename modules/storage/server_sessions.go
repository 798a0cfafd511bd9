package storage

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/postgres"
)

const (
	defaultWriters = 16
	// serverReaders is how many reads of a module run or wait for a connection at once. Further ones wait in no order.
	serverReaders = 256
)

// sessions are a module's ways to its server. None has a connection of its own: they borrow those of the node's pool.
type sessions struct {
	// See postgres.Role for what these differ in.
	writing, reading, loose *sql.DB
	// upkeep is for this package's own rows. Each statement commits by itself.
	upkeep *sql.DB
	// free are the slots that no write function has now.
	free  chan *writeSlot
	slots []*writeSlot
	// groups commits writes together.
	groups groups
	// retries is how often work was run again.
	retries atomic.Int64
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

func (s *sessions) makeSlots(n int) {
	if n < 1 {
		n = defaultWriters
	}
	s.slots, s.free = make([]*writeSlot, n), make(chan *writeSlot, n)
	for i := range s.slots {
		s.slots[i] = &writeSlot{n: i}
	}
}

func (s *server) open() {
	open := func(r postgres.Role, size int) *sql.DB {
		r.Schema, r.Name, r.Shared, r.UTC = s.schema(), s.sessionName(s.db.node), true, s.db.portable()
		return s.where.Open(r, size)
	}
	s.writing = open(postgres.Role{}, 2*len(s.slots)) // half of them for findOut
	s.reading = open(postgres.Role{Reads: true}, serverReaders)
	s.loose = open(postgres.Role{Reads: true, Loose: true}, serverReaders)
	s.upkeep = open(postgres.Role{Loose: true}, len(s.slots))
	s.groups.open(s, open(postgres.Role{LockTimeout: groupLockTimeout}, groupsAtOnce))
}

// bind prepares the module's queries.
func (s *server) bind(ctx context.Context) error {
	for _, b := range s.db.binds {
		b.room(len(s.slots))
	}
	for _, slot := range s.slots {
		conn, err := s.writing.Conn(ctx)
		if err != nil {
			return err
		}
		slot.conn = &pinned{Conn: conn}
		for _, b := range s.db.binds {
			if err := b.bindWriter(ctx, slot.n, numbered{slot.conn}); err != nil {
				return err
			}
		}
		s.free <- slot
	}
	for _, b := range s.db.binds {
		if err := b.bindReaders(ctx, numbered{s.reading}, numbered{s.loose}); err != nil {
			return err
		}
	}
	return nil
}

// closeSessions ends all sessions. Nobody uses them any more.
func (s *server) closeSessions() error {
	if s.writing == nil {
		return nil
	}
	errs := []error{s.groups.close()}
	for _, slot := range s.slots {
		if slot.conn != nil {
			errs, slot.conn = append(errs, slot.conn.Close()), nil
		}
	}
	for len(s.free) > 0 {
		<-s.free
	}
	for _, pool := range []*sql.DB{s.reading, s.loose, s.upkeep, s.writing} {
		errs = append(errs, pool.Close())
	}
	s.writing, s.reading, s.loose = nil, nil, nil
	return errors.Join(errs...)
}

func (*server) sqlWriter(r *request) sqldriver.Conn     { return r.session.conn }
func (s *server) sqlReaders() (sqldriver.Conn, *sql.DB) { return s.reading, s.reading }

func (s *server) uses() (used, limit int) { return len(s.slots) - len(s.free), len(s.slots) }

func (s *server) stats() Stats {
	busy, writers := s.uses()
	return Stats{Free: -1, Server: &ServerStats{At: s.where.Where(), Schema: s.schema(), Writers: writers, Busy: busy, Retries: s.retries.Load()}}
}

// withSession runs work with a session of a pool, and ends its transaction.
func withSession(ctx context.Context, pool *sql.DB, work func(*pgdriver.Session) error) error {
	conn, err := pool.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // which only puts it back
	return pgdriver.SessionOf(conn, func(session *pgdriver.Session) error {
		defer session.End()
		return work(session)
	})
}
