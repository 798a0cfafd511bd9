package continuous

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/superfly/ltx"

	"holon/cluster/runtime/clustertest"
	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/storage"
)

func TestMain(m *testing.M) { clustertest.VerifyTestMain(m) }

var testLimits = writerLimits{
	maxGenerationAge: time.Hour, maxGenerationRounds: 1000, maxClockSetback: time.Minute, compactionLevels: [2]compactionLevel{{roundsPerFile: 2, keepSourceRounds: 4}, {roundsPerFile: 6, keepSourceRounds: 6}},
	pollInterval: 5 * time.Millisecond, checkInterval: 20 * time.Millisecond, idleCheckInterval: time.Hour, retentionInterval: time.Hour,
}

// rows is the content of a module's table.
type rows map[int]string

// testNode is a data dir with real stores, and the Writer that currently runs on it.
type testNode struct {
	t       *testing.T
	dir, to string
	// configure changes each writer before it starts.
	configure func(*Writer)
	replaced  atomic.Bool
	log       logBuffer
	random    *rand.Rand

	w       *Writer
	metrics *prometheus.Registry
	stores  map[string]*moduledb.DB
	// rowHistory has the rows of each module after each of its writes.
	rowHistory map[string][]rows
}

func newTestNode(t *testing.T) *testNode {
	t.Helper()
	n := &testNode{
		t: t, dir: t.TempDir(), to: filepath.Join(t.TempDir(), "to"), configure: func(*Writer) {}, random: rand.New(rand.NewPCG(37, 1)),
		stores: map[string]*moduledb.DB{}, rowHistory: map[string][]rows{},
	}
	require.NoError(t, os.Mkdir(n.to, 0o700))
	t.Cleanup(func() {
		if n.w != nil {
			n.kill()
		}
		if t.Failed() {
			t.Log(n.log.String())
		}
	})
	return n
}

func (n *testNode) target() *target.Target {
	root, err := target.Open(n.to, loader.Backup{}, nil, nil)
	require.NoError(n.t, err)
	n.t.Cleanup(root.Close)
	return root
}

func (n *testNode) start(modules ...string) {
	n.t.Helper()
	var err error
	n.metrics = prometheus.NewRegistry()
	n.w, err = New(Params{
		Node: "a", DataDir: n.dir, Target: n.target(), Interval: 5 * time.Millisecond, Retention: time.Hour, Log: slog.New(slog.NewTextHandler(&n.log, nil)),
		ClusterID: func() string { return "c" }, Replaced: n.replaced.Load, ClockJumped: func() bool { return false }, Moves: func() ModuleMoves { return ModuleMoves{} },
		Topology: func() json.RawMessage { return nil },
	}, n.metrics)
	require.NoError(n.t, err)
	n.w.shared.limits = testLimits
	n.configure(n.w)
	for _, module := range modules {
		n.open(module)
	}
	require.NoError(n.t, n.w.Start(n.t.Context()))
}

func (n *testNode) open(module string) {
	n.t.Helper()
	d, err := moduledb.New(moduledb.Params{Module: module, Dir: n.dir, NewStore: true, Log: slog.New(slog.DiscardHandler), Migrations: fstest.MapFS{
		"00001_rows.sql": {Data: []byte("-- +goose Up\nCREATE TABLE rows (id integer PRIMARY KEY, body text);\nCREATE TABLE steps (id integer PRIMARY KEY);\n")},
	}})
	require.NoError(n.t, err)
	moduledb.SQL(d)
	require.NoError(n.t, d.Open(n.t.Context()))
	if n.stores[module] = d; n.rowHistory[module] == nil {
		n.rowHistory[module] = []rows{{}}
	}
	n.w.AddStore(n.t.Context(), d)
}

func (n *testNode) close(modules ...string) {
	for _, module := range modules {
		require.NoError(n.t, n.stores[module].Close(context.Background()))
		delete(n.stores, module)
	}
}

func (n *testNode) modules() []string { return slices.Sorted(maps.Keys(n.stores)) }

func (n *testNode) stop() {
	n.close(n.modules()...)
	n.w.Stop(context.Background())
	n.w = nil
}

// kill stops the Writer without a last round, as a crash would.
func (n *testNode) kill() {
	n.w.planner.cancelAll(nil)
	n.w.workers.Wait()
	n.w.planner.writers.Wait()
	n.w.shared.Target.Close()
	n.close(n.modules()...)
	n.w = nil
}

var errUndo = errors.New("undo")

// write commits random changes to each module in turn. Sometimes it first makes other changes and rolls them back.
func (n *testNode) write() {
	n.t.Helper()
	for _, module := range n.modules() {
		if n.random.IntN(5) == 0 {
			require.ErrorIs(n.t, n.change(module, 10, errUndo), errUndo)
		}
		require.NoError(n.t, n.change(module, 1+n.random.IntN(5), nil))
	}
}

func (n *testNode) change(module string, count int, outcome error) error {
	db, next := moduledb.SQL(n.stores[module]), maps.Clone(n.rowHistory[module][len(n.rowHistory[module])-1])
	err := storage.Transact(n.t.Context(), db, func(ctx context.Context) error {
		exec := func(query string, args ...any) {
			_, err := db.ExecContext(ctx, query, args...)
			outcome = errors.Join(outcome, err)
		}
		exec("INSERT INTO steps VALUES (NULL)")
		if n.random.IntN(8) == 0 { // the file shrinks
			below := n.random.IntN(40)
			maps.DeleteFunc(next, func(id int, _ string) bool { return id < below })
			exec("DELETE FROM rows WHERE id < $1", below)
			exec("PRAGMA incremental_vacuum")
		}
		for range count {
			id := n.random.IntN(40)
			next[id] = strings.Repeat(fmt.Sprint(n.random.Uint32()), 1+n.random.IntN(600))
			exec("INSERT OR REPLACE INTO rows VALUES ($1, $2)", id, next[id])
		}
		return outcome
	})
	if err == nil {
		n.rowHistory[module] = append(n.rowHistory[module], next)
	}
	return err
}

func (n *testNode) eventually(what string, done func() bool) {
	n.t.Helper()
	require.Eventually(n.t, done, time.Minute, 2*time.Millisecond, what)
}

// waitUntilCaughtUp waits until the status shows no lag and no failure, and returns the current generation.
func (n *testNode) waitUntilCaughtUp() (id archive.ID) {
	n.t.Helper()
	n.eventually("the backup catches up", func() bool {
		s := n.w.Status()
		id = archive.ID(s.Generation)
		return id != "" && s.LagSeconds == 0 && len(s.UnsavedModules) == 0 && !s.Copying && s.Fault == ""
	})
	return id
}

func (n *testNode) generation(id archive.ID) *archive.Generation {
	n.t.Helper()
	g, err := archive.Read(n.t.Context(), n.target(), id)
	require.NoError(n.t, err)
	return g
}

// folders returns the node's generation folders in the target, published or not.
func (n *testNode) folders() []string {
	found, _ := filepath.Glob(filepath.Join(n.to, "a", "*"))
	return found
}

func (n *testNode) files(id archive.ID, module string, level int) []string {
	found, _ := filepath.Glob(filepath.Join(n.to, string(id), module, "ltx", fmt.Sprint(level), "*.ltx"))
	return found
}

// restore restores a module with Litestream, and checks its rows against rowHistory. It returns the number of writes that the restored
// database contains.
func (n *testNode) restore(g *archive.Generation, module string, id ltx.TXID) (steps int) {
	n.t.Helper()
	ctx, options := n.t.Context(), litestream.NewRestoreOptions()
	options.OutputPath, options.TXID = filepath.Join(n.t.TempDir(), "db"), id
	require.NoError(n.t, litestream.NewReplicaWithClient(nil, g.ModuleFolder(module).LitestreamClient()).Restore(ctx, options))
	_, err := sqlite.Examine(ctx, options.OutputPath, module)
	require.NoError(n.t, err)
	got := rows{}
	require.NoError(n.t, sqlite.View(ctx, options.OutputPath, module, func(ctx context.Context, db sqlconn.DBTX) error {
		all, err := db.QueryContext(ctx, "SELECT id, body FROM rows")
		require.NoError(n.t, err)
		defer all.Close()
		for all.Next() {
			var id int
			var body string
			require.NoError(n.t, all.Scan(&id, &body))
			got[id] = body
		}
		return errors.Join(all.Err(), db.QueryRowContext(ctx, "SELECT count(*) FROM steps").Scan(&steps))
	}))
	require.True(n.t, maps.Equal(n.rowHistory[module][steps], got), "rows of %s after %d writes, in transaction %s", module, steps, id)
	return steps
}

// requireAllWrites checks that the newest instant of a generation has every write.
func (n *testNode) requireAllWrites(id archive.ID, modules ...string) {
	n.t.Helper()
	g := n.generation(id)
	require.Equal(n.t, modules, g.ModulesStillOnNode())
	span, err := g.RestorableRange(n.t.Context())
	require.NoError(n.t, err)
	for _, module := range modules {
		require.Equal(n.t, len(n.rowHistory[module])-1, n.restore(g, module, span.Last.TXID), module)
	}
}

func (n *testNode) metric(name string) float64 {
	n.t.Helper()
	all, err := n.metrics.Gather()
	require.NoError(n.t, err)
	for _, family := range all {
		if m := family.GetMetric()[0]; family.GetName() == name {
			return m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	require.Fail(n.t, "no metric "+name)
	return 0
}

// blockWrites makes writes below a path of the target fail.
func (n *testNode) blockWrites(path ...string) (unblock func()) {
	n.t.Helper()
	dir := filepath.Join(append([]string{n.to}, path...)...)
	aside := filepath.Join(n.t.TempDir(), "aside")
	n.eventually("the folder is replaced", func() bool { // the Writer may recreate the folder between the two calls
		_ = os.Rename(dir, aside)
		return os.WriteFile(dir, nil, 0o600) == nil
	})
	return func() {
		require.NoError(n.t, os.Remove(dir))
		if err := os.Rename(aside, dir); !errors.Is(err, os.ErrNotExist) {
			require.NoError(n.t, err)
		}
	}
}

type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
