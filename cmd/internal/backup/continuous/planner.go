package continuous

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/modules/storage"
	"holon/transport/formats"
	"holon/transport/status"
)

// planner decides when to begin a new generation (a full copy plus later changes). It starts a writer for each generation, and cleans
// up when that writer ends. It never waits for the backup storage.
type planner struct {
	shared    *sharedState
	coverage  *coverage
	moves     *moveRecorder
	retention *retention
	streams   sync.WaitGroup

	// mu guards the fields below. It is also held while a storage.Follower is created, continued or closed. Lock it before
	// coverage.mu.
	mu sync.Mutex
	// cancelAll ends all goroutines of the Writer. It is nil before start.
	cancelAll context.CancelCauseFunc
	// resumableFollowers holds a change reader for each store that is unchanged since the last clean stop. The backup of such a store
	// can continue without a new full copy. The method start empties the map.
	resumableFollowers map[string]*storage.Follower
	// nextCopyAt is the earliest time at which a failed full copy is tried again.
	nextCopyAt time.Time
	stopped    bool
}

// addStore adds a newly opened store to the backup. If the module has only restarted, its backup continues without a new full copy. A
// full copy that is in progress has to begin again.
func (p *planner) addStore(ctx context.Context, db *storage.DB) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.shared.changed.Send()
	current, next, sameStore := p.coverage.addStore(db)
	if next != nil {
		next.cancel(errOutdated)
	}
	if !sameStore {
		if state := p.shared.states.load(db.Module(), db.StoreID()); p.cancelAll == nil && state.Closed != "" && p.shared.states.isOwnGeneration(state) {
			p.keepFollowerIfUnchanged(ctx, db, state.Closed)
		}
	}
	if current == nil {
		return
	}
	if m := current.rounds.findReplica(db.Module()); m != nil && (!sameStore || m.follower.Continue(ctx, db) != nil) {
		current.abandon(time.Now())
	}
}

// keepFollowerIfUnchanged prepares to continue a store's backup without a new full copy. If the store's file is unchanged since the
// last clean stop, it adds a reader of the store's changes to resumableFollowers.
func (p *planner) keepFollowerIfUnchanged(ctx context.Context, db *storage.DB, closedState string) {
	f, err := db.Follow(ctx, closedState)
	if err != nil {
		return // the next full copy tries again, and reports the error
	}
	if changed, _ := f.Pending(); changed >= db.Stats().File {
		_ = f.Close() // a follower only reads, so no data can be lost
		return
	}
	p.resumableFollowers[db.Module()] = f
}

// start returns the context for all goroutines of the Writer, and tries to continue the existing backup without a new full copy. That
// requires that no store has changed since the last clean stop, and that the backups of all stores end at the same point.
func (p *planner) start(ctx context.Context) (_ context.Context, resumed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer closeFollowers(p.resumableFollowers)
	ctx, p.cancelAll = context.WithCancelCause(context.WithoutCancel(ctx))
	var last archive.ModuleState
	states := p.shared.states.snapshot()
	stores, _, _ := p.coverage.snapshot()
	for module := range stores {
		state := states[module]
		if p.resumableFollowers[module] == nil || last.TXID != 0 && (state.Generation != last.Generation || state.TXID != last.TXID) {
			return ctx, false
		}
		last = state
	}
	if last.TXID == 0 {
		return ctx, false
	}
	s := p.newStream(last.Generation, stores, p.resumableFollowers)
	clear(p.resumableFollowers)
	s.rounds.lastRound, s.rounds.oldestSpooledCommit, s.rounds.mayConflict = archive.Instant{TXID: last.TXID, At: last.At}, p.coverage.createdAt, true
	s.mayBePublished.Store(true)
	p.startStream(ctx, s, stores)
	return ctx, true
}

// stop makes the writers upload their final changes, and prevents new full copies. It reports whether start was called.
func (p *planner) stop() (started bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	close(p.shared.stopping)
	closeFollowers(p.resumableFollowers)
	p.coverage.cancelOptionalCopy()
	return p.cancelAll != nil
}

func closeFollowers(followers map[string]*storage.Follower) {
	for _, f := range followers {
		_ = f.Close() // a follower only reads, so no data can be lost
	}
	clear(followers)
}

// run starts a new full copy whenever one is due, until ctx ends.
func (p *planner) run(ctx context.Context) {
	for {
		changed := p.shared.changed.Next()
		p.startGenerationIfDue(ctx)
		if !p.shared.waitForChange(ctx, changed) {
			return
		}
	}
}

// startGenerationIfDue starts a new full copy if the running backup lacks a module, or has reached a limit such as its maximum age.
func (p *planner) startGenerationIfDue(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	stores, current, next := p.coverage.snapshot()
	if p.stopped || next != nil || time.Now().Before(p.nextCopyAt) || ctx.Err() != nil {
		return
	}
	reason, required := "", true
	switch {
	case len(stores) == 0:
	case current == nil:
		reason = "no earlier generation can be continued"
	case !current.hasAllModules(stores):
		reason = "a module was added to the node"
	default:
		reason, required = current.rotationReason(), false
	}
	if reason == "" {
		p.shared.failures.report(taskFullCopy, nil)
		if current == nil {
			p.shared.failures.report(taskRounds, nil)
		}
		return
	}
	followers, err := followAll(ctx, stores)
	if err != nil {
		if required {
			p.shared.failures.report(taskFullCopy, err)
		}
		return
	}
	s := p.newStream(archive.NewID(p.shared.Node, time.Now()), stores, followers)
	p.shared.Log.Info("the continuous backup begins a generation with a full copy", "at", s.generation.Address(), "why", reason)
	p.startStream(ctx, s, stores)
}

// followAll creates a storage.Follower, which reads changed database pages, for each store. The first read returns all pages.
func followAll(ctx context.Context, stores map[string]*storage.DB) (map[string]*storage.Follower, error) {
	followers := map[string]*storage.Follower{}
	for module, db := range stores {
		f, err := db.Follow(ctx, "")
		if err != nil {
			closeFollowers(followers)
			if status.From(err).Code == status.Unavailable {
				err = fmt.Errorf("a full copy needs all modules, and %[1]s is stopped: start it with holon restart %[1]s", module)
			}
			return nil, err
		}
		followers[module] = f
	}
	return followers, nil
}

func (p *planner) newStream(id archive.ID, stores map[string]*storage.DB, followers map[string]*storage.Follower) *stream {
	g := archive.New(p.shared.Target, archive.Generation{Mark: formats.Mark{Release: p.shared.Release}, ID: id, Stores: map[string]string{}})
	s := &stream{shared: p.shared, moves: p.moves, retention: p.retention, onPublished: p.handlePublished, generation: g}
	s.rounds = &roundWriter{writerID: rand.Uint64(), writtenBytes: p.shared.writtenBytes}
	for _, module := range slices.Sorted(maps.Keys(stores)) {
		g.Stores[module] = stores[module].StoreID()
		s.rounds.replicas = append(s.rounds.replicas, &moduleReplica{
			module: module, follower: followers[module], client: g.Replica(module).Client(), spool: spool{dataDir: p.shared.DataDir, minFree: p.shared.MinFree},
		})
	}
	return s
}

// startStream registers the writer s and runs it in a new goroutine. stores are the stores that s was created for.
func (p *planner) startStream(ctx context.Context, s *stream, stores map[string]*storage.DB) {
	ctx, s.cancel = context.WithCancelCause(ctx)
	p.coverage.addStream(s, stores)
	p.streams.Go(func() {
		defer s.cancel(nil)
		began := time.Now()
		err := s.run(ctx)
		p.handleStreamEnd(s, err, time.Since(began))
	})
}

// handlePublished is called when the full copy of s is complete and can be restored. It records that in the data dir, and makes s the
// current writer.
func (p *planner) handlePublished(s *stream) {
	// A failure is harmless. The MODULE.backup files still list this copy as unfinished, so the next full copy is linked to it anyway.
	if err := p.shared.states.recordPublished(s.generation); err != nil {
		p.shared.Log.Warn("the generation of the continuous backup is valid, but could not be recorded in the data dir", "err", err)
	}
	p.coverage.promote(s)
	p.shared.Log.Info("the continuous backup has a full copy, and follows the changes", "at", s.generation.Address(),
		"took", time.Since(s.generation.Began).Round(time.Millisecond).String())
	p.shared.failures.report(taskFullCopy, nil)
	p.shared.changed.Send()
}

// maxCopyBackoff limits the pause after a failed full copy. Below this limit, the pause is ten times the duration of the failed copy.
const maxCopyBackoff = 10 * time.Minute

// handleStreamEnd releases the resources of a writer that has ended. It reports err, unless err is expected, such as a cancellation.
func (p *planner) handleStreamEnd(s *stream, err error, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.shared.changed.Send()
	wasCopying := p.coverage.retire(s, err)
	failed := err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, errOutdated) &&
		(!wasCopying || !errors.Is(err, storage.ErrChangesLost)) // expected when a module restarts or moves during the copy
	if wasCopying && failed {
		p.nextCopyAt = time.Now().Add(min(max(10*took, p.shared.limits.pollInterval), maxCopyBackoff))
	}
	for _, m := range s.rounds.replicas {
		m.close()
	}
	if errors.Is(err, errConflictingWriter) {
		err = errors.Join(err, p.shared.states.forgetGeneration(s.generation.ID))
	}
	if errors.Is(err, errReplaced) {
		p.cancelAll(err)
		p.shared.Log.Warn("the continuous backup has ended", "why", err)
	} else if failed {
		p.shared.failures.report(taskFullCopy, fmt.Errorf("generation %s has ended, and a new one will be started: %w", s.generation.Address(), err))
	}
}
