package storage

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"holon/modules/storage/postgres"
	"holon/transport/status"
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

// postgresSchema is a module's schema in a PostgreSQL database. It names the schema's tables, and queries the catalog about them.
type postgresSchema struct {
	where        postgres.Config
	module, name string
	// owner is whom the schema must belong to.
	owner      string
	migrations *migrationSet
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

// table returns the name of a table in the schema, as SQL takes it.
func (s *postgresSchema) table(name string) string { return quoted(s.name) + "." + quoted(name) }

func (s *server) querier() querier { return s.pools.upkeep }

// errNotOurs is the error of asking for the disk of a server.
var errNotOurs = errors.New("the data is on a server, whose disk is not known here")

// The server has the files and the cache, and takes writes from all nodes: none of them is the module's home.

func (*server) diskFree() (int64, error)                        { return 0, errNotOurs }
func (*server) fileFree() int64                                 { return 0 }
func (*server) limitCache(int64)                                {}
func (*server) transactions() *atomic.Uint64                    { return nil }
func (*server) settle(context.Context, time.Time, string) error { return nil }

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
	unavailable := func(reason, text string, after int) error {
		return status.New(status.Unavailable, reason, "the storage of module %s %s", s.schema.module, text).
			With(status.DetailRetryAfter, strconv.Itoa(after)).WithCause(err)
	}
	if _, unknown := errors.AsType[*unknownError](err); unknown {
		s.lease.doubted.Store(true)
		return status.New(status.DeadlineExceeded, "outcome_unknown",
			"the database server of module %s did not confirm the commit: the change was made, or it was not", s.schema.module).WithCause(err)
	}
	switch postgres.KindOf(err) {
	case postgres.Again, postgres.Busy:
		return unavailable("storage_busy", "is busy with other changes to the same data", 1)
	case postgres.Away:
		s.lease.doubted.Store(true)
		return unavailable("storage_away", "cannot reach its database server or that server's synchronous standby", serverRetryAfter)
	case postgres.Full:
		return s.diskFull.full(err)
	default:
	}
	switch _, newer := errors.AsType[*NewerStoreError](err); {
	case !s.serving.Load():
	case newer:
		return unavailable("storage_newer", "was changed by a later release than this node's", serverRetryAfter)
	case postgres.KindOf(err) == postgres.Refused && !postgres.WasConnected(err):
		return unavailable("storage_away", "is refused by its database server", serverRetryAfter)
	case postgres.IsNotText(err):
		return status.New(status.Invalid, "", "text must be valid UTF-8 without NUL characters").WithCause(err)
	}
	return err
}
