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

// maxSchemaNameLength is how many bytes of a name the server keeps. It cuts off the rest without an error.
const maxSchemaNameLength = 63

// Schema returns the name of a module's schema, and an error if the server does not allow it.
func (p Server) Schema(module string) (string, error) {
	name := p.Prefix + module
	if len(name) > maxSchemaNameLength {
		return "", fmt.Errorf("the schema name %s has %d bytes, and PostgreSQL allows %d: use a shorter prefix", name, len(name), maxSchemaNameLength)
	}
	if strings.HasPrefix(name, "pg_") {
		return "", fmt.Errorf("the schema name %s begins with pg_, which PostgreSQL reserves: use a prefix that begins otherwise", name)
	}
	return name, nil
}

// postgresEngine is the engine for PostgreSQL: a database on a server, as one module of one node has it. All transactions are in one order,
// as if there were one writer; the server refuses what would break it, and then the work is run again.
type postgresEngine struct {
	// These belong to the DB.
	log      *slog.Logger
	progress *openProgress
	diskFull *diskFullState

	// id names this node in its lease and in the lock for migrations.
	id, node string
	schema   *postgresSchema
	pools    postgresPools
	setup    postgresSetup
	lease    schemaLease
	writer   postgresWriter
	retrier  conflictRetrier
	// serving says that start has succeeded: from then on errors go to clients.
	serving atomic.Bool
}

func newPostgresEngine(d *DB, p Params) *postgresEngine {
	schema := &postgresSchema{database: p.Server.Database, module: p.Module, name: p.Server.Prefix + p.Module, owner: p.Module, migrations: &d.migrations}
	if p.Server.Copy {
		schema.owner += unfinishedCopySuffix
	}
	e := &postgresEngine{log: p.Log, progress: &d.progress, diskFull: &d.diskFull, id: rand.Text(), node: p.Node, schema: schema}
	e.setup = postgresSetup{schema: schema, pools: &e.pools, store: &d.store, log: p.Log, program: p.Server.Program, joining: p.Server.Joining}
	e.lease = schemaLease{schema: schema, pools: &e.pools, id: e.id, node: p.Node}
	e.retrier.metric = d.metrics.retries
	e.writer = postgresWriter{module: p.Module, pools: &e.pools, lease: &e.lease, retrier: &e.retrier, metrics: d.metrics}
	e.writer.init(p.Server.Writers)
	return e
}

// connectRetryDelay is the pause between two tries to reach a server when a node starts.
const connectRetryDelay = time.Second

// claim takes nothing: other nodes of this data dir may have the module too.
func (*postgresEngine) claim() error { return nil }

// validate implements DB.Vet.
func (e *postgresEngine) validate(ctx context.Context) error {
	record, err := e.setup.store.expectedStore()
	if err == nil {
		err = e.retryUntilReachable(ctx, func() error {
			_, err := e.setup.validate(ctx, e.pools.internal, record)
			return err
		})
	}
	return errors.Join(e.translateError(err), e.release())
}

// start makes the schema ready for this binary, and the node one of those that have it open.
func (e *postgresEngine) start(ctx context.Context, binds []binding) error {
	record, err := e.setup.store.expectedStore()
	if err != nil {
		return err
	}
	err = e.retryUntilReachable(ctx, func() error {
		if err := e.prepareSchema(ctx, record); err != nil {
			return err
		}
		if err := e.lease.acquire(ctx); err != nil {
			return err
		}
		if err := e.bind(ctx, binds); err != nil {
			return err
		}
		if err := e.setup.warnAboutMissingGrants(ctx, e.pools.internal); err != nil {
			return err
		}
		return e.setup.warnIfFsyncOff(ctx, e.pools.internal)
	})
	if err == nil && e.setup.pendingAdmission == nil { // what the data dir remembers counts as admitted
		err = e.setup.store.updateRecord()
	}
	e.serving.Store(err == nil)
	return err
}

// prepareSchema makes and migrates the schema, on one connection.
func (e *postgresEngine) prepareSchema(ctx context.Context, record *storeRecord) error {
	pool := e.schema.database.Open(e.schema.migrationRole(), 1)
	defer func() { _ = pool.Close() }() // its work is done
	if err := e.setup.loadIdentity(ctx, pool, record); err != nil {
		return err
	}
	migrator := postgresMigrator{
		schema: e.schema, pool: pool, log: e.log, progress: e.progress, pendingAdmission: e.setup.pendingAdmission,
		lock: migrationLock{table: e.schema.table(lock.DefaultLockTableName), id: e.id, renewPool: e.pools.internal, progress: e.progress},
	}
	return migrator.migrate(ctx)
}

// bind prepares the module's queries.
func (e *postgresEngine) bind(ctx context.Context, binds []binding) error {
	writers, err := e.writer.connect(ctx)
	for i := 0; err == nil && i < len(binds); i++ {
		err = binds[i].bind(ctx, writers, numberingConn{e.pools.reading}, numberingConn{e.pools.readCommitted})
	}
	return err
}

// retryUntilReachable opens the sessions and runs work, and does both again for as long as the server is away, full or busy: after a power cut the
// node may be the first to be back. The sessions are open when it returns.
func (e *postgresEngine) retryUntilReachable(ctx context.Context, work func() error) error {
	waiting := "waiting for the database server at " + e.schema.database.Where()
	e.progress.setStep(waiting, 0) // a server that is full or silent gives no error for some seconds
	for logged := false; ; {
		e.pools.open(e.schema, e.node, len(e.writer.slots))
		err := work()
		kind := postgres.KindOf(err)
		busy := kind == postgres.Busy && sqlState(err) != "57014" // a migration that was cancelled is not to run again
		if ctx.Err() != nil || kind != postgres.Away && kind != postgres.Again && !busy && !errors.Is(err, errLockLost) {
			return e.explainStartError(e.schema.explainPermissionError(ctx, e.pools.internal, err))
		}
		_ = e.release() // its connections are lost, or better left to other nodes
		switch {
		case kind != postgres.Away:
			e.log.Info("another session blocked the start, trying again", "err", err)
		case !logged && sqlState(err) == "53300":
			e.log.Warn("the database server has no free connection, waiting for it", "at", e.schema.database.Where(), "err", err,
				"hint", "lower database_connections on the other nodes, or raise the server's limit")
			logged = true
		case !logged:
			e.log.Warn("the database server cannot be reached, waiting for it", "at", e.schema.database.Where(), "err", err)
			logged = true
		}
		e.progress.setStep(waiting, 0)
		if ctxErr := wake.Sleep(ctx, connectRetryDelay); ctxErr != nil {
			return errors.Join(ctxErr, err)
		}
	}
}

// A write function runs on its caller's goroutine. If it may repeat, its transaction guesses (see package pgdriver). When such a function
// returns without having needed the server, its statements are committed in a group. After a wrong guess it runs again, without guesses and
// in a transaction of its own, as all other functions do.

func (e *postgresEngine) submit(ctx context.Context, r *writeRequest) (reusable bool, err error) {
	return true, e.translateError(e.writer.write(ctx, r))
}

// read runs reads, and once more if their connection was lost.
func (e *postgresEngine) read(ctx context.Context, work func(context.Context) error) error {
	read := func() error {
		watched, seen := postgres.Watch(ctx)
		err := work(watched)
		if driverErr := seen.Err(); err != nil && postgres.KindOf(driverErr) != postgres.Other && !errors.Is(err, driverErr) { // work may have hidden it
			return driverErr
		}
		return err
	}
	err := e.retrier.run(ctx, read)
	if postgres.KindOf(err) == postgres.Away && postgres.WasConnected(err) {
		err = e.retrier.run(ctx, read)
	}
	return err
}

func (e *postgresEngine) check(ctx context.Context) error {
	return e.translateError(e.lease.checkHealth(ctx))
}

func (e *postgresEngine) stop(context.Context) error { return e.release() }

// release ends the node's use of the schema.
func (e *postgresEngine) release() error {
	if e.lease.release != nil {
		e.lease.release()
	}
	return errors.Join(e.writer.disconnect(), e.pools.close())
}

// postgresRetryAfter is when to come back to a server that is away, in seconds.
const postgresRetryAfter = 2

// translateError gives the server's errors the meaning they have outside this package.
func (e *postgresEngine) translateError(err error) error {
	if err == nil {
		return nil
	}
	if _, isStatus := errors.AsType[*status.Error](err); isStatus {
		return err
	}
	module := e.schema.module
	if _, unknown := errors.AsType[*unconfirmedCommitError](err); unknown {
		e.lease.serverFailed.Store(true)
		return status.New(status.DeadlineExceeded, "outcome_unknown",
			"the database server of module %s did not confirm the commit: the change was made, or it was not", module).WithCause(err)
	}
	switch postgres.KindOf(err) {
	case postgres.Again, postgres.Busy:
		return unavailableError("storage_busy", 1, err, "the storage of module %s is busy with other changes to the same data", module)
	case postgres.Away:
		e.lease.serverFailed.Store(true)
		return unavailableError("storage_away", postgresRetryAfter, err,
			"the storage of module %s cannot reach its database server or that server's synchronous standby", module)
	case postgres.Full:
		return e.diskFull.fullError(err)
	default:
	}
	switch _, newer := errors.AsType[*NewerStoreError](err); {
	case !e.serving.Load():
	case newer:
		return unavailableError("storage_newer", postgresRetryAfter, err, "the storage of module %s was changed by a later release than this node's", module)
	case postgres.KindOf(err) == postgres.Refused && !postgres.WasConnected(err):
		return unavailableError("storage_away", postgresRetryAfter, err, "the storage of module %s is refused by its database server", module)
	case postgres.IsNotText(err):
		return status.New(status.Invalid, "", "text must be valid UTF-8 without NUL characters").WithCause(err)
	}
	return err
}

// explainStartError adds what to do to an error that keeps a node from starting.
func (e *postgresEngine) explainStartError(err error) error {
	if _, explained := errors.AsType[*GrantError](err); !explained && postgres.KindOf(err) == postgres.Refused {
		return fmt.Errorf("the database at %s refuses this node's connection: %w", e.schema.database.Where(), err)
	}
	return err
}

// errNoLocalDisk is the error of asking for the disk of a server.
var errNoLocalDisk = errors.New("the data is on a database server, whose free disk space is unknown")

func (e *postgresEngine) internalQuerier() querier { return e.pools.internal }

// The server has the files and the cache, and takes writes from all nodes: none of them is the module's home.

func (*postgresEngine) diskFree() (int64, error) { return 0, errNoLocalDisk }

func (*postgresEngine) reusableBytes() int64 { return 0 }

func (*postgresEngine) limitCache(int64) {}

func (*postgresEngine) transactionCounter() *atomic.Uint64 { return nil }

func (*postgresEngine) recordHome(context.Context, time.Time, string) error { return nil }

func (*postgresEngine) sqlWriter(r *writeRequest) sqldriver.Conn { return r.session.conn }

func (e *postgresEngine) sqlReaders() (sqldriver.Conn, *sql.DB) {
	return e.pools.reading, e.pools.reading
}

func (e *postgresEngine) writeLoad() (used, limit int) {
	return len(e.writer.slots) - len(e.writer.free), len(e.writer.slots)
}

func (e *postgresEngine) stats() Stats {
	busy, writers := e.writeLoad()
	return Stats{Free: -1, Server: &ServerStats{At: e.schema.database.Where(), Schema: e.schema.name, Writers: writers, Busy: busy, Retries: e.retrier.retries.Load()}}
}

// sqlState returns the code of a server's error, "" for other errors.
func sqlState(err error) string {
	var e interface{ SQLState() string }
	if errors.As(err, &e) {
		return e.SQLState()
	}
	return ""
}
