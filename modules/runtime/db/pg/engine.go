package pg

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pressly/goose/v3/lock"

	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/pg/onlineindex"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/pg/shadowing"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// Options holds the settings that only this engine has. moduledb.Server describes them, and moduledb.Params.Adopt the adopted schema.
type Options struct {
	Writers                          int
	Prefix, Program, AdoptedSchema   string
	IsCopy, Joining, StopsOlderNodes bool
}

// Engine keeps a module's data in a PostgreSQL schema, which other nodes may use at the same time. Transactions are
// SERIALIZABLE by default, so they behave as if there were a single writer. When PostgreSQL aborts one because of a conflict, the engine
// runs it again.
//
// At Open, schemaSetup checks or creates the moduleSchema, and migrator migrates it
// under the migrationLock. The node then holds a schemaLease for as long as it may write. writer runs the writes.
//
// # Isolation and concurrency on PostgreSQL
//
// A module's transactions are SERIALIZABLE unless it requests another level, because code that was tested on SQLite relies on a single
// order of all writes. At a weaker level, a customer could place an order while another transaction deletes that customer. The cost is
// that a write function may run more than once. holon's bookkeeping ignores the module's level: write.MarkFreeing and the reads of
// moduledb.BindReadCommitted use READ COMMITTED, and the rest is SERIALIZABLE.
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
type Engine struct {
	// These fields point into the DB that owns this engine: to its logger, and to the parts that both engines use.
	log      *slog.Logger
	progress *store.Progress
	diskFull *engine.DiskFullReporter
	gate     *write.Gate

	// prefix is put before the name of a module to form the name of its schema.
	prefix string

	// id is a random token that identifies this engine as the holder of its schema lease and of the migration lock. node is the node's
	// name.
	id, node string
	schema   *moduleSchema
	pools    modulePools
	setup    schemaSetup
	lease    schemaLease
	writer   writer
	retrier  conflictRetrier
	shortage shortageReporter
	// serving is set once the engine has started. Before that, error messages are written for the operator. Afterwards they are
	// written for clients.
	serving atomic.Bool
	// hiddenTables holds the string for engine.ServerStats.HiddenTables, once the engine has started.
	hiddenTables atomic.Value
}

// New returns an engine that is not started yet, and makes no connection.
func New(parts *engine.Parts, o Options) *Engine {
	c := parts.Config
	metrics := parts.Gate.Metrics
	schema := &moduleSchema{
		database: *c.Database, module: c.Module, name: o.Prefix + c.Module, owner: c.Module, adopted: o.AdoptedSchema,
		migrations: &parts.Migrations, stopsOlderNodes: o.StopsOlderNodes,
	}
	if o.IsCopy {
		schema.owner += unfinishedCopySuffix
	}
	e := &Engine{
		log: c.Log, progress: &parts.Progress, diskFull: &parts.DiskFull, gate: &parts.Gate,
		prefix: o.Prefix, id: rand.Text(), node: c.Node, schema: schema,
	}
	e.pools.tenancy.Name = c.Tenant
	e.setup = schemaSetup{schema: schema, pools: &e.pools, store: &parts.Store, log: c.Log, program: o.Program, joining: o.Joining, isCopy: o.IsCopy}
	e.lease = schemaLease{schema: schema, pools: &e.pools, node: c.Node}
	e.shortage = shortageReporter{module: c.Module, pools: &e.pools, log: c.Log}
	e.shortage.logging.Interval = wake.Backoff{Min: shortageLogInterval, Max: shortageLogInterval}
	e.retrier.metric = metrics.Retries
	for i := range e.retrier.turns {
		e.retrier.turns[i] = make(chan struct{}, 1)
	}
	e.writer = writer{module: c.Module, pools: &e.pools, lease: &e.lease, retrier: &e.retrier, metrics: metrics}
	e.writer.committer = committer{pools: &e.pools, lease: &e.lease, metrics: metrics}
	e.writer.trial = trialRunner{schema: schema, pools: &e.pools, rewindsSequences: c.Testing}
	e.writer.createWriteSessions(o.Writers)
	return e
}

// connectRetryDelay is the pause between two attempts to reach the server when a node starts. Several other pauses and timeouts of the
// engine are this value or a fraction of it.
const connectRetryDelay = time.Second

// Validate checks that this node may use the module's schema, and changes nothing. It waits for an unreachable server, and leaves its
// pools open. It then calls read, unless that is nil or the schema has no data.
func (e *Engine) Validate(ctx context.Context, read func(sqlconn.DBTX) error) error {
	record, err := e.setup.store.ReadExpectedStoreID()
	if err == nil {
		err = e.retryUntilReachable(ctx, func() error {
			switch info, err := e.setup.validate(ctx, e.pools.internal, record); {
			case err != nil || read == nil || info.storeID == "":
				return err
			case e.setup.checkSchemaOwnedByProgram(info, record) != nil:
				return migrate.ErrOtherProgram
			}
			return read(e.pools.internal)
		})
	}
	return e.TranslateError(err)
}

// Disconnect closes the pools that validate has left open.
func (e *Engine) Disconnect() {
	_ = e.pools.close() // they have only read
}

// Admit makes the final decision on a schema of a different application, as moduledb.DB.Admit describes.
func (e *Engine) Admit(ctx context.Context, usedByCluster bool) error {
	switch {
	case e.setup.pendingAdmission == nil:
		return nil
	case !usedByCluster:
		return e.setup.pendingAdmission
	}
	return e.gate.WhileOpen(func() error { return e.setup.completeAdmission(ctx) })
}

// Start creates and migrates the schema, registers this node as a user of the schema with a lease, and prepares the module's queries.
func (e *Engine) Start(ctx context.Context, bindings []engine.QueryBinder) error {
	record, err := e.setup.store.ReadExpectedStoreID()
	if err != nil {
		return err
	}
	e.lease.id = e.id + owntables.LeaseMark + e.schema.migrations.Digest // by its end, other replicas recognize their own release
	err = e.retryUntilReachable(ctx, func() error {
		if err := e.prepareSchema(ctx, record); err != nil {
			return err
		}
		if err := e.prepareTenants(ctx); err != nil {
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
	if err == nil && e.setup.pendingAdmission == nil { // the next start would treat a saved ID as proof that moduledb.DB.Admit has accepted the schema
		err = e.setup.store.UpdateStoreIDFile()
	}
	e.serving.Store(err == nil)
	return err
}

// prepareSchema creates and migrates the schema, on a connection of its own.
func (e *Engine) prepareSchema(ctx context.Context, record *store.Record) error {
	pool := e.schema.database.Open(e.schema.migrationOptions(), 1)
	defer func() { _ = pool.Close() }() // a failure to close loses nothing
	if err := e.setup.loadIdentity(ctx, pool, record); err != nil {
		return err
	}
	migrator := migrator{
		schema: e.schema, pool: pool, log: e.log, progress: e.progress, pendingAdmission: e.setup.pendingAdmission,
		lock: migrationLock{table: e.schema.table(lock.DefaultLockTableName), id: e.id, renewPool: e.pools.internal, progress: e.progress},
	}
	return migrator.migrate(ctx)
}

// prepareTenants notes the tables whose rows are hidden from the node. If the module has tenants, it checks that the policies keep them
// apart, and makes their statements run under their role.
func (e *Engine) prepareTenants(ctx context.Context) error {
	protection := e.schema.protection()
	hidden, err := protection.hiddenTables(ctx, e.pools.internal)
	e.hiddenTables.Store(hidden)
	if err != nil || protection.migrations.Tenant == "" {
		return err
	}
	var roles pgdriver.Roles
	if roles.Tenants, err = (tenantGrants{protection}).apply(ctx, e.pools.internal); err != nil {
		return err
	}
	if err := e.pools.internal.QueryRowContext(ctx, `SELECT current_setting('role')`).Scan(&roles.Node); err != nil {
		return err
	}
	gaps, err := protection.gaps(ctx, e.pools.internal)
	if err != nil {
		return err
	}
	if gaps != "" {
		return fmt.Errorf("policies would not keep its tenants apart: %s", gaps)
	}
	e.pools.tenancy.Activate(roles, e.pools.reading)
	if hidden != "" {
		e.log.Warn("policies also hide rows from the node's role, so dumps and work for all tenants fail", "tables", hidden,
			"hint", "add a migration with ALTER TABLE … NO FORCE ROW LEVEL SECURITY")
	}
	return nil
}

// prepareQueries opens the sessions for writing, and prepares the module's queries on them and on the read pools.
func (e *Engine) prepareQueries(ctx context.Context, bindings []engine.QueryBinder) error {
	indexes := onlineindex.Builder{Database: e.schema.database, Schema: e.schema.name, Catalog: e.pools.internal}
	readCommitted := combiningConn{dollarParamsConn{e.pools.readCommitted}, &e.lease, indexes}
	writers, err := e.writer.connect(ctx)
	for i := 0; err == nil && i < len(bindings); i++ {
		err = bindings[i](ctx, writers, dollarParamsConn{e.pools.reading}, readCommitted)
	}
	return err
}

// retryUntilReachable opens the connection pools and runs work. It retries while the server is unreachable, out of connections or
// busy, because after a power cut the node may start before the server. The pools are open when it returns, unless ctx ended between
// two attempts.
func (e *Engine) retryUntilReachable(ctx context.Context, work func() error) error {
	waiting := "waiting for the database server at " + e.schema.database.Where()
	e.progress.SetStep(waiting, 0) // a server that is overloaded or silent returns no error for some seconds
	for logged := false; ; {
		e.pools.open(e.schema, e.node, len(e.writer.slots), e.gate.Isolation)
		err := work()
		kind := postgres.KindOf(err)
		busy := kind == postgres.Busy && sqlState(err) != "57014" // 57014 is query_canceled: a cancelled migration must not run again
		if ctx.Err() != nil || kind != postgres.Unavailable && kind != postgres.Conflict && !busy && !errors.Is(err, errLockLost) {
			return e.explainStartError(e.schema.explainPermissionError(ctx, e.pools.internal, err))
		}
		_ = e.ReleaseResources() // the connections are broken, or other nodes need them more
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
		e.progress.SetStep(waiting, 0)
		if ctxErr := wake.Sleep(ctx, connectRetryDelay); ctxErr != nil {
			return errors.Join(ctxErr, err)
		}
	}
}

func (e *Engine) RunWrite(ctx context.Context, r *write.Request) error {
	return e.TranslateError(e.writer.write(ctx, r))
}

// Read runs work. It runs work again after a conflict, and once more after a lost connection.
func (e *Engine) Read(ctx context.Context, work func(context.Context) error) error {
	read := func() error {
		recordingCtx, recorder := postgres.RecordErrors(ctx)
		err := work(recordingCtx)
		return attributeError(err, recorder.Err())
	}
	err := e.retrier.run(ctx, "", read)
	if hasLostOpenConnection(err) {
		err = e.retrier.run(ctx, "", read)
	}
	return err
}

// RetryConflicts runs work again for as long as it loses a conflict with another transaction.
func (e *Engine) RetryConflicts(ctx context.Context, work func() error) error {
	return e.retrier.run(ctx, "", work)
}

// ExecWithoutTransaction runs a command that PostgreSQL does not allow in a transaction.
func (e *Engine) ExecWithoutTransaction(ctx context.Context, text string) error {
	_, err := e.pools.writing.ExecContext(ctx, text)
	return e.TranslateError(err)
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

func (e *Engine) CheckWritable(ctx context.Context) error {
	return e.TranslateError(e.lease.checkHealth(ctx))
}

func (e *Engine) Stop(context.Context) error { return e.ReleaseResources() }

// ReleaseResources gives up this node's lease on the schema, and closes all database sessions.
func (e *Engine) ReleaseResources() error {
	if e.lease.release != nil {
		e.lease.release()
	}
	return errors.Join(e.writer.disconnect(), e.pools.close())
}

// retryAfterSeconds is how many seconds a client should wait while the server is unavailable.
const retryAfterSeconds = 2

// TranslateError converts an error of PostgreSQL or of the driver into a status error for callers. It returns other errors unchanged.
func (e *Engine) TranslateError(err error) error {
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
		return store.UnavailableError("storage_busy", 1, err, "the storage of module %s is busy with other changes to the same data", module)
	case postgres.Unavailable:
		e.lease.serverFailed.Store(true)
		return store.UnavailableError("storage_away", retryAfterSeconds, err,
			"the storage of module %s cannot reach its database server or that server's synchronous standby", module)
	case postgres.DiskFull:
		return e.diskFull.NewDiskFullError(err)
	default:
	}
	switch _, newer := errors.AsType[*migrate.NewerStoreError](err); {
	case !e.serving.Load():
	case postgres.KindOf(err) == postgres.OutOfResources:
		return e.shortage.report(err)
	case newer:
		return store.UnavailableError("storage_newer", retryAfterSeconds, err, "the storage of module %s was changed by a later release than this node's", module)
	case postgres.KindOf(err) == postgres.Refused && !postgres.WasConnected(err):
		return store.UnavailableError("storage_away", retryAfterSeconds, err, "the storage of module %s is refused by its database server", module)
	case postgres.IsInvalidText(err):
		return status.New(status.Invalid, "", "text must be valid UTF-8 without NUL characters").WithCause(err)
	}
	return err
}

// explainStartError adds the database's address to an error with which the server has rejected the node.
func (e *Engine) explainStartError(err error) error {
	_, explained := errors.AsType[*GrantError](err)
	if !explained && !pgdriver.IsHiddenByPolicy(err) && postgres.KindOf(err) == postgres.Refused {
		return fmt.Errorf("the database at %s refuses this node's connection: %w", e.schema.database.Where(), err)
	}
	return err
}

// errNoLocalDisk is the error of moduledb.DB.Free on PostgreSQL.
var errNoLocalDisk = errors.New("the data is on a database server, whose free disk space is unknown")

func (e *Engine) InternalQuerier() sqlrows.Querier { return e.pools.internal }

// DiskFree and ReusableBytes have no answer, because the server manages its own disk.
func (*Engine) DiskFree() (int64, error) { return 0, errNoLocalDisk }

func (*Engine) ReusableBytes() int64 { return 0 }

func (e *Engine) DataOf(module string) migrate.Data {
	schema := *e.schema
	schema.module = module
	schema.name = e.prefix + module
	return unopened{e, &schema}
}

func (e *Engine) SQLReadPool() sqldriver.Pool { return e.pools.sqlReading }

func (e *Engine) WriteCapacityUsage() (used, limit int) {
	return len(e.writer.slots) - len(e.writer.free), len(e.writer.slots)
}

func (e *Engine) Stats() engine.Stats {
	busy, writers := e.WriteCapacityUsage()
	hidden, _ := e.hiddenTables.Load().(string)
	return engine.Stats{Free: -1, Server: &engine.ServerStats{
		At: e.schema.database.Where(), Schema: e.schema.name, Adopted: e.schema.adopted, HiddenTables: hidden,
		Writers: writers, Busy: busy, Retries: e.retrier.retries.Load(),
	}}
}

// sqlState returns the SQLSTATE code of a PostgreSQL error, or "" for any other error.
func sqlState(err error) string {
	var e interface{ SQLState() string }
	if errors.As(err, &e) {
		return e.SQLState()
	}
	return ""
}
