package continuous

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/archive"
	"holon/modules/storage"
)

// coverage records which stream has which of the node's stores, and computes the lag from that.
type coverage struct {
	shared *shared
	// made is before the stores opened.
	made time.Time

	mu     sync.Mutex
	stores map[string]*storage.DB
	// current writes the published generation, and next makes the first copy of a new one. Each may be nil.
	current, next *stream
	// saved has a time for the modules that current lacks: an earlier generation has all their commits before it.
	saved map[string]time.Time
	// rival is the generation in which this node has met another.
	rival archive.ID
}

func (c *coverage) fillStatus(out *admin.ContinuousBackup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out.Modules, out.Copying, out.ConflictingGeneration = slices.Sorted(maps.Keys(c.stores)), c.next != nil, string(c.rival)
	var lacking time.Time
	if c.current != nil {
		out.Generation, lacking = string(c.current.g.ID), c.current.rounds.lacking()
	}
	if c.next != nil && c.next.visible.Load() {
		lacking = earlier(lacking, c.next.rounds.lacking())
	}
	for _, module := range out.Modules {
		if c.current != nil && c.current.rounds.member(module) != nil {
			continue
		}
		if at, saved := c.saved[module]; saved {
			lacking = earlier(lacking, at)
		} else {
			out.UnsavedModules = append(out.UnsavedModules, module)
		}
	}
	if !lacking.IsZero() {
		out.LagSeconds = float64(time.Since(lacking).Milliseconds()+1) / 1000
	}
}

func (c *coverage) snapshot() (stores map[string]*storage.DB, current, next *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.stores), c.current, c.next
}

func (c *coverage) addStore(d *storage.DB) (current, next *stream, same bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.stores[d.Module()]
	c.stores[d.Module()] = d
	same = before != nil && before.StoreID() == d.StoreID()
	if !same {
		delete(c.saved, d.Module())
	}
	return c.current, c.next, same
}

func (c *coverage) removeStore(module string, addMark func(archive.ID)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.stores, module)
	delete(c.saved, module)
	for _, s := range []*stream{c.current, c.next} {
		if s != nil && s.rounds.member(module) != nil {
			addMark(s.g.ID)
			if s == c.next {
				s.cancel(errOutdated)
			}
			s.rounds.leave(module)
		}
	}
}

func (c *coverage) addStream(s *stream, stores map[string]*storage.DB) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.visible.Load() {
		c.current = s
	} else {
		c.next = s
	}
	if !maps.Equal(stores, c.stores) { // one has just left
		s.cancel(errOutdated)
	}
}

func (c *coverage) promote(s *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil {
		c.current.cancel(errOutdated)
	}
	c.current, c.next = s, nil
}

func (c *coverage) cancelNeedlessCopy() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && c.next != nil && c.current.covers(c.stores) {
		c.next.cancel(errOutdated)
	}
}

// retire remembers how far a stream has come, for the lag.
func (c *coverage) retire(s *stream, err error) (copying bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	members, _ := s.rounds.state()
	lacking, rival := earlier(s.rounds.lacking(), time.Now()), errors.Is(err, errRival)
	if rival {
		c.rival = s.g.ID
	}
	switch s {
	case c.current:
		c.current = nil
		if err == nil { // its stores are closed, and the target has all
			lacking = time.Time{}
		}
		for _, m := range members {
			if d := c.stores[m.module]; rival || errors.Is(err, errLost) || d == nil || d.StoreID() != s.g.Stores[m.module] {
				delete(c.saved, m.module)
			} else {
				c.saved[m.module] = lacking
			}
		}
	case c.next:
		if c.next = nil; !s.visible.Load() {
			return true
		}
		// It may have been published. Then a restore prefers it, and what the current one writes does not count.
		for module, at := range c.saved {
			c.saved[module] = earlier(at, lacking)
		}
		if c.current != nil {
			c.current.abandon(lacking)
		}
		return true
	}
	return false
}

// lookBack reads the newest instant that the target has of each module, by the generations in the notes.
func (c *coverage) lookBack(ctx context.Context) error {
	saved, notes := map[string]time.Time{}, c.shared.notes.all()
	for _, id := range c.shared.notes.noted() {
		g, err := find(ctx, c.shared.Target, id)
		var span archive.Span
		if g != nil {
			span, err = g.Span(ctx)
		}
		if err != nil {
			return err
		}
		for module, note := range notes {
			if !span.Empty() && note.Generation == id && slices.Contains(g.Staying(), module) {
				saved[module] = span.Last.At.Add(-time.Millisecond) // it was rounded up
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for module, at := range saved {
		if _, known := c.saved[module]; !known && c.stores[module] != nil && at.Before(c.made) { // else the clock was set back
			c.saved[module] = at
		}
	}
	return nil
}
