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
	shared *sharedState
	// createdAt is before the stores opened.
	createdAt time.Time

	mu     sync.Mutex
	stores map[string]*storage.DB
	// current writes the published generation, and next makes the first copy of a new one. Each may be nil.
	current, next *stream
	// backedUpUntil has a time for the modules that current lacks: an earlier generation has all their commits before it.
	backedUpUntil map[string]time.Time
	// conflictingGeneration is the generation in which this node has met another.
	conflictingGeneration archive.ID
}

func (c *coverage) fillStatus(out *admin.ContinuousBackup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out.Modules, out.Copying, out.ConflictingGeneration = slices.Sorted(maps.Keys(c.stores)), c.next != nil, string(c.conflictingGeneration)
	var missingSince time.Time
	if c.current != nil {
		out.Generation, missingSince = string(c.current.generation.ID), c.current.rounds.oldestMissingCommit()
	}
	if c.next != nil && c.next.mayBePublished.Load() {
		missingSince = earliestNonZero(missingSince, c.next.rounds.oldestMissingCommit())
	}
	for _, module := range out.Modules {
		if c.current != nil && c.current.rounds.findReplica(module) != nil {
			continue
		}
		if at, backedUp := c.backedUpUntil[module]; backedUp {
			missingSince = earliestNonZero(missingSince, at)
		} else {
			out.UnsavedModules = append(out.UnsavedModules, module)
		}
	}
	if !missingSince.IsZero() {
		out.LagSeconds = float64(time.Since(missingSince).Milliseconds()+1) / 1000
	}
}

func (c *coverage) snapshot() (stores map[string]*storage.DB, current, next *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.stores), c.current, c.next
}

func (c *coverage) addStore(db *storage.DB) (current, next *stream, sameStore bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous := c.stores[db.Module()]
	c.stores[db.Module()] = db
	sameStore = previous != nil && previous.StoreID() == db.StoreID()
	if !sameStore {
		delete(c.backedUpUntil, db.Module())
	}
	return c.current, c.next, sameStore
}

func (c *coverage) removeStore(module string, queueDeparture func(archive.ID)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.stores, module)
	delete(c.backedUpUntil, module)
	for _, s := range []*stream{c.current, c.next} {
		if s != nil && s.rounds.findReplica(module) != nil {
			queueDeparture(s.generation.ID)
			if s == c.next {
				s.cancel(errOutdated)
			}
			s.rounds.setMovedAway(module)
		}
	}
}

func (c *coverage) addStream(s *stream, stores map[string]*storage.DB) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.mayBePublished.Load() {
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

func (c *coverage) cancelOptionalCopy() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && c.next != nil && c.current.hasAllModules(c.stores) {
		c.next.cancel(errOutdated)
	}
}

// retire remembers how far a stream has come, for the lag.
func (c *coverage) retire(s *stream, err error) (wasCopying bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	replicas, _ := s.rounds.snapshot()
	missingSince, conflict := earliestNonZero(s.rounds.oldestMissingCommit(), time.Now()), errors.Is(err, errConflictingWriter)
	if conflict {
		c.conflictingGeneration = s.generation.ID
	}
	switch s {
	case c.current:
		c.current = nil
		if err == nil { // its stores are closed, and the target has all
			missingSince = time.Time{}
		}
		for _, m := range replicas {
			if db := c.stores[m.module]; conflict || errors.Is(err, errGenerationDamaged) || db == nil || db.StoreID() != s.generation.Stores[m.module] {
				delete(c.backedUpUntil, m.module)
			} else {
				c.backedUpUntil[m.module] = missingSince
			}
		}
	case c.next:
		if c.next = nil; !s.mayBePublished.Load() {
			return true
		}
		// It may have been published. Then a restore prefers it, and what the current one writes does not count.
		for module, at := range c.backedUpUntil {
			c.backedUpUntil[module] = earliestNonZero(at, missingSince)
		}
		if c.current != nil {
			c.current.abandon(missingSince)
		}
		return true
	}
	return false
}

// loadEarlierBackups reads the newest instant that the target has of each module, by the generations in the notes.
func (c *coverage) loadEarlierBackups(ctx context.Context) error {
	backedUp, states := map[string]time.Time{}, c.shared.states.snapshot()
	for _, id := range c.shared.states.publishedIDs() {
		g, err := readUsableGeneration(ctx, c.shared.Target, id)
		var span archive.Span
		if g != nil {
			span, err = g.Span(ctx)
		}
		if err != nil {
			return err
		}
		for module, state := range states {
			if !span.Empty() && state.Generation == id && slices.Contains(g.RemainingModules(), module) {
				backedUp[module] = span.Last.At.Add(-time.Millisecond) // it was rounded up
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for module, at := range backedUp {
		if _, known := c.backedUpUntil[module]; !known && c.stores[module] != nil && at.Before(c.createdAt) { // else the clock was set back
			c.backedUpUntil[module] = at
		}
	}
	return nil
}
