package storage

import (
	"context"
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
	// Prefix stands before a module's name in the name of its schema, so that several programs can use one database.
	Prefix string
}

// maxName is how many bytes of a name the server keeps. It cuts off the rest without an error.
const maxName = 63

// Schema returns the name of a module's schema, and an error if that is too long for the server.
func (p Server) Schema(module string) (string, error) {
	name := p.Prefix + module
	if len(name) > maxName {
		return "", fmt.Errorf("the schema name %s has %d bytes, and PostgreSQL allows %d: use a shorter prefix", name, len(name), maxName)
	}
	return name, nil
}

// server is a database on a server, as one module of one node has it. A transaction has a connection to itself. All are in one order,
// as if there were one writer; the server refuses what would break it, and then the work is run again.
type server struct {
	db    *DB
	where postgres.Config
	// copying is Server.Copy.
	copying bool
	prefix  string
	sessions
	// serving says that start has succeeded: from then on errors go to clients.
	serving atomic.Bool
}

func newServer(d *DB, p Server) *server {
	s := &server{db: d, where: p.Database, copying: p.Copy, prefix: p.Prefix}
	s.makeSlots(p.Writers)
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
	if err := s.bind(ctx); err != nil {
		return err
	}
	if err := s.db.remember(); err != nil {
		return err
	}
	s.serving.Store(true)
	return nil
}

// sessionName is how the server lists the module's sessions of a node.
func (s *server) sessionName(node string) string { return "holon " + s.schema() + " " + node }

// schema is the name of the module's schema.
func (s *server) schema() string { return s.prefix + s.db.module }

// close ends the node's use of the schema.
func (s *server) close() error { return s.closeSessions() }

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
