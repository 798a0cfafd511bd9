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
	shared    *shared
	coverage  *coverage
	moves     *moveRecorder
	retention *retention
	streams   sync.WaitGroup

	// changing is held while followers are made, continued or closed. It guards the fields below, and is taken before coverage.mu.
	changing sync.Mutex
	// cancel ends all goroutines. It is nil before Start.
	cancel context.CancelCauseFunc
	// early are the followers that can go on from the last clean stop, until Start.
	early map[string]*storage.Follower
	// notBefore is when a full copy may begin after one has failed.
	notBefore time.Time
	stopped   bool
}

func (p *planner) addStore(ctx context.Context, d *storage.DB) {
	p.changing.Lock()
	defer p.changing.Unlock()
	defer p.shared.news.Send()
	current, next, same := p.coverage.addStore(d)
	if next != nil {
		next.cancel(errOutdated)
	}
	if !same {
		if note := p.shared.notes.load(d.Module(), d.StoreID()); p.cancel == nil && note.Closed != "" && p.shared.notes.own(note) {
			p.followEarly(ctx, d, note.Closed)
		}
	}
	if current == nil {
		return
	}
	if m := current.rounds.member(d.Module()); m != nil && (!same || m.follower.Continue(ctx, d) != nil) {
		current.abandon(time.Now())
	}
}

// followEarly keeps a follower if the store's file is as the last clean stop left it.
func (p *planner) followEarly(ctx context.Context, d *storage.DB, closed string) {
	f, err := d.Follow(ctx, closed)
	if err != nil {
		return // a new generation tries again, and reports it
	}
	if changed, _ := f.Pending(); changed >= d.Stats().File {
		_ = f.Close() // it has only read
		return
	}
	p.early[d.Module()] = f
}

// start goes on with the generation of the last clean stop, if the notes of all stores agree on it.
func (p *planner) start(ctx context.Context) (_ context.Context, resumed bool) {
	p.changing.Lock()
	defer p.changing.Unlock()
	defer closeFollowers(p.early)
	ctx, p.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	var last archive.Note
	notes := p.shared.notes.all()
	stores, _, _ := p.coverage.snapshot()
	for module := range stores {
		note := notes[module]
		if p.early[module] == nil || last.TXID != 0 && (note.Generation != last.Generation || note.TXID != last.TXID) {
			return ctx, false
		}
		last = note
	}
	if last.TXID == 0 {
		return ctx, false
	}
	s := p.newStream(last.Generation, stores, p.early)
	clear(p.early)
	s.rounds.last, s.rounds.held, s.rounds.contested = archive.Instant{TXID: last.TXID, At: last.At}, p.coverage.made, true
	s.visible.Store(true)
	p.launch(ctx, s, stores)
	return ctx, true
}

func (p *planner) stop() (started bool) {
	p.changing.Lock()
	defer p.changing.Unlock()
	p.stopped = true
	close(p.shared.stopping)
	closeFollowers(p.early)
	p.coverage.cancelNeedlessCopy()
	return p.cancel != nil
}

func closeFollowers(followers map[string]*storage.Follower) {
	for _, f := range followers {
		_ = f.Close() // it has only read
	}
	clear(followers)
}

func (p *planner) run(ctx context.Context) {
	for {
		news := p.shared.news.Next()
		p.plan(ctx)
		if !p.shared.await(ctx, news) {
			return
		}
	}
}

// plan begins a generation if one is due.
func (p *planner) plan(ctx context.Context) {
	p.changing.Lock()
	defer p.changing.Unlock()
	stores, current, next := p.coverage.snapshot()
	if p.stopped || next != nil || time.Now().Before(p.notBefore) || ctx.Err() != nil {
		return
	}
	why, needed := "", true
	switch {
	case len(stores) == 0:
	case current == nil:
		why = "no earlier generation can go on"
	case !current.covers(stores):
		why = "a module has come"
	default:
		why, needed = current.worn(), false
	}
	if why == "" {
		p.shared.faults.report(taskCopy, nil)
		if current == nil {
			p.shared.faults.report(taskRounds, nil)
		}
		return
	}
	followers, err := followAll(ctx, stores)
	if err != nil {
		if needed {
			p.shared.faults.report(taskCopy, err)
		}
		return
	}
	s := p.newStream(archive.NewID(p.shared.Node, time.Now()), stores, followers)
	p.shared.Log.Info("the continuous backup begins a generation with a full copy", "at", s.g.Address(), "why", why)
	p.launch(ctx, s, stores)
}

func followAll(ctx context.Context, stores map[string]*storage.DB) (map[string]*storage.Follower, error) {
	followers := map[string]*storage.Follower{}
	for module, d := range stores {
		f, err := d.Follow(ctx, "")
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
	s := &stream{shared: p.shared, moves: p.moves, retention: p.retention, onPublished: p.published, g: g}
	s.rounds = &rounds{writer: rand.Uint64(), written: p.shared.written}
	for _, module := range slices.Sorted(maps.Keys(stores)) {
		g.Stores[module] = stores[module].StoreID()
		s.rounds.members = append(s.rounds.members, &member{
			module: module, follower: followers[module], replica: g.Replica(module).Client(), spool: spool{dataDir: p.shared.DataDir, minFree: p.shared.MinFree},
		})
	}
	return s
}

func (p *planner) launch(ctx context.Context, s *stream, stores map[string]*storage.DB) {
	ctx, s.cancel = context.WithCancelCause(ctx)
	p.coverage.addStream(s, stores)
	p.streams.Go(func() {
		defer s.cancel(nil)
		began := time.Now()
		err := s.run(ctx)
		p.ended(s, err, time.Since(began))
	})
}

// published makes the next stream the current one.
func (p *planner) published(s *stream) {
	if err := p.shared.notes.published(s.g); err != nil { // the notes have it as unfinished, so a later generation follows it too
		p.shared.Log.Warn("the generation of the continuous backup is valid, but was not noted in the data dir", "err", err)
	}
	p.coverage.promote(s)
	p.shared.Log.Info("the continuous backup has a full copy, and follows the changes", "at", s.g.Address(),
		"took", time.Since(s.g.Began).Round(time.Millisecond).String())
	p.shared.faults.report(taskCopy, nil)
	p.shared.news.Send()
}

// maxRest bounds the pause after a full copy that has failed. It is ten times as long as the copy took.
const maxRest = 10 * time.Minute

// ended releases a stream.
func (p *planner) ended(s *stream, err error, took time.Duration) {
	p.changing.Lock()
	defer p.changing.Unlock()
	defer p.shared.news.Send()
	copying := p.coverage.retire(s, err)
	failed := err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, errOutdated) &&
		(!copying || !errors.Is(err, storage.ErrChangesLost)) // a module is restarted or moved
	if copying && failed {
		p.notBefore = time.Now().Add(min(max(10*took, p.shared.limits.look), maxRest))
	}
	for _, m := range s.rounds.members {
		m.close()
	}
	if errors.Is(err, errRival) {
		err = errors.Join(err, p.shared.notes.disown(s.g.ID))
	}
	if errors.Is(err, errReplaced) {
		p.cancel(err)
		p.shared.Log.Warn("the continuous backup has ended", "why", err)
	} else if failed {
		p.shared.faults.report(taskCopy, fmt.Errorf("%s cannot go on: %w", s.g.Address(), err))
	}
}
