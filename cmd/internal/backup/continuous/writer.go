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
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlite"
	"holon/transport/runtime/wake"
)

// StopTimeout limits how long [Writer.Stop] tries to upload the final changes.
const StopTimeout = 2 * time.Second

// Params are the settings and dependencies of a Writer.
type Params struct {
	Node, Release, DataDir string
	Target                 *target.Target
	// Interval is the time between two uploads of changes (backup.every). Retention is how far back a restore can go (backup.keep).
	Interval, Retention time.Duration
	// MinFree is the number of bytes that must stay free on the data dir's disk.
	MinFree int64
	// ClusterID returns the id of the node's cluster.
	ClusterID func() string
	// Replaced reports whether another node has taken over this node's modules. The Writer then stops writing.
	Replaced func() bool
	// ClockJumped reports whether the system clock has jumped. While it returns true, no generation (a full copy plus later changes)
	// expires.
	ClockJumped func() bool
	Moves       func() ModuleMoves
	// Topology returns a description of the cluster's nodes and stores, which is saved with the backup. It is a topology.Snapshot as
	// JSON.
	Topology func() json.RawMessage
	Log      *slog.Logger
}

// ModuleMoves describes which modules have moved to or from this node.
type ModuleMoves struct {
	// Records lists the node's module moves as JSON. The list is stored in the backup, and a restore writes it back.
	Records json.RawMessage
	// Destinations maps each module that has moved away to the node that received it.
	Destinations map[string]string
}

// writerLimits holds the thresholds and intervals that are not configurable. Tests use smaller values.
type writerLimits struct {
	// A new generation begins when the current one exceeds one of the next three limits.
	maxGenerationAge    time.Duration
	maxGenerationRounds ltx.TXID
	maxClockSetback     time.Duration
	compactionLevels    [2]compactionLevel
	// pollInterval is how often the background goroutines check for work that is due. These checks send no request to the backup
	// storage.
	pollInterval time.Duration
	// checkInterval is how often the node checks that its backup has not been deleted. idleCheckInterval applies instead while nothing
	// is uploaded. retentionInterval is how often the node searches for expired backups.
	checkInterval, idleCheckInterval, retentionInterval time.Duration
}

var defaultLimits = writerLimits{
	maxGenerationAge: 24 * time.Hour, maxGenerationRounds: 200_000, maxClockSetback: time.Minute,
	compactionLevels: [2]compactionLevel{{roundsPerFile: 60, keepSourceRounds: 1200}, {roundsPerFile: 1200, keepSourceRounds: 7200}},
	pollInterval:     time.Second, checkInterval: 30 * time.Second, idleCheckInterval: 10 * time.Minute, retentionInterval: time.Hour,
}

// writerDependencies holds the settings, metrics and signals that all components of a Writer use, and their cache of the MODULE.backup
// files.
type writerDependencies struct {
	Params

	limits       writerLimits
	states       *moduleStateFiles
	failures     *failureTracker
	writtenBytes prometheus.Counter
	// targetOnDataDisk is true if the backup goes to a folder on the same disk as the data dir.
	targetOnDataDisk atomic.Bool
	// changed signals that a module or a generationWriter was added or removed. stopping is closed when the writers must upload their
	// final changes.
	changed  wake.Signal
	stopping chan struct{}
}

// waitForChange waits until the given channel is closed, for at most pollInterval. It returns false if ctx has ended.
func (s *writerDependencies) waitForChange(ctx context.Context, changed <-chan struct{}) bool {
	select {
	case <-changed:
	case <-time.After(s.limits.pollInterval):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Writer writes the continuous backup of one node. A nil Writer means that the continuous backup is off, and its methods do nothing.
type Writer struct {
	shared    *writerDependencies
	lag       *lagTracker
	planner   *generationPlanner
	moves     *moveRecorder
	retention *retentionWorker
	workers   sync.WaitGroup
}

// New creates a Writer and registers its metrics. It accesses no file.
func New(p Params, r prometheus.Registerer) (*Writer, error) {
	s := &writerDependencies{
		Params: p, limits: defaultLimits, stopping: make(chan struct{}), failures: &failureTracker{log: p.Log},
		states: &moduleStateFiles{dataDir: p.DataDir, address: p.Target.String(), node: p.Node, log: p.Log, byModule: map[string]archive.ModuleState{}, movedAway: map[string]bool{}},
	}
	s.limits.maxGenerationAge = min(s.limits.maxGenerationAge, p.Retention)
	w := &Writer{shared: s, moves: &moveRecorder{shared: s}, retention: &retentionWorker{shared: s}}
	w.lag = &lagTracker{shared: s, createdAt: time.Now(), stores: map[string]*moduledb.DB{}, backedUpUntil: map[string]time.Time{}}
	w.planner = &generationPlanner{shared: s, lag: w.lag, moves: w.moves, retention: w.retention, resumableFollowers: map[string]*sqlite.Follower{}}
	return w, w.registerMetrics(r)
}

// AddStore includes a module's SQLite database in the backup, without waiting for an upload. It ignores a database on PostgreSQL. Call
// it each time the module starts, as soon as the cluster has agreed that this node holds the module's data.
func (w *Writer) AddStore(ctx context.Context, db *moduledb.DB) {
	if w != nil && !db.Shared() {
		w.planner.addStore(ctx, db)
	}
}

// RecordMove ends the backup of a module that has moved to another node. The move is recorded in the backup in the background.
func (w *Writer) RecordMove(module, toNode string) {
	if w == nil {
		return
	}
	defer w.shared.changed.Send()
	at := time.Now().UTC()
	queueDeparture := func(id archive.ID) {
		w.moves.queueDeparture(moduleDeparture{generation: id, module: module, to: toNode, at: at})
	}
	queueDeparture(w.shared.states.markModuleMovedAway(module))
	w.lag.removeStore(module, queueDeparture)
}

// Start starts the backup in the background. Call it after AddStore has been called for all stores that the node starts with.
func (w *Writer) Start(ctx context.Context) error {
	if w == nil {
		return nil
	}
	for module, to := range w.shared.Moves().Destinations { // the node may have crashed before it wrote the departure
		if stores, _, _ := w.lag.snapshot(); stores[module] == nil {
			w.RecordMove(module, to)
		}
	}
	ctx, resumed := w.planner.start(ctx)
	w.planner.startGenerationIfDue(ctx)
	w.workers.Go(func() { w.planner.run(ctx) })
	w.workers.Go(func() { w.moves.run(ctx) })
	w.workers.Go(func() {
		if resumed || w.shared.failures.retry(ctx, taskRetention, w.lag.loadEarlierGenerations) == nil {
			w.retention.run(ctx)
		}
	})
	return nil
}

// Stop uploads the final changes within StopTimeout, and closes the backup storage. Call it after the stores are closed, even if Start
// was never called.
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
	w.planner.writers.Wait()
	if !w.shared.Replaced() {
		_ = w.moves.writeQueuedMoves(ctx) // after a failure, the next start writes them
	}
	w.planner.cancelAll(nil)
	w.workers.Wait()
	if s := w.Status(); len(s.UnsavedModules) > 0 || s.LagSeconds > 0 {
		w.shared.Log.Warn("the continuous backup lacks the last changes; they are in the data dir, and the next start sends them",
			"to", s.To, "lag", s.Lag().String(), "unsaved", s.UnsavedModules, "err", s.Fault)
	}
}
