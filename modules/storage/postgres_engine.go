package storage

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pressly/goose/v3/lock"

	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/postgres"
	"holon/transport/status"
	"holon/transport/wake"
)

// Server is a PostgreSQL server that keeps the data of modules. Each module has a schema of its own there.
type Server struct {
	// Database says how to reach it.
	Database postgres.Config
	// Writers is how many write functions of one module run at once on one node; 0 is 16.
	Writers int
	// Copy makes a schema for a copy of another store. Nobody else opens it until CompleteCopy.
	Copy bool
	// Prefix stands before a module's name in the name of its schema, so that several programs can use one database.
	Prefix string
	// Program identifies the program across its releases. A schema of another program is refused, unless the data dir remembers its
	// store. Empty takes any schema.
	Program string
	// Joining has Open accept another program's schema that needs no migration. DB.Admit decides on it, when the node knows its cluster.
	Joining bool
}

// maxName is how many bytes of a name the server keeps. It cuts off the rest without an error.
const maxName = 63

// Schema returns the name of a module's schema, and an error if the server does not allow it.
func (p Server) Schema(module string) (string, error) {
	name := p.Prefix + module
	if len(name) > maxName {
		return "", fmt.Errorf("the schema name %s has %d bytes, and PostgreSQL allows %d: use a shorter prefix", name, len(name), maxName)
	}
	if strings.HasPrefix(name, "pg_") {
		return "", fmt.Errorf("the schema name %s begins with pg_, which PostgreSQL reserves: use a prefix that begins otherwise", name)
	}
	return name, nil
}

// server is the engine for PostgreSQL: a database on a server, as one module of one node has it. All transactions are in one order,
// as if there were one writer; the server refuses what would break it, and then the work is run again.
type server struct {
	// These belong to the DB.
	log      *slog.Logger
	progress *openProgress
	diskFull *diskFullState

	// id names this node in its lease and in the lock for migrations.
	id, node string
	schema   *postgresSchema
	pools    sessions
	setup    postgresSetup
	lease    lease
	writer   postgresWriter
	retrier  conflictRetrier
	// serving says that start has succeeded: from then on errors go to clients.
	serving atomic.Bool
}

func newServer(d *DB, p Params) *server {
	schema := &postgresSchema{where: p.Server.Database, module: p.Module, name: p.Server.Prefix + p.Module, owner: p.Module, migrations: &d.migrations}
	if p.Server.Copy {
		schema.owner += unfinished
	}
	s := &server{log: p.Log, progress: &d.progress, diskFull: &d.diskFull, id: rand.Text(), node: p.Node, schema: schema}
	s.setup = postgresSetup{schema: schema, pools: &s.pools, store: &d.store, log: p.Log, program: p.Server.Program, joining: p.Server.Joining}
	s.lease = lease{schema: schema, pools: &s.pools, id: s.id, node: p.Node}
	s.retrier.metric = d.metrics.retries
	s.writer = postgresWriter{module: p.Module, pools: &s.pools, lease: &s.lease, retrier: &s.retrier, metrics: d.metrics}
	s.writer.init(p.Server.Writers)
	return s
}

// awaitEvery is the pause between two tries to reach a server when a node starts.
const awaitEvery = time.Second

// claim takes nothing: other nodes of this data dir may have the module too.
func (*server) claim() error { return nil }

// vetStart implements DB.Vet.
func (s *server) vetStart(ctx context.Context) error {
	known, err := s.setup.store.recall()
	if err == nil {
		err = s.await(ctx, func() error {
			_, err := s.setup.vet(ctx, s.pools.upkeep, known)
			return err
		})
	}
	return errors.Join(s.explain(err), s.release())
}

// start makes the schema ready for this binary, and the node one of those that have it open.
func (s *server) start(ctx context.Context, binds []binding) error {
	known, err := s.setup.store.recall()
	if err != nil {
		return err
	}
	err = s.await(ctx, func() error {
		if err := s.prepare(ctx, known); err != nil {
			return err
		}
		if err := s.lease.takeLease(ctx); err != nil {
			return err
		}
		if err := s.bind(ctx, binds); err != nil {
			return err
		}
		if err := s.setup.warnOfGrants(ctx, s.pools.upkeep); err != nil {
			return err
		}
		return s.setup.warnOfFsync(ctx, s.pools.upkeep)
	})
	if err == nil && s.setup.undecided == nil { // what the data dir remembers counts as admitted
		err = s.setup.store.remember()
	}
	s.serving.Store(err == nil)
	return err
}

// prepare makes and migrates the schema, on one connection.
func (s *server) prepare(ctx context.Context, known *note) error {
	pool := s.schema.where.Open(s.schema.migrating(), 1)
	defer func() { _ = pool.Close() }() // its work is done
	if err := s.setup.identify(ctx, pool, known); err != nil {
		return err
	}
	migrator := postgresMigrator{
		schema: s.schema, pool: pool, log: s.log, progress: s.progress, undecided: s.setup.undecided,
		lock: migrationLock{table: s.schema.table(lock.DefaultLockTableName), id: s.id, upkeep: s.pools.upkeep, progress: s.progress},
	}
	return migrator.migrate(ctx)
}

// bind prepares the module's queries.
func (s *server) bind(ctx context.Context, binds []binding) error {
	writers, err := s.writer.connect(ctx)
	for i := 0; err == nil && i < len(binds); i++ {
		err = binds[i].bind(ctx, writers, numbered{s.pools.reading}, numbered{s.pools.loose})
	}
	return err
}

// await opens the sessions and runs work, and does both again for as long as the server is away, full or busy: after a power cut the
// node may be the first to be back. The sessions are open when it returns.
func (s *server) await(ctx context.Context, work func() error) error {
	waiting := "waiting for the database server at " + s.schema.where.Where()
	s.progress.doing(waiting, 0) // a server that is full or silent gives no error for some seconds
	for said := false; ; {
		s.pools.open(s.schema, s.node, len(s.writer.slots))
		err := work()
		kind := postgres.KindOf(err)
		busy := kind == postgres.Busy && sqlState(err) != "57014" // a migration that was cancelled is not to run again
		if ctx.Err() != nil || kind != postgres.Away && kind != postgres.Again && !busy && !errors.Is(err, errLockLost) {
			return s.explainStart(s.schema.explainDenied(ctx, s.pools.upkeep, err))
		}
		_ = s.release() // its connections are lost, or better left to other nodes
		switch {
		case kind != postgres.Away:
			s.log.Info("another session was in the way of the start, trying again", "err", err)
		case !said && sqlState(err) == "53300":
			s.log.Warn("the database server has no free connection, waiting for it", "at", s.schema.where.Where(), "err", err,
				"hint", "lower database_connections on the other nodes, or raise the server's limit")
			said = true
		case !said:
			s.log.Warn("the database server cannot be reached, waiting for it", "at", s.schema.where.Where(), "err", err)
			said = true
		}
		s.progress.doing(waiting, 0)
		if ended := wake.Sleep(ctx, awaitEvery); ended != nil {
			return errors.Join(ended, err)
		}
	}
}

// A write function runs on its caller's goroutine. If it may repeat, its transaction guesses (see package pgdriver). When such a function
// returns without having needed the server, its statements are committed in a group. After a wrong guess it runs again, without guesses and
// in a transaction of its own, as all other functions do.

func (s *server) submit(ctx context.Context, r *request) (reusable bool, err error) {
	return true, s.explain(s.writer.write(ctx, r))
}

// look runs reads, and once more if their connection was lost.
func (s *server) look(ctx context.Context, work func(context.Context) error) error {
	read := func() error {
		watched, seen := postgres.Watch(ctx)
		err := work(watched)
		if saw := seen.Err(); err != nil && postgres.KindOf(saw) != postgres.Other && !errors.Is(err, saw) { // work may have hidden it
			return saw
		}
		return err
	}
	err := s.retrier.again(ctx, read)
	if postgres.KindOf(err) == postgres.Away && postgres.WasConnected(err) {
		err = s.retrier.again(ctx, read)
	}
	return err
}

func (s *server) check(ctx context.Context) error { return s.explain(s.lease.takesWrites(ctx)) }

func (s *server) stop(context.Context) error { return s.release() }

// release ends the node's use of the schema.
func (s *server) release() error {
	if s.lease.end != nil {
		s.lease.end()
	}
	return errors.Join(s.writer.disconnect(), s.pools.close())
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
	module := s.schema.module
	if _, unknown := errors.AsType[*unknownError](err); unknown {
		s.lease.doubted.Store(true)
		return status.New(status.DeadlineExceeded, "outcome_unknown",
			"the database server of module %s did not confirm the commit: the change was made, or it was not", module).WithCause(err)
	}
	switch postgres.KindOf(err) {
	case postgres.Again, postgres.Busy:
		return unavailable("storage_busy", 1, err, "the storage of module %s is busy with other changes to the same data", module)
	case postgres.Away:
		s.lease.doubted.Store(true)
		return unavailable("storage_away", serverRetryAfter, err,
			"the storage of module %s cannot reach its database server or that server's synchronous standby", module)
	case postgres.Full:
		return s.diskFull.full(err)
	default:
	}
	switch _, newer := errors.AsType[*NewerStoreError](err); {
	case !s.serving.Load():
	case newer:
		return unavailable("storage_newer", serverRetryAfter, err, "the storage of module %s was changed by a later release than this node's", module)
	case postgres.KindOf(err) == postgres.Refused && !postgres.WasConnected(err):
		return unavailable("storage_away", serverRetryAfter, err, "the storage of module %s is refused by its database server", module)
	case postgres.IsNotText(err):
		return status.New(status.Invalid, "", "text must be valid UTF-8 without NUL characters").WithCause(err)
	}
	return err
}

// explainStart adds what to do to an error that keeps a node from starting.
func (s *server) explainStart(err error) error {
	if _, explained := errors.AsType[*GrantError](err); !explained && postgres.KindOf(err) == postgres.Refused {
		return fmt.Errorf("the database at %s does not let this node in: %w", s.schema.where.Where(), err)
	}
	return err
}

// errNotOurs is the error of asking for the disk of a server.
var errNotOurs = errors.New("the data is on a server, whose disk is not known here")

func (s *server) querier() querier { return s.pools.upkeep }

// The server has the files and the cache, and takes writes from all nodes: none of them is the module's home.

func (*server) diskFree() (int64, error) { return 0, errNotOurs }

func (*server) fileFree() int64 { return 0 }

func (*server) limitCache(int64) {}

func (*server) transactions() *atomic.Uint64 { return nil }

func (*server) settle(context.Context, time.Time, string) error { return nil }

func (*server) sqlWriter(r *request) sqldriver.Conn { return r.session.conn }

func (s *server) sqlReaders() (sqldriver.Conn, *sql.DB) { return s.pools.reading, s.pools.reading }

func (s *server) uses() (used, limit int) {
	return len(s.writer.slots) - len(s.writer.free), len(s.writer.slots)
}

func (s *server) stats() Stats {
	busy, writers := s.uses()
	return Stats{Free: -1, Server: &ServerStats{At: s.schema.where.Where(), Schema: s.schema.name, Writers: writers, Busy: busy, Retries: s.retrier.retries.Load()}}
}

// sqlState returns the code of a server's error, "" for other errors.
func sqlState(err error) string {
	var e interface{ SQLState() string }
	if errors.As(err, &e) {
		return e.SQLState()
	}
	return ""
}
