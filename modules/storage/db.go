package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/contract"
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

// queueLimit is how many writes may wait before the next waits for room: far more than there are callers in a healthy
// node, and few enough that a stuck disk shows as waiting callers and not as memory.
const queueLimit = 1024

// batchLimit is how many writes share one transaction at most. It bounds how long the first of them waits for the
// last; the gain of sharing a sync has flattened long before.
const batchLimit = 128

// DB is one module's database. It is made with New, used between Open and Close, and safe for concurrent use. After Close a
// new DB can open the same data, also in the same process.
type DB struct {
	module, dir, path, node, version string
	newStore, twice                  bool
	placed                           atomic.Bool

	migrations fs.FS
	log        *slog.Logger
	metrics    *metrics
	batch      int

	writerCache, readerCache cacheSize

	// server is nil for a database in a file, to which all that follows belongs but for the gate and life.
	server *server

	own   *Queries[ownQueries]
	binds []binding
	parts []part
	queue chan *request
	gate  gate

	// life is held, as a token, by whoever opens or closes, and guards the fields up to the next comment.
	life   chan struct{}
	phase  phase
	lock   *Lock
	write  *sql.DB
	conn   *pinned
	read   *sql.DB
	writer *writer

	// file is the opened file, and shrinks whether it can give space back; set before the gate opens.
	file    os.FileInfo
	shrinks bool

	identity atomic.Pointer[identity]
	// corrupt is set once by the first error that says the file is damaged.
	corrupt atomic.Pointer[error]
	// wasFull is set by the first error that says there is no room, until a commit shows that there is.
	wasFull atomic.Bool
	// disk is the folder that the file is in, set before the gate opens. cramped says that nothing was left there but the
	// reserve, nearReserve that it was not far.
	disk                 string
	cramped, nearReserve atomic.Bool
	// snapshots is how many are open. Each keeps the journal.
	snapshots atomic.Int32
	// ended is how many transactions of the writer have been committed or undone.
	ended atomic.Uint64
	// reusable is how many bytes were free in the file when the writer last looked.
	reusable atomic.Int64
	// probed is when Check last saw a write reach the disk. It carries the monotonic clock: after the other was set back
	// a good answer must not hold for as long.
	probed atomic.Pointer[time.Time]
	// confirmation is what Confirm was given, nil for nobody.
	confirmation atomic.Pointer[func(context.Context) error]
	// pause is what asks the writer to stand still, nil when nobody does.
	pause atomic.Pointer[pause]
	// progress is what Open is at, nil when it is not at work.
	progress atomic.Pointer[progress]
}

type phase int

const (
	phaseNew phase = iota
	phaseOpen
	phaseClosed
)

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
	d := &DB{
		module:     p.Module,
		dir:        p.Dir,
		path:       fileIn(p.Dir, p.Module),
		node:       p.Node,
		version:    p.Release,
		newStore:   p.NewStore,
		twice:      p.Twice,
		migrations: p.Migrations,
		log:        p.Log,
		batch:      batchLimit,
		queue:      make(chan *request, queueLimit),
		life:       make(chan struct{}, 1),
	}
	d.LimitCache(defaultCache)
	if p.Server != nil {
		if _, err := p.Server.Schema(p.Module); err != nil {
			return nil, fmt.Errorf("storage of %s: %w", p.Module, err)
		}
		d.server = newServer(d, *p.Server)
	} else {
		d.own = Bind(d, prepareOwn)
	}
	d.metrics = newMetrics(d)
	if err := d.metrics.register(p.Metrics); err != nil {
		return nil, fmt.Errorf("storage of %s: register metrics: %w", p.Module, err)
	}
	return d, nil
}

// Shared reports whether several nodes may have the module's data at once, because a server keeps it.
func (d *DB) Shared() bool { return d.server != nil }

// Module returns the name of the module whose data this is.
func (d *DB) Module() string { return d.module }

// Dir returns the data dir.
func (d *DB) Dir() string { return d.dir }

// StoreID returns the UUIDv7 that was given to the file when it was made, "" before Open.
func (d *DB) StoreID() string {
	if id := d.identity.Load(); id != nil {
		return id.storeID
	}
	return ""
}

// readers is how many reads of one module run at once. It is the same on every machine: each has a connection with a cache and
// files of its own, and a few keep many cores busy.
const readers = 8

// Files is how many files a database has open at most: two for each connection, its lock and the index of the journal, and
// those of a backup.
const Files = 2*(readers+1) + 2 + 2

// defaultCache is for a database by itself, in bytes.
const defaultCache = 48 << 20

// LimitCache sets how many bytes of memory all connections together take to keep pages of the file. It must be called before
// Open. Go does not count that memory.
func (d *DB) LimitCache(bytes int64) {
	// The writer has a third of it, and the readers share the rest.
	d.writerCache, d.readerCache = cacheSize(bytes/3), cacheSize(bytes*2/3/readers)
}

// cacheSize is how many bytes a connection takes for its pages.
type cacheSize int64

// onceThrough is for a connection that reads every page once, and gains nothing by keeping it.
const onceThrough cacheSize = 4 << 20

// pragma counts a page twice: SQLite keeps 4 KiB and a little, for which the allocator takes 8.
func (c cacheSize) pragma() string { return fmt.Sprintf("cache_size(-%d)", c/2/1024) }
