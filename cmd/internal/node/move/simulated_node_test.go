package move

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node/lifecycle"
	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/eventlog"
	"holon/transport/status"
)

// node is one run of a node of a world. It is the Modules of its source and its target.
type node struct {
	w         *world
	name, dir string
	booted    time.Time
	p         *Params
	source    *Source
	target    *Target
	backups   sync.RWMutex
	// dead says that the node has crashed or stopped.
	dead, draining atomic.Bool

	// world.writing guards the rest.
	prepared, placed, running bool
	db                        *storage.DB
	migrations                int
	settings                  map[string]string
	// busy is how many holds fail. startFails is the error of each start.
	busy       int
	startFails error
}

// boot starts a node. Node a has the module in its flags.
func (w *world) boot(name, dir string) *node {
	t, self := w.t, moves.Node{Name: name}
	if name == "a" {
		self.Flags = []string{module}
	}
	n := &node{w: w, name: name, dir: dir, booted: time.Now(), migrations: 1}
	n.p = &Params{
		Node: modules.Node{Name: name, DataDir: dir}, Modules: n, Book: moves.Open(dir, self, ""), Peers: w.peers(n), Limits: DefaultLimits,
		Journal: NewJournal(slog.New(stepLog{slog.DiscardHandler, n})), Reserve: lifecycle.NewModuleControl(name, nil, nil).Reserve,
		HoldBackups: func() (func(), bool) { return n.backups.Unlock, n.backups.TryLock() }, BackedUp: func() bool { return false },
	}
	n.source, n.target = NewSource(n.p), NewTarget(n.p)
	placement, err := n.p.Book.Start(t.Context(), moves.StartParams{Known: []string{module}, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	w.mu.Lock()
	w.nodes[name] = n
	w.mu.Unlock()
	if slices.Contains(placement.Placed, module) {
		require.NoError(t, n.Start(t.Context(), module))
	}
	require.NoError(t, errors.Join(n.target.Start(t.Context()), n.source.Start(t.Context())))
	return n
}

func (n *node) stop() {
	n.source.Stop()
	n.target.Stop()
	n.dead.Store(true)
	n.Remove(context.Background(), module)
}

// with changes the node under its lock.
func (n *node) with(change func()) {
	n.w.writing.Lock()
	defer n.w.writing.Unlock()
	change()
}

// write adds a row of so many pages, if any node serves the module.
func (w *world) write(pages int) {
	w.writing.Lock()
	defer w.writing.Unlock()
	for _, n := range w.all() {
		if n.running && n.db != nil && !n.dead.Load() {
			if _, err := storage.SQL(n.db).Exec("INSERT INTO rows1 (data) VALUES (randomblob($1))", pages*4000); err != nil {
				w.t.Errorf("write on node %s: %v", n.name, err)
			}
			w.written++
		}
	}
}

func (n *node) Steady() error {
	if n.draining.Load() {
		return refuse("", "node %s is draining", n.name)
	}
	return nil
}

func (n *node) CanMove(string) error                    { return nil }
func (n *node) LastHome(string) string                  { return "" }
func (n *node) Settings(string) map[string]string       { return n.settings }
func (n *node) Release(context.Context, string, string) {}
func (n *node) Withdraw(context.Context, string)        {}

func (n *node) State(string) (placed, running bool) {
	n.with(func() { placed, running = n.placed, n.running })
	return placed, running
}

func (n *node) Store(string) (db *storage.DB) {
	n.with(func() { db = n.db })
	return db
}

func (n *node) Elsewhere(string) (name string, serves bool) {
	for _, other := range n.w.all() {
		if placed, running := other.State(module); placed && other != n && n.w.reach(n, other.name) != nil {
			name, serves = other.name, running
		}
	}
	return name, serves
}

func (n *node) Prepare(context.Context, string) (err error) {
	n.with(func() { err = n.wire() })
	return err
}

func (n *node) wire() (err error) {
	if n.prepared = true; !n.w.files {
		return nil
	}
	files := fstest.MapFS{}
	for i := 1; i <= n.migrations; i++ {
		files[fmt.Sprintf("%05d_rows.sql", i)] = &fstest.MapFile{Data: fmt.Appendf(nil, "-- +goose Up\nCREATE TABLE rows%d (id INTEGER PRIMARY KEY, data BLOB);\n", i)}
	}
	if n.db, err = storage.New(storage.Params{Module: module, Dir: n.dir, Migrations: files, Log: slog.New(slog.DiscardHandler)}); err == nil {
		_ = eventlog.New(n.db)
	}
	return err
}

func (n *node) Start(ctx context.Context, _ string) error {
	w := n.w
	w.writing.Lock()
	defer w.writing.Unlock()
	n.placed = true
	if err := errors.Join(n.wire(), n.startFails); err != nil {
		return err
	}
	if n.db != nil {
		if err := n.db.Open(ctx); err != nil {
			return err
		}
		n.checkHome()
	}
	n.running = true
	return nil
}

// checkHome fails the test if another node has the module open, or if this one lacks a write.
func (n *node) checkHome() {
	w := n.w
	if n.dead.Load() {
		return
	}
	for _, other := range w.all() {
		if other.running && !other.dead.Load() {
			w.t.Errorf("node %s starts the module while node %s runs it", n.name, other.name)
		}
	}
	var rows int
	var integrity string
	err := storage.SQL(n.db).QueryRow("SELECT count(*), (SELECT * FROM pragma_integrity_check) FROM rows1").Scan(&rows, &integrity)
	if err != nil || rows != w.written || integrity != "ok" {
		w.t.Errorf("node %s has %d rows of %d: %s, %v", n.name, rows, w.written, integrity, err)
	}
}

func (n *node) Hold(ctx context.Context, _ string) (since time.Time, err error) {
	n.with(func() {
		if n.busy--; n.busy >= 0 {
			err = status.New(status.Conflict, "module_busy", "calls have not ended")
		} else if err = ctx.Err(); err == nil {
			n.running, err = false, n.db.Close(context.WithoutCancel(ctx))
		}
	})
	return time.Now(), err
}

func (n *node) Remove(ctx context.Context, _ string) {
	n.with(func() {
		if n.db != nil {
			if err := n.db.Close(context.WithoutCancel(ctx)); err != nil {
				n.w.t.Error(err)
			}
		}
		n.prepared, n.placed, n.running, n.db = false, false, false, nil
	})
}
