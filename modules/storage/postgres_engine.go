package storage

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pressly/goose/v3/lock"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/shadowing"
	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/postgres"
	"holon/transport/status"
	"holon/transport/wake"
)

// Server describes the PostgreSQL database that holds the data of modules. Each module has its own schema there.
type Server struct {
	// Database is the address of the database and the settings for connecting to it.
	Database postgres.Config
	// Writers is the maximum number of write functions of one module that run at once on one node. 0 means 16.
	Writers int
	// Copy makes Open create a schema that will be filled with data from an SQLite file. No node can open that schema until
	// [CompleteCopy] is called.
	Copy bool
	// Prefix is put before a module's name to form the name of its schema, so that several programs can use one database.
	Prefix string
	// Program names the application, and must stay the same across its releases. Open rejects a schema that a different application
	// has created, unless this data dir has used the schema before. If Program is empty, Open accepts any schema.
	Program string
	// Joining is set while the node is about to join a cluster, whose nodes may run a different application. Open then provisionally
	// accepts a schema of a different application, unless the schema needs a migration. After joining, the node calls DB.Admit for the
	// final decision.
	Joining bool
	// StopsOlderNodes makes a change that breaks older releases take the schema away from their nodes, instead of waiting for them to stop.
	StopsOlderNodes bool
}

// maxSchemaNameLength is PostgreSQL's limit for a name, in bytes. PostgreSQL silently truncates longer names.
const maxSchemaNameLength = 63

// Schema returns the name of a module's schema, or an error if PostgreSQL does not allow that name.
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

// options returns the settings of the engine of a module that adopts the given schema, or none.
func (p Server) options(adoptedSchema string) postgresOptions {
	return postgresOptions{
		writers: p.Writers, prefix: p.Prefix, program: p.Program, adoptedSchema: adoptedSchema,
		isCopy: p.Copy, joining: p.Joining, stopsOlderNodes: p.StopsOlderNodes,
	}
}

// postgresOptions holds the settings that only this engine has. storage.Server describes them, and storage.Params.Adopt the adopted schema.
type postgresOptions struct {
	writers                          int
	prefix, program, adoptedSchema   string
	isCopy, joining, stopsOlderNodes bool
}

// postgresEngine keeps a module's data in a PostgreSQL schema, which other nodes may use at the same time. Transactions are
// SERIALIZABLE by default, so they behave as if there were a single writer. When PostgreSQL aborts one because of a conflict, the engine
// runs it again.
//
// It is in the files postgres_*.go. At Open, postgresSchemaSetup checks or creates the postgresSchema, and postgresMigrator migrates it
// under the migrationLock. The node then holds a schemaLease for as long as it may write. postgresWriter runs the writes.
//
// # Isolation and concurrency on PostgreSQL
//
// A module's transactions are SERIALIZABLE unless it requests another level, because code that was tested on SQLite relies on a single
// order of all writes. At a weaker level, a customer could place an order while another transaction deletes that customer. The cost is
// that a write function may run more than once. holon's bookkeeping ignores the module's level: [Freeing] and the reads of
// [BindReadCommitted] use READ COMMITTED, and the rest is SERIALIZABLE.
//
// Even a read of one statement is a READ ONLY transaction at the module's level. Otherwise the read could see a state that no order of the
// writes explains, and a SELECT could write. BEGIN and COMMIT travel in the statement's round trip, and cost about a tenth of the reads
// per second.
//
// A plain statement of a write function costs a round trip, because its caller may act on its count or its error. The metric
// holon_storage_retries_total and `holon describe` count the functions that ran again.
//
// By default a module runs 16 write functions at once. Event handlers and the relay's bookkeeping do not queue behind other
// writes. They also get connections first, until they hold half of the node's pool. So requests cannot starve the delivery of events.
type postgresEngine struct {
	// These fields point into the DB that owns this engine: to its logger, and to the parts that both engines use.
	log      *slog.Logger
	progress *openProgress
	diskFull *diskFullReporter
	gate     *writeGate

	// prefix is put before the name of a module to form the name of its schema.
	prefix string

	// id is a random token that identifies this engine as the holder of its schema lease and of the migration lock. node is the node's
	// name.
	id, node string
	schema   *postgresSchema
	pools    postgresPools
	setup    postgresSchemaSetup
	lease    schemaLease
	writer   postgresWriter
	retrier  conflictRetrier
	// serving is set once the engine has started. Before that, error messages are written for the operator. Afterwards they are
	// written for clients.
	serving atomic.Bool
}

// newPostgresEngine returns an engine that is not started yet, and makes no connection.
func newPostgresEngine(parts *engineParts, o postgresOptions) *postgresEngine {
	c := parts.config
	metrics := parts.gate.metrics
	schema := &postgresSchema{
		database: *c.database, module: c.module, name: o.prefix + c.module, owner: c.module, adopted: o.adoptedSchema,
		migrations: &parts.migrations, stopsOlderNodes: o.stopsOlderNodes,
	}
	if o.isCopy {
		schema.owner += unfinishedCopySuffix
	}
	e := &postgresEngine{
		log: c.log, progress: &parts.progress, diskFull: &parts.diskFull, gate: &parts.gate,
		prefix: o.prefix, id: rand.Text(), node: c.node, schema: schema,
	}
	e.setup = postgresSchemaSetup{schema: schema, pools: &e.pools, store: &parts.store, log: c.log, program: o.program, joining: o.joining, isCopy: o.isCopy}
	e.lease = schemaLease{schema: schema, pools: &e.pools, node: c.node}
	e.retrier.metric = metrics.retries
	for i := range e.retrier.turns {
		e.retrier.turns[i] = make(chan struct{}, 1)
	}
	e.writer = postgresWriter{module: c.module, pools: &e.pools, lease: &e.lease, retrier: &e.retrier, metrics: metrics}
	e.writer.committer = committer{pools: &e.pools, lease: &e.lease, metrics: metrics}
	e.writer.trial = trialRunner{schema: schema, pools: &e.pools, rewindsSequences: c.testing}
	e.writer.createWriteSessions(o.writers)
	return e
}

// connectRetryDelay is the pause between two attempts to reach the server when a node starts. Several other pauses and timeouts of the
// engine are this value or a fraction of it.
const connectRetryDelay = time.Second

// validate checks that this node may use the module's schema, and changes nothing. It waits for an unreachable server, and leaves its
// pools open. It then calls read, unless that is nil or the schema has no data.
func (e *postgresEngine) validate(ctx context.Context, read func(DBTX) error) error {
	record, err := e.setup.store.readExpectedStoreID()
	if err == nil {
		err = e.retryUntilReachable(ctx, func() error {
			switch info, err := e.setup.validate(ctx, e.pools.internal, record); {
			case err != nil || read == nil || info.storeID == "":
				return err
			case e.setup.checkSchemaOwnedByProgram(info, record) != nil:
				return ErrOtherProgram
			}
			return read(e.pools.internal)
		})
	}
	return e.translateError(err)
}

// disconnect closes the pools that validate has left open.
func (e *postgresEngine) disconnect() {
	_ = e.pools.close() // they have only read
}

// admit makes the final decision on a schema of a different application, as storage.DB.Admit describes.
func (e *postgresEngine) admit(ctx context.Context, usedByCluster bool) error {
	switch {
	case e.setup.pendingAdmission == nil:
		return nil
	case !usedByCluster:
		return e.setup.pendingAdmission
	}
	return e.gate.whileOpen(func() error { return e.setup.completeAdmission(ctx) })
}

// start creates and migrates the schema, registers this node as a user of the schema with a lease, and prepares the module's queries.
func (e *postgresEngine) start(ctx context.Context, bindings []queryBinder) error {
	record, err := e.setup.store.readExpectedStoreID()
	if err != nil {
		return err
	}
	e.lease.id = e.id + e.schema.migrations.digest // by its end, other replicas recognize their own release
	err = e.retryUntilReachable(ctx, func() error {
		if err := e.prepareSchema(ctx, record); err != nil {
			return err
		}
		if err := e.lease.acquire(ctx); err != nil {
			return err
		}
		if err := e.prepareQueries(ctx, bindings); err != nil {
			return err
		}
		if err := e.setup.warnAboutMissingGrants(ctx, e.pools.internal); err != nil {
			return err
		}
		if err := e.setup.checkHidesNoTables(ctx, e.pools.internal); errors.Is(err, shadowing.ErrHidesTables) { // a store with data must open
			e.log.Warn("the module's schema hides tables from other connections", "hint", err)
		}
		if err := e.schema.loadUniqueKeys(ctx, e.pools.internal); err != nil {
			return err
		}
		return e.setup.warnIfFsyncOff(ctx, e.pools.internal)
	})
	if err == nil && e.setup.pendingAdmission == nil { // the next start would treat a saved ID as proof that DB.Admit has accepted the schema
		err = e.setup.store.updateStoreIDFile()
	}
	e.serving.Store(err == nil)
	return err
}

// prepareSchema creates and migrates the schema, on a connection of its own.
func (e *postgresEngine) prepareSchema(ctx context.Context, record *storeIDFile) error {
	pool := e.schema.database.Open(e.schema.migrationOptions(), 1)
	defer func() { _ = pool.Close() }() // a failure to close loses nothing
	if err := e.setup.loadIdentity(ctx, pool, record); err != nil {
		return err
	}
	migrator := postgresMigrator{
		schema: e.schema, pool: pool, log: e.log, progress: e.progress, pendingAdmission: e.setup.pendingAdmission,
		lock: migrationLock{table: e.schema.table(lock.DefaultLockTableName), id: e.id, renewPool: e.pools.internal, progress: e.progress},
	}
	return migrator.migrate(ctx)
}

// prepareQueries opens the sessions for writing, and prepares the module's queries on them and on the read pools.
func (e *postgresEngine) prepareQueries(ctx context.Context, bindings []queryBinder) error {
	writers, err := e.writer.connect(ctx)
	for i := 0; err == nil && i < len(bindings); i++ {
		err = bindings[i](ctx, writers, dollarParamsConn{e.pools.reading}, combiningConn{dollarParamsConn{e.pools.readCommitted}, &e.lease})
	}
	return err
}

// retryUntilReachable opens the connection pools and runs work. It retries while the server is unreachable, out of connections or
// busy, because after a power cut the node may start before the server. The pools are open when it returns, unless ctx ended between
// two attempts.
func (e *postgresEngine) retryUntilReachable(ctx context.Context, work func() error) error {
	waiting := "waiting for the database server at " + e.schema.database.Where()
	e.progress.setStep(waiting, 0) // a server that is overloaded or silent returns no error for some seconds
	for logged := false; ; {
		e.pools.open(e.schema, e.node, len(e.writer.slots), e.gate.isolation)
		err := work()
		kind := postgres.KindOf(err)
		busy := kind == postgres.Busy && sqlState(err) != "57014" // 57014 is query_canceled: a cancelled migration must not run again
		if ctx.Err() != nil || kind != postgres.Unavailable && kind != postgres.Conflict && !busy && !errors.Is(err, errLockLost) {
			return e.explainStartError(e.schema.explainPermissionError(ctx, e.pools.internal, err))
		}
		_ = e.releaseResources() // the connections are broken, or other nodes need them more
		switch {
		case kind != postgres.Unavailable:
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

func (e *postgresEngine) runWrite(ctx context.Context, r *writeRequest) error {
	return e.translateError(e.writer.write(ctx, r))
}

// read runs work. It runs work again after a conflict, and once more after a lost connection.
func (e *postgresEngine) read(ctx context.Context, work func(context.Context) error) error {
	read := func() error {
		recordingCtx, recorder := postgres.RecordErrors(ctx)
		err := work(recordingCtx)
		return attributeError(err, recorder.Err())
	}
	err := e.retrier.run(ctx, "", read)
	if postgres.KindOf(err) == postgres.Unavailable && postgres.WasConnected(err) {
		err = e.retrier.run(ctx, "", read)
	}
	return err
}

// retryConflicts runs work again for as long as it loses a conflict with another transaction.
func (e *postgresEngine) retryConflicts(ctx context.Context, work func() error) error {
	return e.retrier.run(ctx, "", work)
}

// execWithoutTransaction runs a command that PostgreSQL does not allow in a transaction.
func (e *postgresEngine) execWithoutTransaction(ctx context.Context, text string) error {
	_, err := e.pools.writing.ExecContext(ctx, text)
	return e.translateError(err)
}

// attributeError decides whose error a read or write has. workErr is the function's result, and driverErr is the error of one of its
// statements, if any. The function's own error is returned as a *pgdriver.CallerError. It gives way only to a conflict or an outage,
// which the function may have mistaken for something else.
func attributeError(workErr, driverErr error) error {
	// A function can rightly handle a lock that is taken, a timeout and a missing privilege.
	canHandle := postgres.KindOf(driverErr) == postgres.Other || slices.Contains([]string{"55P03", "57014", "42501"}, sqlState(driverErr))
	switch {
	case workErr == nil || errors.Is(workErr, driverErr):
		return workErr
	case canHandle:
		return &pgdriver.CallerError{Err: workErr}
	}
	return driverErr
}

func (e *postgresEngine) checkWritable(ctx context.Context) error {
	return e.translateError(e.lease.checkHealth(ctx))
}

func (e *postgresEngine) stop(context.Context) error { return e.releaseResources() }

// releaseResources gives up this node's lease on the schema, and closes all database sessions.
func (e *postgresEngine) releaseResources() error {
	if e.lease.release != nil {
		e.lease.release()
	}
	return errors.Join(e.writer.disconnect(), e.pools.close())
}

// postgresRetryAfter is how many seconds a client should wait while the server is unavailable.
const postgresRetryAfter = 2

// translateError converts an error of PostgreSQL or of the driver into a status error for callers. It returns other errors unchanged.
func (e *postgresEngine) translateError(err error) error {
	if err == nil {
		return nil
	}
	if own, ok := err.(*pgdriver.CallerError); ok { //nolint:errorlint // a caller's wrapping must stay
		return own.Err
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
	case postgres.Conflict, postgres.Busy:
		return unavailableError("storage_busy", 1, err, "the storage of module %s is busy with other changes to the same data", module)
	case postgres.Unavailable:
		e.lease.serverFailed.Store(true)
		return unavailableError("storage_away", postgresRetryAfter, err,
			"the storage of module %s cannot reach its database server or that server's synchronous standby", module)
	case postgres.DiskFull:
		return e.diskFull.newDiskFullError(err)
	default:
	}
	switch _, newer := errors.AsType[*NewerStoreError](err); {
	case !e.serving.Load():
	case newer:
		return unavailableError("storage_newer", postgresRetryAfter, err, "the storage of module %s was changed by a later release than this node's", module)
	case postgres.KindOf(err) == postgres.Refused && !postgres.WasConnected(err):
		return unavailableError("storage_away", postgresRetryAfter, err, "the storage of module %s is refused by its database server", module)
	case postgres.IsInvalidText(err):
		return status.New(status.Invalid, "", "text must be valid UTF-8 without NUL characters").WithCause(err)
	}
	return err
}

// explainStartError adds the database's address to an error with which the server has rejected the node.
func (e *postgresEngine) explainStartError(err error) error {
	if _, explained := errors.AsType[*GrantError](err); !explained && postgres.KindOf(err) == postgres.Refused {
		return fmt.Errorf("the database at %s refuses this node's connection: %w", e.schema.database.Where(), err)
	}
	return err
}

// errNoLocalDisk is the error of DB.Free on PostgreSQL.
var errNoLocalDisk = errors.New("the data is on a database server, whose free disk space is unknown")

func (e *postgresEngine) internalQuerier() querier { return e.pools.internal }

// diskFree and reusableBytes have no answer, because the server manages its own disk.
func (*postgresEngine) diskFree() (int64, error) { return 0, errNoLocalDisk }

func (*postgresEngine) reusableBytes() int64 { return 0 }

func (e *postgresEngine) dataOf(module string) unopenedEngine {
	schema := *e.schema
	schema.module = module
	schema.name = e.prefix + module
	return postgresUnopened{e, &schema}
}

func (e *postgresEngine) sqlReadConns() (sqldriver.Conn, *sql.DB) {
	return sqldriver.PostgresPool{DB: e.pools.reading}, e.pools.reading
}

func (e *postgresEngine) writeCapacityUsage() (used, limit int) {
	return len(e.writer.slots) - len(e.writer.free), len(e.writer.slots)
}

func (e *postgresEngine) stats() Stats {
	busy, writers := e.writeCapacityUsage()
	return Stats{Free: -1, Server: &ServerStats{At: e.schema.database.Where(), Schema: e.schema.name, Adopted: e.schema.adopted, Writers: writers, Busy: busy, Retries: e.retrier.retries.Load()}}
}

// sqlState returns the SQLSTATE code of a PostgreSQL error, or "" for any other error.
func sqlState(err error) string {
	var e interface{ SQLState() string }
	if errors.As(err, &e) {
		return e.SQLState()
	}
	return ""
}
