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

// planner decides which generations a Writer writes. It never waits for the target.
type planner struct {
	shared    *sharedState
	coverage  *coverage
	moves     *moveRecorder
	retention *retention
	streams   sync.WaitGroup

	// mu is held while followers are made, continued or closed. It guards the fields below, and is taken before coverage.mu.
	mu sync.Mutex
	// cancelAll ends all goroutines. It is nil before Start.
	cancelAll context.CancelCauseFunc
	// resumableFollowers are the followers that can go on from the last clean stop, until Start.
	resumableFollowers map[string]*storage.Follower
	// nextCopyAt is when a full copy may begin after one has failed.
	nextCopyAt time.Time
	stopped    bool
}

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

// keepFollowerIfUnchanged keeps a follower if the store's file is as the last clean stop left it.
func (p *planner) keepFollowerIfUnchanged(ctx context.Context, db *storage.DB, closedState string) {
	f, err := db.Follow(ctx, closedState)
	if err != nil {
		return // a new generation tries again, and reports it
	}
	if changed, _ := f.Pending(); changed >= db.Stats().File {
		_ = f.Close() // it has only read
		return
	}
	p.resumableFollowers[db.Module()] = f
}

// start goes on with the generation of the last clean stop, if the notes of all stores agree on it.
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
		_ = f.Close() // it has only read
	}
	clear(followers)
}

func (p *planner) run(ctx context.Context) {
	for {
		changed := p.shared.changed.Next()
		p.startGenerationIfDue(ctx)
		if !p.shared.waitForChange(ctx, changed) {
			return
		}
	}
}

// startGenerationIfDue begins a generation if one is due.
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

// handlePublished makes the next stream the current one.
func (p *planner) handlePublished(s *stream) {
	if err := p.shared.states.recordPublished(s.generation); err != nil { // the notes have it as unfinished, so a later generation follows it too
		p.shared.Log.Warn("the generation of the continuous backup is valid, but could not be recorded in the data dir", "err", err)
	}
	p.coverage.promote(s)
	p.shared.Log.Info("the continuous backup has a full copy, and follows the changes", "at", s.generation.Address(),
		"took", time.Since(s.generation.Began).Round(time.Millisecond).String())
	p.shared.failures.report(taskFullCopy, nil)
	p.shared.changed.Send()
}

// maxCopyBackoff bounds the pause after a full copy that has failed. It is ten times as long as the copy took.
const maxCopyBackoff = 10 * time.Minute

// handleStreamEnd releases a stream.
func (p *planner) handleStreamEnd(s *stream, err error, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.shared.changed.Send()
	wasCopying := p.coverage.retire(s, err)
	failed := err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, errOutdated) &&
		(!wasCopying || !errors.Is(err, storage.ErrChangesLost)) // a module is restarted or moved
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
