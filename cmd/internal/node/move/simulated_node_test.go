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
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/status"
)

// testNode is a node of a testCluster, from one start to its stop or crash. It implements Modules.
type testNode struct {
	cluster   *testCluster
	name, dir string
	booted    time.Time
	params    *Params
	source    *Source
	target    *Target
	backups   sync.RWMutex
	// dead is true once the node has crashed or stopped.
	dead, draining atomic.Bool

	// The following fields are guarded by testCluster.modulesMu.
	prepared, placed, running bool
	db                        *moduledb.DB
	migrations                int
	settings                  map[string]string
	// failingHolds is how many of the next calls of PauseAndStop fail. startErr is the error of each call of Start.
	failingHolds int
	startErr     error
}

// boot starts a node. Node a has the module in its -m flag.
func (tc *testCluster) boot(name, dir string) *testNode {
	t, self := tc.t, moves.Node{Name: name}
	if name == "a" {
		self.FlagModules = []string{module}
	}
	n := &testNode{cluster: tc, name: name, dir: dir, booted: time.Now(), migrations: 1}
	n.params = &Params{
		Node: modules.Node{Name: name, DataDir: dir}, Modules: n, Journal: moves.Open(dir, self, ""), Peers: tc.peers(n), Timing: DefaultTiming,
		Tracker: NewProgressTracker(slog.New(stepLog{slog.DiscardHandler, n})), ReserveModule: lifecycle.NewModuleControl(name, nil, nil).Reserve,
		HoldBackups: func() (func(), bool) { return n.backups.Unlock, n.backups.TryLock() }, HasOnDemandBackup: func() bool { return false },
	}
	n.source, n.target = NewSource(n.params), NewTarget(n.params)
	placement, err := n.params.Journal.Start(t.Context(), moves.StartParams{ProgramModules: []string{module}, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	tc.mu.Lock()
	tc.nodes[name] = n
	tc.mu.Unlock()
	if slices.Contains(placement.Modules, module) {
		require.NoError(t, n.Start(t.Context(), module))
	}
	require.NoError(t, errors.Join(n.target.Start(t.Context()), n.source.Start(t.Context())))
	return n
}

func (n *testNode) stop() {
	n.source.Stop()
	n.target.Stop()
	n.dead.Store(true)
	n.Remove(context.Background(), module)
}

// withLock calls change while it holds testCluster.modulesMu.
func (n *testNode) withLock(change func()) {
	n.cluster.modulesMu.Lock()
	defer n.cluster.modulesMu.Unlock()
	change()
}

// write inserts a row that fills the given number of pages, if any node serves the module.
func (tc *testCluster) write(pages int) {
	tc.modulesMu.Lock()
	defer tc.modulesMu.Unlock()
	for _, n := range tc.all() {
		if n.running && n.db != nil && !n.dead.Load() {
			if _, err := moduledb.SQL(n.db).Exec("INSERT INTO rows1 (data) VALUES (randomblob($1))", pages*4000); err != nil {
				tc.t.Errorf("write on node %s: %v", n.name, err)
			}
			tc.rowsWritten++
		}
	}
}

func (n *testNode) CheckReady() error {
	if n.draining.Load() {
		return moveRefusedError("", "node %s is draining", n.name)
	}
	return nil
}

func (n *testNode) CanMove(string) error                             { return nil }
func (n *testNode) LastSQLiteOwner(string) string                    { return "" }
func (n *testNode) ModuleSettings(string) map[string]string          { return n.settings }
func (n *testNode) ReleaseOwnership(context.Context, string, string) {}
func (n *testNode) AnnounceRemoval(context.Context, string)          {}

func (n *testNode) State(string) (placed, running bool) {
	n.withLock(func() { placed, running = n.placed, n.running })
	return placed, running
}

func (n *testNode) Store(string) (db *moduledb.DB) {
	n.withLock(func() { db = n.db })
	return db
}

func (n *testNode) FindOtherInstance(string) (name string, serves bool) {
	for _, other := range n.cluster.all() {
		if placed, running := other.State(module); placed && other != n && n.cluster.reachableNode(n, other.name) != nil {
			name, serves = other.name, running
		}
	}
	return name, serves
}

func (n *testNode) Prepare(context.Context, string) (err error) {
	n.withLock(func() { err = n.wire() })
	return err
}

func (n *testNode) wire() (err error) {
	if n.prepared = true; !n.cluster.hasFiles {
		return nil
	}
	files := fstest.MapFS{}
	for i := 1; i <= n.migrations; i++ {
		files[fmt.Sprintf("%05d_rows.sql", i)] = &fstest.MapFile{Data: fmt.Appendf(nil, "-- +goose Up\nCREATE TABLE rows%d (id INTEGER PRIMARY KEY, data BLOB);\n", i)}
	}
	if n.db, err = moduledb.New(moduledb.Params{Module: module, Dir: n.dir, Migrations: files, Log: slog.New(slog.DiscardHandler)}); err == nil {
		_ = eventlog.New(n.db)
	}
	return err
}

func (n *testNode) Start(ctx context.Context, _ string) error {
	tc := n.cluster
	tc.modulesMu.Lock()
	defer tc.modulesMu.Unlock()
	n.placed = true
	if err := errors.Join(n.wire(), n.startErr); err != nil {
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

// checkHome fails the test if another node runs the module, or if this node's store lacks a write.
func (n *testNode) checkHome() {
	tc := n.cluster
	if n.dead.Load() {
		return
	}
	for _, other := range tc.all() {
		if other.running && !other.dead.Load() {
			tc.t.Errorf("node %s starts the module while node %s runs it", n.name, other.name)
		}
	}
	var rows int
	var integrity string
	err := moduledb.SQL(n.db).QueryRow("SELECT count(*), (SELECT * FROM pragma_integrity_check) FROM rows1").Scan(&rows, &integrity)
	if err != nil || rows != tc.rowsWritten || integrity != "ok" {
		tc.t.Errorf("node %s has %d rows of %d: %s, %v", n.name, rows, tc.rowsWritten, integrity, err)
	}
}

func (n *testNode) PauseAndStop(ctx context.Context, _ string) (since time.Time, err error) {
	n.withLock(func() {
		if n.failingHolds--; n.failingHolds >= 0 {
			err = status.New(status.Conflict, "module_busy", "calls have not ended")
		} else if err = ctx.Err(); err == nil {
			n.running, err = false, n.db.Close(context.WithoutCancel(ctx))
		}
	})
	return time.Now(), err
}

func (n *testNode) Remove(ctx context.Context, _ string) {
	n.withLock(func() {
		if n.db != nil {
			if err := n.db.Close(context.WithoutCancel(ctx)); err != nil {
				n.cluster.t.Error(err)
			}
		}
		n.prepared, n.placed, n.running, n.db = false, false, false, nil
	})
}
