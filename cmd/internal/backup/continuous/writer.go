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
	// Interval is the time between two rounds, and Keep how far back a restore can go.
	Interval, Retention time.Duration
	// MinFree is how many bytes stay free on the disk of the data dir.
	MinFree int64
	// ClusterID returns the id of the node's cluster.
	ClusterID func() string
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
	// Destinations has the node that each module has left for.
	Destinations map[string]string
}

// limits are the same on every node. Tests have smaller ones.
type limits struct {
	// A generation is followed by a new one at this age, after so many rounds, or when the clock is set back by so much.
	maxGenerationAge    time.Duration
	maxGenerationRounds ltx.TXID
	maxClockSetback     time.Duration
	compactionLevels    [2]compactionLevel
	// pollInterval is the time between two looks at what is due, which cost no request.
	pollInterval time.Duration
	// checkInterval and idleCheckInterval are the times between two checks that the generation is still there, and expire between two runs of retention.
	checkInterval, idleCheckInterval, retentionInterval time.Duration
}

var defaultLimits = limits{
	maxGenerationAge: 24 * time.Hour, maxGenerationRounds: 200_000, maxClockSetback: time.Minute,
	compactionLevels: [2]compactionLevel{{roundsPerFile: 60, keepSourceRounds: 1200}, {roundsPerFile: 1200, keepSourceRounds: 7200}},
	pollInterval:     time.Second, checkInterval: 30 * time.Second, idleCheckInterval: 10 * time.Minute, retentionInterval: time.Hour,
}

// sharedState is what all parts of a Writer use.
type sharedState struct {
	Params

	limits       limits
	states       *stateFiles
	failures     *failureTracker
	writtenBytes prometheus.Counter
	// targetOnDataDisk says that the target is a folder on the disk of the data dir.
	targetOnDataDisk atomic.Bool
	// changed tells of a change of the modules or the streams. stopping is closed for the last round.
	changed  wake.Signal
	stopping chan struct{}
}

// waitForChange waits for news, for a while at most. It reports false when ctx has ended.
func (s *sharedState) waitForChange(ctx context.Context, changed <-chan struct{}) bool {
	select {
	case <-changed:
	case <-time.After(s.limits.pollInterval):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Writer writes the continuous backup of one node. A nil Writer is one that is off: its methods do nothing.
type Writer struct {
	shared    *sharedState
	coverage  *coverage
	planner   *planner
	moves     *moveRecorder
	retention *retention
	workers   sync.WaitGroup
}

// New makes a Writer and registers its metrics. It touches no file.
func New(p Params, r prometheus.Registerer) (*Writer, error) {
	s := &sharedState{
		Params: p, limits: defaultLimits, stopping: make(chan struct{}), failures: &failureTracker{log: p.Log},
		states: &stateFiles{dataDir: p.DataDir, address: p.Target.String(), node: p.Node, log: p.Log, byModule: map[string]archive.ModuleState{}, movedAway: map[string]bool{}},
	}
	s.limits.maxGenerationAge = min(s.limits.maxGenerationAge, p.Retention)
	w := &Writer{shared: s, moves: &moveRecorder{shared: s}, retention: &retention{shared: s}}
	w.coverage = &coverage{shared: s, createdAt: time.Now(), stores: map[string]*storage.DB{}, backedUpUntil: map[string]time.Time{}}
	w.planner = &planner{shared: s, coverage: w.coverage, moves: w.moves, retention: w.retention, resumableFollowers: map[string]*storage.Follower{}}
	return w, w.registerMetrics(r)
}

// AddStore backs a store up from now on. Call it right after the cluster has agreed that this node is the store's home, for each run of
// the module. It does not wait for the target.
func (w *Writer) AddStore(ctx context.Context, db *storage.DB) {
	if w != nil && !db.Shared() {
		w.planner.addStore(ctx, db)
	}
}

// RecordMove ends the backup of a module that has moved to another node, and marks that in the target. It does not wait for the target.
func (w *Writer) RecordMove(module, to string) {
	if w == nil {
		return
	}
	defer w.shared.changed.Send()
	at := time.Now().UTC()
	queueDeparture := func(id archive.ID) { w.moves.queueDeparture(departure{generation: id, module: module, to: to, at: at}) }
	queueDeparture(w.shared.states.setMovedAway(module))
	w.coverage.removeStore(module, queueDeparture)
}

// Start begins to write, when Follow has had the stores that the node starts with. It does not wait for the target.
func (w *Writer) Start(ctx context.Context) error {
	if w == nil {
		return nil
	}
	for module, to := range w.shared.Moves().Destinations { // a crash may have come before the mark
		if stores, _, _ := w.coverage.snapshot(); stores[module] == nil {
			w.RecordMove(module, to)
		}
	}
	ctx, resumed := w.planner.start(ctx)
	w.planner.startGenerationIfDue(ctx)
	w.workers.Go(func() { w.planner.run(ctx) })
	w.workers.Go(func() { w.moves.run(ctx) })
	w.workers.Go(func() {
		if resumed || w.shared.failures.retry(ctx, taskRetention, w.coverage.loadEarlierBackups) == nil {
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
	defer context.AfterFunc(ctx, func() { w.planner.cancelAll(nil) })()
	w.planner.streams.Wait()
	if !w.shared.Replaced() {
		_ = w.moves.writeDepartures(ctx) // the next start writes those that fail
	}
	w.planner.cancelAll(nil)
	w.workers.Wait()
	if s := w.Status(); len(s.UnsavedModules) > 0 || s.LagSeconds > 0 {
		w.shared.Log.Warn("the continuous backup lacks the last changes; they are in the data dir, and the next start sends them",
			"to", s.To, "lag", s.Lag().String(), "unsaved", s.UnsavedModules, "err", s.Fault)
	}
}
