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
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlite"
	"holon/transport/runtime/formats"
	"holon/transport/status"
)

// generationPlanner decides when to begin a new generation (a full copy plus later changes). It starts a writer for each generation, and
// cleans up when that writer ends. It never waits for the backup storage.
type generationPlanner struct {
	shared    *writerDependencies
	lag       *lagTracker
	moves     *moveRecorder
	retention *retentionWorker
	writers   sync.WaitGroup

	// mu guards the fields below. It is also held while a sqlite.Follower is created, continued or closed. Lock it before
	// lagTracker.mu.
	mu sync.Mutex
	// cancelAll ends all goroutines of the Writer. It is nil before start, and never changes afterwards.
	cancelAll context.CancelCauseFunc
	// resumableFollowers holds a reader of changed pages for each store that is unchanged since the last clean stop. If every store
	// has a reader, the backup continues without a new full copy. The method start empties the map.
	resumableFollowers map[string]*sqlite.Follower
	// nextCopyAt is the earliest time at which a failed full copy is tried again.
	nextCopyAt time.Time
	stopped    bool
}

// addStore adds a newly opened store to the backup. If the module has only restarted with the same database, the existing backup
// continues. In any case, a full copy that is in progress is canceled, and has to begin again.
func (p *generationPlanner) addStore(ctx context.Context, db *moduledb.DB) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.shared.changed.Send()
	current, next, sameStore := p.lag.addStore(db)
	if next != nil {
		next.cancel(errOutdated)
	}
	if !sameStore {
		if state := p.shared.states.load(db.Module(), db.StoreID()); p.cancelAll == nil && state.Closed != "" && p.shared.states.isOwnGeneration(state) {
			p.prepareResumeIfStoreUnchanged(ctx, db, state.Closed)
		}
	}
	if current == nil {
		return
	}
	if m := current.rounds.findModule(db.Module()); m != nil && (!sameStore || db.ContinueFollowing(ctx, m.follower) != nil) {
		current.cancelAndMarkCommitsUnsaved(time.Now())
	}
}

// prepareResumeIfStoreUnchanged prepares to back up a store without a new full copy. If the store's file is unchanged since the last clean
// stop, it adds a reader of changed pages to resumableFollowers.
func (p *generationPlanner) prepareResumeIfStoreUnchanged(ctx context.Context, db *moduledb.DB, fingerprintAtStop string) {
	f, err := db.Follow(ctx, fingerprintAtStop)
	if err != nil {
		return // the next full copy tries again, and reports the error
	}
	if changed, _ := f.Pending(); changed >= db.Stats().File {
		_ = f.Close() // a follower only reads, so no data can be lost
		return
	}
	p.resumableFollowers[db.Module()] = f
}

// start returns the context for all goroutines of the Writer. It also tries to continue the backup from the last clean stop, without a
// new full copy.
//
// That works only if no store has changed since the stop. All MODULE.backup files must also name the same generation and transaction.
func (p *generationPlanner) start(ctx context.Context) (_ context.Context, resumed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer closeFollowers(p.resumableFollowers)
	ctx, p.cancelAll = context.WithCancelCause(context.WithoutCancel(ctx))
	var last archive.ModuleState
	states := p.shared.states.snapshot()
	stores, _, _ := p.lag.snapshot()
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
	s := p.newGenerationWriter(last.Generation, stores, p.resumableFollowers)
	clear(p.resumableFollowers)
	s.rounds.lastRound, s.rounds.oldestBufferedCommit, s.rounds.mayConflict = archive.PointInTime{TXID: last.TXID, At: last.At}, p.lag.createdAt, true
	s.mayBePublished.Store(true)
	p.startGenerationWriter(ctx, s, stores)
	return ctx, true
}

// stop makes the writers upload their final changes, and prevents new full copies. It reports whether the method start was called.
func (p *generationPlanner) stop() (started bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	close(p.shared.stopping)
	closeFollowers(p.resumableFollowers)
	p.lag.cancelUnneededFullCopy()
	return p.cancelAll != nil
}

func closeFollowers(followers map[string]*sqlite.Follower) {
	for _, f := range followers {
		_ = f.Close() // a follower only reads, so no data can be lost
	}
	clear(followers)
}

// run starts a new generation (a full copy plus later changes) whenever that is due, until ctx ends.
func (p *generationPlanner) run(ctx context.Context) {
	for {
		changed := p.shared.changed.Next()
		p.startGenerationIfDue(ctx)
		if !p.shared.waitForChange(ctx, changed) {
			return
		}
	}
}

// startGenerationIfDue starts a new generation (a full copy plus later changes) if necessary. That is the case if there is no current
// generation, or if it lacks a module or has reached a limit such as its maximum age.
func (p *generationPlanner) startGenerationIfDue(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	stores, current, next := p.lag.snapshot()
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
		reason, required = current.reasonForNewGeneration(), false
	}
	if reason == "" {
		p.shared.failures.recordResult(taskFullCopy, nil)
		if current == nil {
			p.shared.failures.recordResult(taskRounds, nil)
		}
		return
	}
	followers, err := openFollowers(ctx, stores)
	if err != nil {
		if required {
			p.shared.failures.recordResult(taskFullCopy, err)
		}
		return
	}
	s := p.newGenerationWriter(archive.NewID(p.shared.Node, time.Now()), stores, followers)
	p.shared.Log.Info("the continuous backup begins a generation with a full copy", "at", s.generation.Address(), "why", reason)
	p.startGenerationWriter(ctx, s, stores)
}

// openFollowers creates a sqlite.Follower, which reads changed database pages, for each store. The first read returns all pages.
func openFollowers(ctx context.Context, stores map[string]*moduledb.DB) (map[string]*sqlite.Follower, error) {
	followers := map[string]*sqlite.Follower{}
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

func (p *generationPlanner) newGenerationWriter(id archive.ID, stores map[string]*moduledb.DB, followers map[string]*sqlite.Follower) *generationWriter {
	g := archive.NewGeneration(p.shared.Target, archive.Generation{Mark: formats.Mark{Release: p.shared.Release}, ID: id, Stores: map[string]string{}})
	s := &generationWriter{shared: p.shared, moves: p.moves, retention: p.retention, onPublished: p.handleGenerationPublished, generation: g}
	s.rounds = &changeUploader{writerID: rand.Uint64(), writtenBytes: p.shared.writtenBytes}
	for _, module := range slices.Sorted(maps.Keys(stores)) {
		g.Stores[module] = stores[module].StoreID()
		s.rounds.modules = append(s.rounds.modules, &moduleBackup{
			module: module, follower: followers[module], client: g.ModuleFolder(module).LitestreamClient(), buffer: uploadBuffer{dataDir: p.shared.DataDir, minFree: p.shared.MinFree},
		})
	}
	return s
}

// startGenerationWriter registers a writer, and runs it in a new goroutine. Pass the stores for which the writer was created.
func (p *generationPlanner) startGenerationWriter(ctx context.Context, s *generationWriter, stores map[string]*moduledb.DB) {
	ctx, s.cancel = context.WithCancelCause(ctx)
	p.lag.addWriter(s, stores)
	p.writers.Go(func() {
		defer s.cancel(nil)
		began := time.Now()
		err := s.run(ctx)
		p.handleWriterExit(s, err, time.Since(began))
	})
}

// handleGenerationPublished is called when the full copy that s writes has become restorable. It records that in the data dir, and
// makes s the current writer.
func (p *generationPlanner) handleGenerationPublished(s *generationWriter) {
	// A failure is harmless. The MODULE.backup files still list this backup generation as unfinished, so the next generation still
	// names it as a predecessor.
	if err := p.shared.states.recordPublishedGeneration(s.generation); err != nil {
		p.shared.Log.Warn("the generation of the continuous backup is valid, but could not be recorded in the data dir", "err", err)
	}
	p.lag.setCurrentWriter(s)
	p.shared.Log.Info("the continuous backup has a full copy, and follows the changes", "at", s.generation.Address(),
		"took", time.Since(s.generation.Began).Round(time.Millisecond).String())
	p.shared.failures.recordResult(taskFullCopy, nil)
	p.shared.changed.Send()
}

// maxCopyBackoff limits the pause after a failed full copy. Below this limit, the pause is ten times the duration of the failed copy.
const maxCopyBackoff = 10 * time.Minute

// handleWriterExit releases the resources of a writer that has ended. It reports err, unless err is expected, such as a cancellation.
func (p *generationPlanner) handleWriterExit(s *generationWriter, err error, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.shared.changed.Send()
	wasCopying := p.lag.removeWriter(s, err)
	failed := err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, errOutdated) &&
		(!wasCopying || !errors.Is(err, sqlite.ErrChangesLost)) // expected when a module restarts or moves during the copy
	if wasCopying && failed {
		p.nextCopyAt = time.Now().Add(min(max(10*took, p.shared.limits.pollInterval), maxCopyBackoff))
	}
	for _, m := range s.rounds.modules {
		m.close()
	}
	if errors.Is(err, errConflictingWriter) {
		err = errors.Join(err, p.shared.states.forgetGeneration(s.generation.ID))
	}
	if errors.Is(err, errReplaced) {
		p.cancelAll(err)
		p.shared.Log.Warn("the continuous backup has ended", "why", err)
	} else if failed {
		p.shared.failures.recordResult(taskFullCopy, fmt.Errorf("generation %s has ended, and a new one will be started: %w", s.generation.Address(), err))
	}
}
