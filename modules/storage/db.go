package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"regexp"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/storage/internal/portable"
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

	binds []binding
	sql   sqlHandle
	// inFlight counts the running reads, writes and snapshots. It accepts new ones only between Open and Close.
	inFlight wake.InFlight

	// life is held, as a token, by whoever opens or closes. It guards phase, and what the engine opens.
	life  chan struct{}
	phase phase
}

// FileOf returns the name of a module's file in the data dir. Its journal has the same with one of Suffixes.
func FileOf(module string) string { return module + ".db" }

func fileIn(dataDir, module string) string { return filepath.Join(dataDir, FileOf(module)) }

// Suffixes are what the names of the files end in that belong to a database file and are nothing without it.
var Suffixes = [...]string{"-wal", "-shm", "-journal"}

// LockFile returns the path of the lock that is held by whoever has the module's file.
func LockFile(dataDir, module string) string { return filepath.Join(dataDir, module+".lock") }

// IsModule reports whether name could be a module's: see contract.IsModuleName. A name in snake_case may have 63 characters here.
func IsModule(name string) bool { return contract.IsModuleName(name) || snakeCase.MatchString(name) }

var snakeCase = regexp.MustCompile(`^[a-z][a-z0-9_]{0,62}$`)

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

// Shared reports whether the data is on a database server, where several nodes may use it at once.
func (d *DB) Shared() bool { return d.store.server != nil }

// Module returns the name of the module whose data this is.
func (d *DB) Module() string { return d.module }

// Dir returns the data dir.
func (d *DB) Dir() string { return d.store.dir }

// StoreID returns the UUIDv7 that was given to the file when it was made, "" before Open.
func (d *DB) StoreID() string { return d.store.current().storeID }

// LimitCache sets how many bytes of memory all connections together take to keep pages of the file. It must be called before
// Open. Go does not count that memory.
func (d *DB) LimitCache(bytes int64) { d.engine.limitCache(bytes) }

// newDB connects the parts of a DB. It does not validate p, and registers no metrics.
func newDB(p Params) *DB {
	d := &DB{
		module: p.Module, log: p.Log, life: make(chan struct{}, 1),
		migrations: migrationSet{module: p.Module, release: p.Release, log: p.Log, own: portable.InUTF8(p.Migrations), onPostgres: p.Server != nil},
		store:      storeTracker{module: p.Module, release: p.Release, log: p.Log, dir: p.Dir, newStore: p.NewStore, server: p.Server},
		diskFull:   diskFullState{module: p.Module, log: p.Log},
		ownership:  ownershipCheck{module: p.Module},
	}
	d.inFlight.Close()
	d.migrations.location = d.store.location
	d.migrations.portable = sync.OnceValue(func() bool { return portable.Asked(d.migrations.own) })
	d.metrics = newMetrics(d)
	if p.Server != nil {
		d.engine = newServer(d, p)
	} else {
		d.engine = newFile(d, p)
	}
	return d
}
