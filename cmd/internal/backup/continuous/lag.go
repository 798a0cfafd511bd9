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

// coverage tracks how far each of the node's modules is backed up, and computes the lag from that. The lag is the age of the oldest
// commit that a restore would lack.
type coverage struct {
	shared *sharedState
	// createdAt is when the Writer was created, which is before any store was opened.
	createdAt time.Time

	mu     sync.Mutex
	stores map[string]*storage.DB
	// current writes the published generation, and next writes the full copy of a new generation. Each may be nil.
	current, next *stream
	// backedUpUntil is used for modules that the current stream does not cover. An earlier generation has all of the module's commits
	// before this time. A zero time means that it has every commit.
	backedUpUntil map[string]time.Time
	// conflictingGeneration is the last generation to which another node has also written, or empty.
	conflictingGeneration archive.ID
}

// fillStatus sets the lag, the modules and the generation in out.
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

// snapshot returns a copy of the stores, and the two streams.
func (c *coverage) snapshot() (stores map[string]*storage.DB, current, next *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.stores), c.current, c.next
}

// addStore records a store that was opened. sameStore is true if the module has only restarted, and has the same store ID as before.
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

// removeStore takes a module that has moved away out of both streams. It calls queueDeparture for each generation that has the module,
// before that generation can write a round without it.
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

// addStream registers a resumed stream as current, and a new stream as next. stores are the stores that the stream was created for.
func (c *coverage) addStream(s *stream, stores map[string]*storage.DB) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.mayBePublished.Load() {
		c.current = s
	} else {
		c.next = s
	}
	if !maps.Equal(stores, c.stores) { // a module has moved away meanwhile
		s.cancel(errOutdated)
	}
}

// promote makes the newly published stream s the current one, and cancels the previous one.
func (c *coverage) promote(s *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil {
		c.current.cancel(errOutdated)
	}
	c.current, c.next = s, nil
}

// cancelOptionalCopy cancels a running full copy if the current generation covers all modules anyway.
func (c *coverage) cancelOptionalCopy() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && c.next != nil && c.current.hasAllModules(c.stores) {
		c.next.cancel(errOutdated)
	}
}

// retire removes a stream that has ended with err, and records how far its modules are backed up. wasCopying is true if the stream was
// still writing its full copy.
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
		if err == nil { // the stores are closed, and the target has every commit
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
		// The new generation may have been published. A restore then prefers it, so later rounds of the current generation do not
		// count.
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

// loadEarlierBackups fills backedUpUntil from the generations that earlier runs of the node have published. The lag needs these times
// until a new full copy is complete.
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
				backedUp[module] = span.Last.At.Add(-time.Millisecond) // the time of a round is rounded up
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for module, at := range backedUp {
		// a later time means that the clock was set back
		if _, known := c.backedUpUntil[module]; !known && c.stores[module] != nil && at.Before(c.createdAt) {
			c.backedUpUntil[module] = at
		}
	}
	return nil
}
