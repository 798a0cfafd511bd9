package storage

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/presence"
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
	// grouping is for the groups of writes.
	grouping *sql.DB
}

func (s *sessions) open(schema *postgresSchema, node string, writers int) {
	open := func(r postgres.Role, size int) *sql.DB {
		r.Schema, r.Name, r.Shared, r.UTC = schema.name, presence.SessionName(schema.name, presence.Leased+node), true, schema.migrations.portable()
		return schema.where.Open(r, size)
	}
	s.writing = open(postgres.Role{}, 2*writers) // half of them for findOut
	s.reading = open(postgres.Role{Reads: true}, serverReaders)
	s.loose = open(postgres.Role{Reads: true, Loose: true}, serverReaders)
	s.upkeep = open(postgres.Role{Loose: true}, writers)
	s.grouping = open(postgres.Role{LockTimeout: groupLockTimeout}, groupsAtOnce)
}

// close ends all sessions. Nobody uses them any more.
func (s *sessions) close() error {
	if s.writing == nil {
		return nil
	}
	err := errors.Join(s.grouping.Close(), s.reading.Close(), s.loose.Close(), s.upkeep.Close(), s.writing.Close())
	s.writing, s.reading, s.loose = nil, nil, nil
	return err
}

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

// bind prepares the module's queries.
func (s *server) bind(ctx context.Context, binds []binding) error {
	writers, err := s.writer.connect(ctx)
	for i := 0; err == nil && i < len(binds); i++ {
		err = binds[i].bind(ctx, writers, numbered{s.pools.reading}, numbered{s.pools.loose})
	}
	return err
}

// conflictRetrier runs a read or a write again when PostgreSQL has aborted it because of a conflict with another transaction.
type conflictRetrier struct {
	metric prometheus.Counter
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

func (*server) sqlWriter(r *request) sqldriver.Conn     { return r.session.conn }
func (s *server) sqlReaders() (sqldriver.Conn, *sql.DB) { return s.pools.reading, s.pools.reading }

func (s *server) uses() (used, limit int) {
	return len(s.writer.slots) - len(s.writer.free), len(s.writer.slots)
}

func (s *server) stats() Stats {
	busy, writers := s.uses()
	return Stats{Free: -1, Server: &ServerStats{At: s.schema.where.Where(), Schema: s.schema.name, Writers: writers, Busy: busy, Retries: s.retrier.retries.Load()}}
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
