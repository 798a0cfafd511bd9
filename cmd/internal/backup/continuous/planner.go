package continuous

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/modules/storage"
	"holon/transport/formats"
	"holon/transport/status"
)

// planner decides which generations a Writer writes. It never waits for the target.
type planner struct{ *Writer }

func (p planner) run(ctx context.Context) {
	for news := p.news.Next(); ; {
		p.plan(ctx)
		if !p.await(ctx, news, p.limits.look) {
			return
		}
		news = p.news.Next()
	}
}

// resume goes on with the generation of the last clean stop, if the notes of all stores agree on it. The caller holds changing.
func (p planner) resume(ctx context.Context) bool {
	defer p.closeEarly()
	var last archive.Note
	notes := p.notes.all()
	for module := range p.stores {
		note := notes[module]
		if p.early[module] == nil || last.TXID != 0 && (note.Generation != last.Generation || note.TXID != last.TXID) {
			return false
		}
		last = note
	}
	if last.TXID == 0 {
		return false
	}
	s := p.newStream(last.Generation, p.stores, p.early)
	clear(p.early)
	s.last, s.held, s.contested = archive.Instant{TXID: last.TXID, At: last.At}, p.made, true
	s.visible.Store(true)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current = s
	p.launch(ctx, s)
	return true
}

// plan begins a generation if one is due.
func (p planner) plan(ctx context.Context) {
	p.changing.Lock()
	defer p.changing.Unlock()
	select {
	case <-p.stopping:
		return
	default:
	}
	p.mu.Lock()
	stores, current, busy := maps.Clone(p.stores), p.current, p.next != nil || time.Now().Before(p.notBefore)
	p.mu.Unlock()
	if busy || ctx.Err() != nil {
		return
	}
	why, needed := "no earlier generation can go on", len(stores) > 0 && (current == nil || !current.covers(stores))
	switch {
	case needed && current != nil:
		why = "a module has come"
	case !needed && (current == nil || len(stores) == 0 || current.worn() == ""):
		p.faults.report(taskCopy, nil)
		if current == nil {
			p.faults.report(taskRounds, nil)
		}
		return
	case !needed:
		why = current.worn()
	}
	followers, err := followAll(ctx, stores)
	if err != nil {
		if needed {
			p.faults.report(taskCopy, err)
		}
		return
	}
	s := p.newStream(archive.NewID(p.Node, time.Now()), stores, followers)
	p.Log.Info("the continuous backup begins a generation with a full copy", "at", s.g.Address(), "why", why)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = s
	p.launch(ctx, s)
	if !maps.Equal(stores, p.stores) { // one has just left
		s.cancel(errOutdated)
	}
}

func followAll(ctx context.Context, stores map[string]*storage.DB) (map[string]*storage.Follower, error) {
	followers := map[string]*storage.Follower{}
	for module, d := range stores {
		f, err := d.Follow(ctx, "")
		if err != nil {
			for _, f := range followers {
				_ = f.Close() // it has only read
			}
			if status.From(err).Code == status.Unavailable {
				err = fmt.Errorf("a full copy needs all modules, and %[1]s is stopped: start it with holon restart %[1]s", module)
			}
			return nil, err
		}
		followers[module] = f
	}
	return followers, nil
}

func (p planner) newStream(id archive.ID, stores map[string]*storage.DB, followers map[string]*storage.Follower) *stream {
	g := archive.New(p.Target, archive.Generation{Mark: formats.Mark{Release: p.Release}, ID: id, Stores: map[string]string{}})
	s := &stream{w: p.Writer, g: g, rounds: rounds{writer: rand.Uint64(), written: p.written}}
	for _, module := range slices.Sorted(maps.Keys(stores)) {
		g.Stores[module] = stores[module].StoreID()
		s.members = append(s.members, &member{
			module: module, follower: followers[module], replica: g.Replica(module).Client(), spool: spool{dataDir: p.DataDir, minFree: p.MinFree},
		})
	}
	return s
}

func (p planner) launch(ctx context.Context, s *stream) {
	ctx, s.cancel = context.WithCancelCause(ctx)
	p.streams.Go(func() {
		defer s.cancel(nil)
		began := time.Now()
		err := s.run(ctx)
		p.ended(s, err, time.Since(began))
	})
}

// published makes the next stream the current one.
func (p planner) published(s *stream) {
	if err := p.notes.published(s.g); err != nil { // the notes have it as unfinished, so a later generation follows it too
		p.Log.Warn("the generation of the continuous backup is valid, but was not noted in the data dir", "err", err)
	}
	p.mu.Lock()
	if p.current != nil {
		p.current.cancel(errOutdated)
	}
	p.current, p.next = s, nil
	p.mu.Unlock()
	p.Log.Info("the continuous backup has a full copy, and follows the changes", "at", s.g.Address(),
		"took", time.Since(s.g.Began).Round(time.Millisecond).String())
	p.faults.report(taskCopy, nil)
	p.news.Send()
}

// maxRest bounds the pause after a full copy that has failed. It is ten times as long as the copy took.
const maxRest = 10 * time.Minute

// ended releases a stream.
func (p planner) ended(s *stream, err error, took time.Duration) {
	p.changing.Lock()
	defer p.changing.Unlock()
	defer p.news.Send()
	p.mu.Lock()
	copying := p.next == s
	failed := err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, errOutdated) &&
		(!copying || !errors.Is(err, storage.ErrChangesLost)) // a module is restarted or moved
	if copying && failed {
		p.notBefore = time.Now().Add(min(max(10*took, p.limits.look), maxRest))
	}
	p.retire(s, err)
	p.mu.Unlock()
	for _, m := range s.members {
		m.close()
	}
	if errors.Is(err, errRival) {
		err = errors.Join(err, p.notes.disown(s.g.ID))
	}
	if errors.Is(err, errReplaced) {
		p.cancel(err)
		p.Log.Warn("the continuous backup has ended", "why", err)
	} else if failed {
		p.faults.report(taskCopy, fmt.Errorf("%s cannot go on: %w", s.g.Address(), err))
	}
}

// retire remembers how far a stream has come, for the lag. The caller holds mu.
func (p planner) retire(s *stream, err error) {
	members, _ := s.state()
	lacking, rival := earlier(s.lacking(), time.Now()), errors.Is(err, errRival)
	if rival {
		p.rival = s.g.ID
	}
	switch s {
	case p.current:
		p.current = nil
		if err == nil { // its stores are closed, and the target has all
			lacking = time.Time{}
		}
		for _, m := range members {
			if d := p.stores[m.module]; rival || errors.Is(err, errLost) || d == nil || d.StoreID() != s.g.Stores[m.module] {
				delete(p.saved, m.module)
			} else {
				p.saved[m.module] = lacking
			}
		}
	case p.next:
		if p.next = nil; !s.visible.Load() {
			return
		}
		// It may have been published. Then a restore prefers it, and what the current one writes does not count.
		for module, at := range p.saved {
			p.saved[module] = earlier(at, lacking)
		}
		if p.current != nil {
			p.current.abandon(lacking)
		}
	}
}
