package moduledb

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
)

// Params are the parameters of [New].
type Params struct {
	// Module is the module's name. Its SQLite file is <Dir>/<Module>.db.
	Module string
	// Dir is the data dir. If it is missing, Open creates it, readable only by its owner.
	Dir string
	// Migrations holds goose SQL migrations at its root, named 00001_what.sql and so on.
	Migrations fs.FS
	// Node is this node's name. It appears in the error of a process that finds the file locked. It may be empty.
	Node string
	// Release is the program's version, and may be empty. A migration that breaks older releases saves it in the database. Those
	// releases can then name the required version in their error message.
	Release string
	Log     *slog.Logger
	// NewStore makes Open accept a missing or replaced database. Normally Open accepts only the database that this data dir has used
	// before, which it recognizes by its ID. With NewStore, Open creates a missing file or accepts a different database, and saves the
	// new ID.
	NewStore bool
	// Metrics is the registry that holds the module's storage metrics until Close. It may be nil.
	Metrics prometheus.Registerer
	// Server is the PostgreSQL database to use, which several nodes can have open at once. If Server is nil, the module uses an SQLite
	// file.
	Server *Server
	// Adopt names a PostgreSQL schema with existing tables, which the module's SQL finds before those of its own schema. Open neither
	// changes nor migrates that schema, and fails on SQLite.
	Adopt string
	// ReservedTables names the tables of holon's components, including those that the module does not use. Open warns about a table of the
	// module with such a name.
	ReservedTables []string
	// SharedCommits lets concurrent writes share a transaction, as modules.SharedCommits describes.
	SharedCommits bool
	// Tenant is the name of the context value of modules.Tenant, or empty for a module without tenants.
	Tenant tenancy.Name
	// SharedTables are the arguments of modules.SharedTables.
	SharedTables []string
	// Twice exposes write functions that have side effects, such as appending to an outer variable. It makes the SQLite engine run
	// each write function, roll it back, and run it again, as PostgreSQL does after a conflict. On PostgreSQL it does that for the
	// functions of [Transact].
	Twice bool
	// Testing runs the functions of Transact twice on both engines. On PostgreSQL it also gives back the IDs of the first run.
	Testing bool
}

// DB is one module's database. If the module has the part modules.Database, its constructor can take a *DB as a parameter, and pass
// it to [SQL] or [Bind]. A DB is safe for concurrent use.
//
// holon's kernel creates the DB with [New] and calls its methods. Reads and writes work between Open and Close. After Close, a new DB
// can open the same data, also in the same process.
type DB struct {
	module string
	// adopted is Params.Adopt.
	adopted string
	log     *slog.Logger

	// parts are the same on both engines, and gate is one of them.
	parts *engine.Parts
	gate  *write.Gate
	// engine does the work that both engines can do. For the rest, exactly one of sqlite and postgres is set to the same engine.
	engine   engine.Engine
	sqlite   *sqlite.Engine
	postgres *pg.Engine

	bindings []engine.QueryBinder
	sql      lazySQLHandle
	// unregisterMetrics removes the metrics from Params.Metrics.
	unregisterMetrics func()

	// lifecycleLock is a mutex whose wait can be cancelled. Claim, Validate, Open and Close hold it. It guards phase,
	// and the engine's connections and file lock.
	lifecycleLock *semaphore.Weighted
	phase         lifecyclePhase
}

// lifecyclePhase is the stage of a DB's life. It only moves forward, and a failed Open leaves it at phaseNew.
type lifecyclePhase int

const (
	phaseNew lifecyclePhase = iota
	phaseOpen
	phaseClosed
)

// New returns a database that is not open yet, and touches no data. It fails if a parameter is missing, if [store.IsModule] rejects the
// module's name, if [migrate.CheckFiles] rejects its migrations, or if the module's metrics are already registered.
func New(p Params) (*DB, error) {
	switch {
	case !store.IsModule(p.Module):
		return nil, fmt.Errorf("storage: a module's name has lower-case letters, digits, dashes and underscores, and begins with a letter, not %q", p.Module)
	case p.Dir == "":
		return nil, fmt.Errorf("storage of %s: no data dir is given", p.Module)
	case p.Migrations == nil:
		return nil, fmt.Errorf("storage of %s: no migrations are given", p.Module)
	case p.Log == nil:
		return nil, errors.New("storage of " + p.Module + ": no logger is given")
	}
	if p.Server != nil {
		if _, err := p.Server.Schema(p.Module); err != nil {
			return nil, fmt.Errorf("storage of %s: %w", p.Module, err)
		}
	}
	if err := migrate.CheckFiles(p.Migrations); err != nil {
		return nil, fmt.Errorf("storage of %s: %w", p.Module, err)
	}
	d := newDB(p)
	if p.Metrics == nil {
		return d, nil
	}
	unregister, err := engine.RegisterMetrics(p.Metrics, d.gate, d.engine)
	if err != nil {
		return nil, fmt.Errorf("storage of %s: register metrics: %w", p.Module, err)
	}
	d.unregisterMetrics = unregister
	return d, nil
}

// newDB builds a DB with its SQLite or PostgreSQL engine. It does not validate p, and registers no metrics.
func newDB(p Params) *DB {
	config := engine.Config{
		Module: p.Module, Dir: p.Dir, Node: p.Node, Release: p.Release, Log: p.Log, Migrations: p.Migrations,
		NewStore: p.NewStore, SharedCommits: p.SharedCommits, Tenant: p.Tenant, SharedTables: p.SharedTables, Twice: p.Twice, Testing: p.Testing,
	}
	if p.Server != nil {
		config.Database = new(p.Server.Database) // a copy, because the caller may modify its Server later
	}
	parts := engine.NewParts(config)
	parts.Migrations.ReservedTables = p.ReservedTables
	d := &DB{
		module: p.Module, adopted: p.Adopt, log: p.Log, parts: parts, gate: &parts.Gate,
		lifecycleLock: semaphore.NewWeighted(1), unregisterMetrics: func() {},
	}
	if p.Server != nil {
		d.postgres = pg.New(parts, p.Server.options(p.Adopt))
		d.engine = d.postgres
	} else {
		d.sqlite = sqlite.New(parts)
		d.engine = d.sqlite
	}
	return d
}

// runRead runs the function of a read. It names the engines, because a closure that is passed through an interface method would escape to
// the heap, and cost an allocation for every read.
func (d *DB) runRead(ctx context.Context, work func(context.Context) error) error {
	if err := d.gate.Closed.Check(ctx); err != nil {
		return err
	}
	if d.postgres != nil {
		return d.postgres.TranslateError(d.postgres.Read(ctx, work))
	}
	return d.sqlite.Read(ctx, work)
}

// Tenant returns Params.Tenant.
func (d *DB) Tenant() tenancy.Name { return d.gate.Tenant }

// ClosedTenants returns the tenants whose statements the database refuses, and whose work the module's components drop.
func (d *DB) ClosedTenants() *closedtenants.Set { return d.gate.Closed }

// LimitCache sets the total size in bytes of the page caches of all SQLite connections. Go's runtime does not count that memory.
// LimitCache must be called before Open.
func (d *DB) LimitCache(bytes int64) {
	if d.sqlite != nil {
		d.sqlite.LimitCache(bytes)
	}
}

// SetIsolation sets the isolation level of the module's statements, transactions and event handlers that request none. It must be called
// before Open, and fails for a level that PostgreSQL lacks. The default is SERIALIZABLE.
func (d *DB) SetIsolation(level sql.IsolationLevel) (err error) {
	d.gate.Isolation, err = pgdriver.SupportedLevel(cmp.Or(level, sql.LevelSerializable))
	return err
}

// SetOwnershipCheck keeps this node from using its SQLite file after another node has taken over the module. From then on, check must
// return an error.
//
// check runs before and after each transaction, and after each read, so it must be fast when it succeeds. If check fails, the caller
// gets Unavailable and no further transaction begins.
func (d *DB) SetOwnershipCheck(check func(context.Context) error) { d.parts.Ownership.Set(check) }

// SlowWrites makes each new write wait for delay before it begins, while many writes are in progress. The module's outbox calls it when
// subscribers fall behind, and with 0 when they have caught up. Event handlers and housekeeping never wait.
func (d *DB) SlowWrites(delay time.Duration) { d.gate.Throttle.SetDelay(delay) }

// Claim locks the module's files before Open, so that a node finds out early if another process uses them. It creates the data dir if
// necessary. Close releases the lock.
//
// Errors: *LockedError, and errors of the file system.
func (d *DB) Claim(ctx context.Context) error { return d.runOpeningStep(ctx, "claim", d.lockDataFiles) }

func (d *DB) lockDataFiles() error {
	if d.adopted != "" && !d.Shared() {
		return fmt.Errorf("it adopts the PostgreSQL schema %s, but has no server: name that database in the setting database, "+
			"and the module in database_modules if that is set", d.adopted)
	}
	if err := disk.MkdirAllSynced(d.parts.Store.Dir); err != nil {
		return fmt.Errorf("make data dir: %w", err)
	}
	if d.sqlite == nil {
		return nil // several nodes may have a schema open, even with the same data dir
	}
	return d.sqlite.AcquireFileLock()
}

// Validate checks that Open would accept the module's PostgreSQL schema, and changes nothing. A node validates all its modules before
// it opens any, so that a failed start leaves no new schemas behind. Like Open, Validate waits for a server that is unreachable. On
// SQLite it does nothing.
func (d *DB) Validate(ctx context.Context) error {
	if d.postgres == nil {
		return nil
	}
	return d.runOpeningStep(ctx, "validate", func() error {
		err := d.postgres.Validate(ctx, nil)
		return errors.Join(err, d.postgres.ReleaseResources())
	})
}

// Open makes the module's database ready for reads and writes. It locks the database, creates it and the data dir if necessary, and
// checks that it belongs to this module. It then runs the migrations, prepares the queries from [Bind], and starts the writer. If Open
// fails, only the migrations that it has applied remain.
//
// If the last process did not close the SQLite file, Open first reads the whole file to check it for damage.
//
// The data dir keeps the ID of the database that it has used. If that database is missing or was replaced, Open fails and changes
// nothing, unless Params.NewStore is set.
//
// Errors:
//   - *LockedError if another process has the module open
//   - *UnfinishedRestoreError if a restore has replaced only some of the module's files
//   - *ForeignError for the file of another module
//   - *CorruptError for a damaged file, *LostStoreError for a missing database and *OtherStoreError for a replaced database; all three
//     match ErrCorrupt
//   - StorageFull, and errors of the file system and of migrations
func (d *DB) Open(ctx context.Context) error {
	return d.runOpeningStep(ctx, "open", func() error {
		if err := d.start(ctx); err != nil {
			return errors.Join(d.engine.TranslateError(err), d.engine.ReleaseResources())
		}
		d.phase = phaseOpen
		d.gate.InFlight.Open()
		d.sql.opened.Store(true)
		return nil
	})
}

func (d *DB) start(ctx context.Context) error {
	if err := d.lockDataFiles(); err != nil {
		return err
	}
	if err := migrate.CheckNoHandoverSkipped(ctx, d.Unopened(d.module)); err != nil {
		return err
	}
	d.parts.Migrations.WarnAboutReservedNames()
	return d.parts.Migrations.ExplainTableNameCollision(d.engine.Start(ctx, d.bindings))
}

// Admit decides whether this node may use a PostgreSQL schema that a different application has created. That is allowed if both
// applications run in one cluster. Admit is needed only after Open has accepted such a schema provisionally, because Server.Joining
// was set. Otherwise it does nothing.
//
// The caller sets usedByCluster if another node of the same cluster has the schema open, and Admit then succeeds. Otherwise Admit
// returns an *OtherProgramError, and the caller must close the database.
func (d *DB) Admit(ctx context.Context, usedByCluster bool) error {
	if d.postgres == nil {
		return nil
	}
	return d.postgres.Admit(ctx, usedByCluster)
}

// submit passes a write to the SQLite or PostgreSQL engine, and waits for the result.
func (d *DB) submit(ctx context.Context, r *write.Request) error {
	return d.gate.Submit(ctx, r, d.engine)
}

// EmptyJournal removes deleted data from SQLite's journal; in the file, the writer has overwritten it already. The writer empties the
// journal before its next write. If a read or a backup still uses the journal, it tries again until it succeeds. A continuous backup then
// takes all pages for changed. On PostgreSQL, EmptyJournal does nothing.
func (d *DB) EmptyJournal(ctx context.Context) error {
	if d.sqlite == nil {
		return nil
	}
	return d.gate.WhileOpen(func() error { return d.sqlite.EmptyJournal(ctx) })
}

// Follow starts to track which pages of the open SQLite file change, for example for a continuous backup.
//
// If resumeToken is empty, all pages count as changed at first. To resume after a restart, pass the token from Changes.Closed. The
// token is valid only while the database file is unchanged. The file changes at the first checkpoint after Open, which follows some
// megabytes of writes. With an outdated token, all pages count as changed.
func (d *DB) Follow(ctx context.Context, resumeToken string) (*sqlite.Follower, error) {
	if d.sqlite == nil {
		return nil, noFileToFollowError(d.module)
	}
	return d.sqlite.Follow(ctx, resumeToken)
}

// Close shuts the database down. It rejects new work, and waits for running and queued work. It then checkpoints SQLite's write-ahead
// log, closes the connections, releases the file lock or the PostgreSQL lease, and unregisters the metrics.
//
// If ctx ends while work still runs, Close returns ctx's error. The database then rejects work but keeps its lock, and Close may be
// called again. Closing twice does nothing, and a closed DB cannot be reopened.
func (d *DB) Close(ctx context.Context) error {
	if err := d.lockLifecycle(ctx); err != nil {
		return err
	}
	defer d.lifecycleLock.Release(1)
	if d.phase != phaseOpen {
		d.sql.stop((*sqldriver.Handle).Shutdown)
		d.markClosed()
		return d.engine.ReleaseResources() // Claim may have taken the lock
	}
	d.gate.InFlight.Close()
	d.sql.stop((*sqldriver.Handle).Stop)
	if err := d.gate.InFlight.Wait(ctx); err != nil {
		return fmt.Errorf("close storage of %s: work is still running: %w", d.module, err)
	}
	defer d.markClosed()
	d.sql.stop((*sqldriver.Handle).Shutdown)
	return d.engine.Stop(ctx)
}

func (d *DB) markClosed() {
	d.phase = phaseClosed
	d.unregisterMetrics()
}

// runOpeningStep runs one step of opening the database, such as taking its file lock. No other step and no Close can run at the same
// time. runOpeningStep fails after a successful Open, and after Close.
func (d *DB) runOpeningStep(ctx context.Context, stepName string, step func() error) error {
	if err := d.lockLifecycle(ctx); err != nil {
		return err
	}
	defer d.lifecycleLock.Release(1)
	if d.phase != phaseNew {
		return fmt.Errorf("%s storage of %s: it was opened before", stepName, d.module)
	}
	defer d.parts.Progress.Clear()
	if err := step(); err != nil {
		return fmt.Errorf("cannot open the store of module %s: %w", d.module, err)
	}
	return nil
}

// lockLifecycle locks lifecycleLock. If the lock is free, it succeeds even when ctx has ended, because a late Close must still stop
// new work.
func (d *DB) lockLifecycle(ctx context.Context) error {
	if d.lifecycleLock.TryAcquire(1) {
		return nil
	}
	if err := d.lifecycleLock.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("storage of %s is being opened or closed: %w", d.module, err)
	}
	return nil
}
