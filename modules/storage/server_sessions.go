package storage

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync/atomic"

	"holon/modules/storage/postgres"
)

const (
	defaultWriters = 6
	serverReaders  = 4
	looseReaders   = 2
)

// sessions are a module's ways to its server.
type sessions struct {
	// writing, reading and loose are pools; see postgres.Role for what they differ in.
	writing, reading, loose *sql.DB
	// free are the connections that no transaction has now.
	free  chan *writeSlot
	slots []*writeSlot
	// retries is how often work was run again.
	retries atomic.Int64
	// upkeep is for this package's own rows. Each statement commits by itself.
	upkeep *sql.DB
}

// writeSlot is a connection that writes, and the number of the queries that are prepared on it.
type writeSlot struct {
	n int
	// conn is nil when the connection was lost.
	conn *pinned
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
	name := s.sessionName(s.db.node)
	s.writing = s.where.Open(postgres.Role{Schema: s.schema(), Name: name}, len(s.slots))
	s.reading = s.where.Open(postgres.Role{Schema: s.schema(), Name: name, Reads: true}, serverReaders)
	s.loose = s.where.Open(postgres.Role{Schema: s.schema(), Name: name, Reads: true, Loose: true}, looseReaders)
	s.upkeep = s.where.Open(postgres.Role{Schema: s.schema(), Name: name, Loose: true}, 1)
}

// bind prepares the module's queries.
func (s *server) bind(ctx context.Context) error {
	for _, b := range s.db.binds {
		b.room(len(s.slots))
		if err := b.bindReaders(ctx, numbered{s.reading}, numbered{s.loose}); err != nil {
			return err
		}
	}
	for _, slot := range s.slots {
		if err := s.connect(ctx, slot); err != nil {
			return err
		}
		s.free <- slot
	}
	return nil
}

// closeSessions ends all connections. Nobody uses them any more.
func (s *server) closeSessions() error {
	if s.writing == nil {
		return nil
	}
	var errs []error
	for _, slot := range s.slots {
		s.drop(slot)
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

func (s *server) stats() *ServerStats {
	return &ServerStats{At: s.where.Where(), Writers: len(s.slots), Busy: len(s.slots) - len(s.free), Retries: s.retries.Load()}
}

// connect gives a slot a connection, and prepares all queries on it.
func (s *server) connect(ctx context.Context, slot *writeSlot) error {
	if slot.conn != nil {
		return nil
	}
	conn, err := s.writing.Conn(ctx)
	if err != nil {
		return err
	}
	slot.conn = &pinned{Conn: conn}
	if err := s.mayWrite(ctx); err != nil { // a later release may have come while this node had no connection
		s.drop(slot)
		return err
	}
	for _, b := range s.db.binds {
		if err := b.bindWriter(ctx, slot.n, numbered{slot.conn}); err != nil {
			s.drop(slot)
			return err
		}
	}
	return nil
}

// drop gives up a slot's connection.
func (s *server) drop(slot *writeSlot) {
	if slot.conn == nil {
		return
	}
	_ = slot.conn.Raw(func(any) error { return driver.ErrBadConn }) // has the pool close it and not keep it
	_ = slot.conn.Close()                                           // it is lost already, or of no more use
	slot.conn = nil
}
