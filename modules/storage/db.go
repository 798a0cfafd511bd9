package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/sqldriver"
	"holon/transport/contract"
	"holon/transport/wake"
)

// Params are what New needs.
type Params struct {
	// Module is the module's name, and the file's: <Dir>/<Module>.db.
	Module string
	// Dir is the data dir. It is made on Open, readable by its owner only, when it is not there.
	Dir string
	// Migrations holds goose SQL migrations at its root, named 00001_what.sql and so on.
	Migrations fs.FS
	// Node is this node's name, told to those who find the file locked. It may be empty.
	Node string
	// Release is the program's version. A store that older binaries must not write to names it. It may be empty.
	Release string
	Log     *slog.Logger
	// NewStore has Open accept what is in the data dir, whatever it remembers: a file that is gone is made anew, and
	// another store is taken as it is. From then on that one is remembered.
	NewStore bool
	// Metrics is where the module's storage metrics are registered, until Close; nil registers them nowhere.
	Metrics prometheus.Registerer
	// Server keeps the data in place of a file. Several nodes may have it open at once. Nil is for a file.
	Server *Server
	// Twice runs each write function a second time, with what the first run wrote undone before. A server does so when others come first:
	// it finds functions that leave something behind, such as a value that they add to outside.
	Twice bool
}

// DB is one module's database. A constructor can take it if the module has modules.Storage, and passes it to [SQL] or [Bind]. It is safe
// for concurrent use.
//
// The kernel makes it with New, and calls its methods. It works between Open and Close. After Close a new DB can open the same data, also
// in the same process.
type DB struct {
	module string
	log    *slog.Logger

	engine     engine
	migrations migrationSet
	store      storeTracker
	metrics    *metrics
	progress   openProgress
	diskFull   diskFullState
	ownership  ownershipCheck

	bindings []binding
	sql      sqlHandle
	// inFlight counts the running reads, writes and snapshots. It accepts new ones only between Open and Close.
	inFlight wake.InFlight

	// lifecycleLock is held, as a token, by whoever opens or closes. It guards phase, and what the engine opens.
	lifecycleLock chan struct{}
	phase         phase
}

type phase int

const (
	phaseNew phase = iota
	phaseOpen
	phaseClosed
)

// New returns a database that Open will open. It touches no file; it fails on a missing parameter, on a module name
// that IsModule refuses, and when the metrics of this module are registered already.
func New(p Params) (*DB, error) {
	switch {
	case !IsModule(p.Module):
		return nil, fmt.Errorf("storage: a module's name has lower-case letters, digits, dashes and underscores, and begins with a letter, not %q", p.Module)
	case p.Dir == "":
		return nil, fmt.Errorf("storage of %s: no data dir is given", p.Module)
	case p.Migrations == nil:
		return nil, fmt.Errorf("storage of %s: no migrations are given", p.Module)
	case p.Log == nil:
		return nil, errors.New("storage of " + p.Module + ": no logger is given")
	}
	if p.Server != nil {
		p.Server = new(*p.Server) // the caller may change its own
		if _, err := p.Server.Schema(p.Module); err != nil {
			return nil, fmt.Errorf("storage of %s: %w", p.Module, err)
		}
	}
	d := newDB(p)
	if err := d.metrics.register(p.Metrics); err != nil {
		return nil, fmt.Errorf("storage of %s: register metrics: %w", p.Module, err)
	}
	return d, nil
}

// newDB connects the parts of a DB. It does not validate p, and registers no metrics.
func newDB(p Params) *DB {
	d := &DB{
		module: p.Module, log: p.Log, lifecycleLock: make(chan struct{}, 1),
		migrations: migrationSet{module: p.Module, release: p.Release, log: p.Log, moduleFiles: portable.InUTF8(p.Migrations), onPostgres: p.Server != nil},
		store:      storeTracker{module: p.Module, release: p.Release, log: p.Log, dir: p.Dir, newStore: p.NewStore, server: p.Server},
		diskFull:   diskFullState{module: p.Module, log: p.Log},
		ownership:  ownershipCheck{module: p.Module},
	}
	d.inFlight.Close()
	d.migrations.location = d.store.location
	d.migrations.isPortable = sync.OnceValue(func() bool { return portable.Asked(d.migrations.moduleFiles) })
	d.metrics = newMetrics(d)
	if p.Server != nil {
		d.engine = newPostgresEngine(d, p)
	} else {
		d.engine = newSQLiteEngine(d, p)
	}
	return d
}

// LimitCache sets how many bytes of memory all connections together take to keep pages of the file. It must be called before
// Open. Go does not count that memory.
func (d *DB) LimitCache(bytes int64) { d.engine.limitCache(bytes) }

// SetOwnershipCheck has every outcome confirmed before anybody is told of it, and every transaction before it begins: with returns an error once
// this store is not the module's any more, because another one has taken its place elsewhere. From then on reads and writes get
// Unavailable, and nothing is written. It is called for each transaction and each read, so it must be quick while all is well.
func (d *DB) SetOwnershipCheck(check func(context.Context) error) { d.ownership.fn.Store(&check) }

// Claim takes the module's lock before Open does, so that a node learns at once whether another has its data. It makes the data
// dir. Close gives the lock back. Errors: *LockedError and those of the file system.
func (d *DB) Claim(ctx context.Context) error { return d.whileNew(ctx, "claim", d.claim) }

func (d *DB) claim() error {
	if err := MkdirAllSynced(d.store.dir); err != nil {
		return fmt.Errorf("make data dir: %w", err)
	}
	return d.engine.claim()
}

// Validate returns the error with which Open would refuse what a server has of the module, and changes nothing there. A node with several
// modules calls it for all before it opens the first, so that a refusal leaves no new schemas behind. It waits for a server as Open
// does. For a file it does nothing.
func (d *DB) Validate(ctx context.Context) error {
	s, ok := d.engine.(*postgresEngine)
	if !ok {
		return nil
	}
	return d.whileNew(ctx, "validate", func() error { return s.validate(ctx) })
}

// Open makes the data dir, takes the module's lock, opens the file or makes it, checks that it belongs to this
// module, migrates it, prepares the bound queries and starts the writer. On an error everything is as before, but for
// migrations that were applied.
//
// After a process that did not close the file, all of it is read once before anything may write to it.
//
// The data dir remembers which store it holds. When that one is gone or another is in its place, Open touches nothing
// and says so, unless Params.NewStore allows it.
//
// Errors: *LockedError when another process has the module, *UnfinishedRestoreError when a restore has exchanged some
// of its files and not all, *ForeignError for a file of another module, *CorruptError for a damaged one,
// *LostStoreError and *OtherStoreError for a store that is not there any more, the three with ErrCorrupt in their chain,
// StorageFull, and those of the file system and of migrations.
func (d *DB) Open(ctx context.Context) error {
	return d.whileNew(ctx, "open", func() error {
		if err := d.start(ctx); err != nil {
			return errors.Join(d.engine.translateError(err), d.engine.release())
		}
		d.phase = phaseOpen
		d.inFlight.Open()
		d.sql.opened.Store(true)
		return nil
	})
}

func (d *DB) start(ctx context.Context) error {
	if err := d.claim(); err != nil {
		return err
	}
	for _, part := range d.migrations.partsAndModule() {
		warnAboutIgnoredFiles(d.log, part)
	}
	d.migrations.warnMissingForPostgres()
	return d.migrations.explainCollision(d.engine.start(ctx, d.bindings))
}

// Admit decides on a schema of another program, which Open leaves undecided for Server.Joining. shared says that a node of the same
// cluster has this store open: then the two programs are parts of one system. Otherwise the error is an *OtherProgramError, and the
// caller closes the database. For all other stores it does nothing.
func (d *DB) Admit(ctx context.Context, shared bool) error {
	s, ok := d.engine.(*postgresEngine)
	switch {
	case !ok || s.setup.pendingAdmission == nil:
		return nil
	case !shared:
		return s.setup.pendingAdmission
	}
	return d.whileOpen(func() error { return s.setup.admitProgram(ctx) })
}

// submit hands r to the engine and waits for its outcome. It reports whether r may be used again: not when the caller left while r
// was queued, because then the writer still meets it.
func (d *DB) submit(ctx context.Context, r *writeRequest) (reusable bool, err error) {
	if contract.InTransaction(ctx) {
		return true, fmt.Errorf("write to the storage of %s: %w", d.module, ErrInTransaction)
	}
	if err := ctx.Err(); err != nil {
		return true, notBegunError(d.module, err)
	}
	if !d.inFlight.Begin() {
		return true, d.notOpenError()
	}
	defer d.inFlight.End()
	d.metrics.markUsed(ctx)
	r.db = d
	return d.engine.submit(ctx, r)
}

// Follow returns a follower of an open store in a file. All pages count as changed, unless closed is the Changes.Closed of the store's
// last run and the file is still as it was then. That holds from Open until some megabytes are written.
func (d *DB) Follow(ctx context.Context, closed string) (*Follower, error) {
	f := &Follower{module: d.module}
	if err := f.attach(ctx, d, closed); err != nil {
		return nil, err
	}
	return f, nil
}

// Close refuses new work, finishes what was begun or queued, moves the journal into the file, closes it, gives the
// lock back and unregisters the metrics. When ctx ends before the work does, Close returns its error with the database
// shut but still held, and may be called again. Closing twice does nothing; a closed database stays closed.
func (d *DB) Close(ctx context.Context) error {
	if err := d.lockLifecycle(ctx); err != nil {
		return err
	}
	defer func() { <-d.lifecycleLock }()
	if d.phase != phaseOpen {
		d.sql.stop((*sqldriver.Handle).Shutdown)
		d.markClosed()
		return d.engine.release() // of what was only claimed
	}
	d.inFlight.Close()
	d.sql.stop((*sqldriver.Handle).Stop)
	if err := d.inFlight.Wait(ctx); err != nil {
		return fmt.Errorf("close storage of %s: work is still running: %w", d.module, err)
	}
	defer d.markClosed()
	d.sql.stop((*sqldriver.Handle).Shutdown)
	return d.engine.stop(ctx)
}

// markClosed makes the database a closed one.
func (d *DB) markClosed() {
	d.phase = phaseClosed
	d.metrics.unregister()
}

// whileNew runs a step of opening the database, such as Claim. It excludes all other steps and Close, and fails after a successful Open.
func (d *DB) whileNew(ctx context.Context, verb string, step func() error) error {
	if err := d.lockLifecycle(ctx); err != nil {
		return err
	}
	defer func() { <-d.lifecycleLock }()
	if d.phase != phaseNew {
		return fmt.Errorf("%s storage of %s: it was opened before", verb, d.module)
	}
	defer d.progress.step.Store(nil)
	if err := step(); err != nil {
		return fmt.Errorf("open storage of %s: %w", d.module, err)
	}
	return nil
}

// whileOpen runs work, and makes Close wait for it. It fails if the database is not open.
func (d *DB) whileOpen(work func() error) error {
	if !d.inFlight.Begin() {
		return d.notOpenError()
	}
	defer d.inFlight.End()
	return work()
}

// lockLifecycle waits until nobody else opens or closes. One who comes with an ended ctx gets the token if it is free: a
// late Close must still refuse new work.
func (d *DB) lockLifecycle(ctx context.Context) error {
	select {
	case d.lifecycleLock <- struct{}{}:
		return nil
	default:
	}
	select {
	case d.lifecycleLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("storage of %s is being opened or closed: %w", d.module, ctx.Err())
	}
}

// notOpenError is the error of every use before Open and after Close.
func (d *DB) notOpenError() error {
	text := fmt.Sprintf("the storage of module %s is not open", d.module)
	if now := d.Progress(); now != "" {
		text += " yet: " + now
	}
	return unavailableError("storage_closed", 1, nil, "%s", text)
}
