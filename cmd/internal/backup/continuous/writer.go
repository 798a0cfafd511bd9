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

// Writer writes the continuous backup of one node. A nil Writer is one that is off: its methods do nothing.
type Writer struct {
	Params

	limits  limits
	notes   *notes
	history *history
	faults  *faults
	written prometheus.Counter
	// made is before the stores opened.
	made time.Time
	// sameDisk says that the target is a folder on the disk of the data dir.
	sameDisk atomic.Bool

	// news tells of a change of the modules or the streams. stopping is closed for the last round.
	news     wake.Signal
	stopping chan struct{}
	// cancel ends all goroutines. It is nil before Start.
	cancel           context.CancelCauseFunc
	streams, helpers sync.WaitGroup

	// changing is held while followers are made, continued or closed. It guards early, and is taken before mu.
	changing sync.Mutex
	// early are the followers that can go on from the last clean stop, until Start.
	early map[string]*storage.Follower

	mu     sync.Mutex
	stores map[string]*storage.DB
	// current writes the published generation, and next makes the first copy of a new one. Each may be nil.
	current, next *stream
	// saved has a time for the modules that current lacks: an earlier generation has all their commits before it.
	saved map[string]time.Time
	// rival is the generation in which this node has met another.
	rival archive.ID
	// notBefore is when a full copy may begin after one has failed.
	notBefore time.Time
}

// New makes a Writer and registers its metrics. It touches no file.
func New(p Params, r prometheus.Registerer) (*Writer, error) {
	w := &Writer{
		Params: p, limits: usualLimits, made: time.Now(), stopping: make(chan struct{}), faults: &faults{log: p.Log},
		notes: &notes{dataDir: p.DataDir, address: p.Target.String(), node: p.Node, log: p.Log, of: map[string]archive.Note{}, gone: map[string]bool{}},
		early: map[string]*storage.Follower{}, stores: map[string]*storage.DB{}, saved: map[string]time.Time{},
	}
	w.limits.age = min(w.limits.age, p.Keep)
	w.history = &history{root: p.Target, notes: w.notes, faults: w.faults, log: p.Log}
	return w, w.register(r)
}

// Follow backs a store up from now on. Call it right after the cluster has agreed that this node is the store's home, for each run of
// the module. It does not wait for the target.
func (w *Writer) Follow(ctx context.Context, d *storage.DB) {
	if w == nil || d.Shared() {
		return
	}
	w.changing.Lock()
	defer w.changing.Unlock()
	defer w.news.Send()
	module := d.Module()
	w.mu.Lock()
	before, current, next := w.stores[module], w.current, w.next
	w.stores[module] = d
	same := before != nil && before.StoreID() == d.StoreID()
	if !same {
		delete(w.saved, module)
	}
	w.mu.Unlock()
	if next != nil {
		next.cancel(errOutdated)
	}
	if !same {
		if note := w.notes.load(module, d.StoreID()); w.cancel == nil && note.Closed != "" && w.notes.own(note) {
			w.followEarly(ctx, d, note.Closed)
		}
	}
	if current == nil {
		return
	}
	if m := current.member(module); m != nil && (!same || m.follower.Continue(ctx, d) != nil) {
		current.abandon(time.Now())
	}
}

// followEarly keeps a follower if the store's file is as the last clean stop left it.
func (w *Writer) followEarly(ctx context.Context, d *storage.DB, closed string) {
	f, err := d.Follow(ctx, closed)
	if err != nil {
		return // a new generation tries again, and reports it
	}
	if changed, _ := f.Pending(); changed >= d.Stats().File {
		_ = f.Close() // it has only read
		return
	}
	w.early[d.Module()] = f
}

// Left ends the backup of a module that has moved to another node, and marks that in the target. It does not wait for the target.
func (w *Writer) Left(module, to string) {
	if w == nil {
		return
	}
	defer w.news.Send()
	m := mark{id: w.notes.leave(module), module: module, to: to, at: time.Now().UTC()}
	w.history.addMark(m)
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.stores, module)
	delete(w.saved, module)
	for _, s := range []*stream{w.current, w.next} {
		if s != nil && s.member(module) != nil {
			m.id = s.g.ID
			w.history.addMark(m)
			if s == w.next {
				s.cancel(errOutdated)
			}
			s.leave(module)
		}
	}
}

// Start begins to write, when Follow has had the stores that the node starts with. It does not wait for the target.
func (w *Writer) Start(ctx context.Context) error {
	if w == nil {
		return nil
	}
	for module, to := range w.Moves().Given { // a crash may have come before the mark
		if w.stores[module] == nil {
			w.Left(module, to)
		}
	}
	w.changing.Lock()
	ctx, w.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	p := planner{w}
	resumed := p.resume(ctx)
	w.changing.Unlock()
	p.plan(ctx)
	w.helpers.Go(func() { p.run(ctx) })
	w.helpers.Go(func() { upkeep{w}.announce(ctx) })
	w.helpers.Go(func() { upkeep{w}.expire(ctx, !resumed) })
	return nil
}

// Stop writes the last round, within StopTimeout, and closes the target. Call it when the stores are closed, also if Start was not called.
func (w *Writer) Stop(ctx context.Context) {
	if w == nil {
		return
	}
	defer w.Target.Close()
	w.changing.Lock()
	close(w.stopping)
	w.closeEarly()
	w.mu.Lock()
	if w.current != nil && w.next != nil && w.current.covers(w.stores) {
		w.next.cancel(errOutdated)
	}
	w.mu.Unlock()
	w.changing.Unlock()
	if w.cancel == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, StopTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { w.cancel(nil) })()
	w.streams.Wait()
	if !w.Replaced() {
		_ = w.history.writeMarks(ctx) // the next start writes those that fail
	}
	w.cancel(nil)
	w.helpers.Wait()
	if s := w.Status(); len(s.UnsavedModules) > 0 || s.LagSeconds > 0 {
		w.Log.Warn("the continuous backup lacks the last changes; they are in the data dir, and the next start sends them",
			"to", s.To, "lag", s.Lag().String(), "unsaved", s.UnsavedModules, "err", s.Fault)
	}
}

func (w *Writer) closeEarly() {
	for _, f := range w.early {
		_ = f.Close() // it has only read
	}
	clear(w.early)
}
