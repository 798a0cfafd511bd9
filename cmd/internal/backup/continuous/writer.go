package continuous

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/superfly/ltx"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/modules/storage"
	"holon/transport/wake"
)

// StopTimeout is how long the last round of a stop may take.
const StopTimeout = 2 * time.Second

// Params are what a Writer needs.
type Params struct {
	Node, Release, DataDir string
	Target                 *target.Target
	// Every is the time between two rounds, and Keep how far back a restore can go.
	Every, Keep time.Duration
	// MinFree is how many bytes stay free on the disk of the data dir.
	MinFree int64
	// Cluster returns the id of the node's cluster.
	Cluster func() string
	// Replaced reports whether another node has taken the place of this one. Then nothing more is written.
	Replaced func() bool
	// ClockJumped reports whether the clock is not to be trusted. Then nothing expires.
	ClockJumped func() bool
	Moves       func() Moves
	// Topology returns the node's topology.Record.
	Topology func() json.RawMessage
	Log      *slog.Logger
}

// Moves is what the node has recorded of moves.
type Moves struct {
	// Records go into the backup, for a restore to put back.
	Records json.RawMessage
	// Given has the node that each module has left for.
	Given map[string]string
}

// limits are the same on every node. Tests have smaller ones.
type limits struct {
	// A generation is followed by a new one at this age, after so many rounds, or when the clock is set back by so much.
	age       time.Duration
	rounds    ltx.TXID
	clockStep time.Duration
	levels    [2]level
	// look is the time between two looks at what is due, which cost no request.
	look time.Duration
	// check and checkIdle are the times between two checks that the generation is still there, and expire between two runs of retention.
	check, checkIdle, expire time.Duration
}

var usualLimits = limits{
	age: 24 * time.Hour, rounds: 200_000, clockStep: time.Minute,
	levels: [2]level{{rounds: 60, keepBelow: 1200}, {rounds: 1200, keepBelow: 7200}},
	look:   time.Second, check: 30 * time.Second, checkIdle: 10 * time.Minute, expire: time.Hour,
}

// shared is what all parts of a Writer use.
type shared struct {
	Params

	limits  limits
	notes   *notes
	faults  *faults
	written prometheus.Counter
	// sameDisk says that the target is a folder on the disk of the data dir.
	sameDisk atomic.Bool
	// news tells of a change of the modules or the streams. stopping is closed for the last round.
	news     wake.Signal
	stopping chan struct{}
}

// await waits for news, for a while at most. It reports false when ctx has ended.
func (s *shared) await(ctx context.Context, news <-chan struct{}) bool {
	select {
	case <-news:
	case <-time.After(s.limits.look):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Writer writes the continuous backup of one node. A nil Writer is one that is off: its methods do nothing.
type Writer struct {
	shared    *shared
	coverage  *coverage
	planner   *planner
	moves     *moveRecorder
	retention *retention
	helpers   sync.WaitGroup
}

// New makes a Writer and registers its metrics. It touches no file.
func New(p Params, r prometheus.Registerer) (*Writer, error) {
	s := &shared{
		Params: p, limits: usualLimits, stopping: make(chan struct{}), faults: &faults{log: p.Log},
		notes: &notes{dataDir: p.DataDir, address: p.Target.String(), node: p.Node, log: p.Log, of: map[string]archive.Note{}, gone: map[string]bool{}},
	}
	s.limits.age = min(s.limits.age, p.Keep)
	w := &Writer{shared: s, moves: &moveRecorder{shared: s}, retention: &retention{shared: s}}
	w.coverage = &coverage{shared: s, made: time.Now(), stores: map[string]*storage.DB{}, saved: map[string]time.Time{}}
	w.planner = &planner{shared: s, coverage: w.coverage, moves: w.moves, retention: w.retention, early: map[string]*storage.Follower{}}
	return w, w.register(r)
}

// Follow backs a store up from now on. Call it right after the cluster has agreed that this node is the store's home, for each run of
// the module. It does not wait for the target.
func (w *Writer) Follow(ctx context.Context, d *storage.DB) {
	if w != nil && !d.Shared() {
		w.planner.addStore(ctx, d)
	}
}

// Left ends the backup of a module that has moved to another node, and marks that in the target. It does not wait for the target.
func (w *Writer) Left(module, to string) {
	if w == nil {
		return
	}
	defer w.shared.news.Send()
	at := time.Now().UTC()
	addMark := func(id archive.ID) { w.moves.addMark(mark{id: id, module: module, to: to, at: at}) }
	addMark(w.shared.notes.leave(module))
	w.coverage.removeStore(module, addMark)
}

// Start begins to write, when Follow has had the stores that the node starts with. It does not wait for the target.
func (w *Writer) Start(ctx context.Context) error {
	if w == nil {
		return nil
	}
	for module, to := range w.shared.Moves().Given { // a crash may have come before the mark
		if stores, _, _ := w.coverage.snapshot(); stores[module] == nil {
			w.Left(module, to)
		}
	}
	ctx, resumed := w.planner.start(ctx)
	w.planner.plan(ctx)
	w.helpers.Go(func() { w.planner.run(ctx) })
	w.helpers.Go(func() { w.moves.run(ctx) })
	w.helpers.Go(func() {
		if resumed || w.shared.faults.retry(ctx, taskRetention, w.coverage.lookBack) == nil {
			w.retention.run(ctx)
		}
	})
	return nil
}

// Stop writes the last round, within StopTimeout, and closes the target. Call it when the stores are closed, also if Start was not called.
func (w *Writer) Stop(ctx context.Context) {
	if w == nil {
		return
	}
	defer w.shared.Target.Close()
	if started := w.planner.stop(); !started {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, StopTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { w.planner.cancel(nil) })()
	w.planner.streams.Wait()
	if !w.shared.Replaced() {
		_ = w.moves.writeMarks(ctx) // the next start writes those that fail
	}
	w.planner.cancel(nil)
	w.helpers.Wait()
	if s := w.Status(); len(s.UnsavedModules) > 0 || s.LagSeconds > 0 {
		w.shared.Log.Warn("the continuous backup lacks the last changes; they are in the data dir, and the next start sends them",
			"to", s.To, "lag", s.Lag().String(), "unsaved", s.UnsavedModules, "err", s.Fault)
	}
}
