package storage

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"holon/modules/storage/postgres"
	"holon/transport/status"
)

// Server is a PostgreSQL server that keeps the data of modules. Each module has a schema of its own there.
type Server struct {
	// Database says how to reach it.
	Database postgres.Config
	// Writers is how many transactions of one module run at once on one node; 0 is 6.
	Writers int
	// Copy makes a schema for a copy of another store. Nobody else opens it until CompleteCopy.
	Copy bool
}

const (
	defaultWriters = 6
	serverReaders  = 4
	looseReaders   = 2
)

// server is a database on a server, as one module of one node has it. A transaction has a connection to itself. All are in one order,
// as if there were one writer; the server refuses what would break it, and then the work is run again.
type server struct {
	db    *DB
	where postgres.Config
	// copying is Server.Copy.
	copying bool
	// writing, reading and loose are pools; see postgres.Role for what they differ in.
	writing, reading, loose *sql.DB
	// free are the connections that no transaction has now.
	free  chan *writeSlot
	slots []*writeSlot
	// retries is how often work was run again.
	retries atomic.Int64
	// serving says that start has succeeded: from then on errors go to clients.
	serving atomic.Bool
}

// writeSlot is a connection that writes, and the number of the queries that are prepared on it.
type writeSlot struct {
	n int
	// conn is nil when the connection was lost.
	conn *pinned
}

func newServer(d *DB, p Server) *server {
	s := &server{db: d, where: p.Database, copying: p.Copy}
	if p.Writers < 1 {
		p.Writers = defaultWriters
	}
	s.slots, s.free = make([]*writeSlot, p.Writers), make(chan *writeSlot, p.Writers)
	for i := range s.slots {
		s.slots[i] = &writeSlot{n: i}
	}
	return s
}

// awaitEvery is the pause between two tries to reach a server when a node starts.
const awaitEvery = time.Second

// start connects, and waits for a server that is not there yet: after a power cut the node may be the first to be back.
func (s *server) start(ctx context.Context) error {
	s.open()
	for said := false; ; {
		err := s.identify(ctx)
		if postgres.KindOf(err) != postgres.Away {
			if err != nil {
				return s.explainStart(err)
			}
			break
		}
		if !said {
			s.db.log.Warn("the database server cannot be reached, waiting for it", "at", s.where.Where(), "err", err)
			said = true
		}
		s.db.doing("waiting for the database server at "+s.where.Where(), 0)
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(awaitEvery):
		}
	}
	if err := s.migrate(ctx); err != nil {
		return err
	}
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
	if err := s.db.remember(); err != nil {
		return err
	}
	s.serving.Store(true)
	return nil
}

func (s *server) open() {
	name := s.sessionName(s.db.node)
	s.writing = s.where.Open(postgres.Role{Schema: s.db.module, Name: name}, len(s.slots))
	s.reading = s.where.Open(postgres.Role{Schema: s.db.module, Name: name, Reads: true}, serverReaders)
	s.loose = s.where.Open(postgres.Role{Schema: s.db.module, Name: name, Reads: true, Loose: true}, looseReaders)
}

// sessionName is how the server lists the module's sessions of a node.
func (s *server) sessionName(node string) string { return "holon " + s.db.module + " " + node }

// close ends all connections. Nobody uses them any more.
func (s *server) close() error {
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
	for _, pool := range []*sql.DB{s.reading, s.loose, s.writing} {
		errs = append(errs, pool.Close())
	}
	s.writing, s.reading, s.loose = nil, nil, nil
	return errors.Join(errs...)
}

func (s *server) stats() *ServerStats {
	return &ServerStats{At: s.where.Where(), Writers: len(s.slots), Busy: len(s.slots) - len(s.free), Retries: s.retries.Load()}
}

// check reports whether the server takes writes.
func (s *server) check(ctx context.Context) error {
	var readOnly string
	err := s.loose.QueryRowContext(ctx, `SELECT CASE WHEN pg_is_in_recovery() THEN 'on' ELSE 'off' END`).Scan(&readOnly)
	if err == nil && readOnly == "on" {
		err = errors.New("the database server is a standby and takes no writes")
	}
	if err != nil {
		return err
	}
	return s.checkNeeds(ctx, s.loose)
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
	if err := s.checkNeeds(ctx, conn); err != nil { // a later release may have come while this node had no connection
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

// serverRetryAfter is when to come back to a server that is away, in seconds.
const serverRetryAfter = 2

// explain gives the server's errors the meaning they have outside this package.
func (s *server) explain(err error) error {
	if err == nil {
		return nil
	}
	if _, known := errors.AsType[*status.Error](err); known {
		return err
	}
	unavailable := func(reason, text string, after int) error {
		return status.New(status.Unavailable, reason, "the storage of module %s %s", s.db.module, text).
			With(status.DetailRetryAfter, strconv.Itoa(after)).Because(err)
	}
	if _, unknown := errors.AsType[*unknownError](err); unknown {
		return status.New(status.DeadlineExceeded, "outcome_unknown",
			"the database server of module %s did not confirm the commit: the change was made, or it was not", s.db.module).Because(err)
	}
	switch postgres.KindOf(err) {
	case postgres.Again, postgres.Busy:
		return unavailable("storage_busy", "is busy with other changes to the same data", 1)
	case postgres.Away:
		return unavailable("storage_away", "cannot reach its database server or that server's synchronous standby", serverRetryAfter)
	case postgres.Full:
		return s.db.full(err)
	default:
	}
	switch _, newer := errors.AsType[*NewerStoreError](err); {
	case !s.serving.Load():
	case newer:
		return unavailable("storage_newer", "was changed by a later release than this node's", serverRetryAfter)
	case postgres.KindOf(err) == postgres.Refused && !postgres.WasConnected(err):
		return unavailable("storage_away", "is refused by its database server", serverRetryAfter)
	case postgres.IsNotText(err):
		return status.New(status.Invalid, "", "text must be valid UTF-8 without NUL characters").Because(err)
	}
	return err
}

// explainStart adds what to do to an error that keeps a node from starting.
func (s *server) explainStart(err error) error {
	if postgres.KindOf(err) == postgres.Refused {
		return fmt.Errorf("the database at %s does not let this node in: %w", s.where.Where(), err)
	}
	return err
}
