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

// lagTracker tracks how far each of the node's modules is backed up, and computes the lag. The lag is the age of the oldest commit that
// a restore would lack.
type lagTracker struct {
	shared *writerDependencies
	// createdAt is when the Writer was created, which is before any store was opened.
	createdAt time.Time

	mu     sync.Mutex
	stores map[string]*storage.DB
	// current uploads changes to the backup that can already be restored. next writes a new full copy, which will replace that backup.
	// Each may be nil.
	current, next *generationWriter
	// backedUpUntil holds a time for modules that the current writer does not back up. An earlier backup has all of the module's
	// commits before that time. A zero time means that the earlier backup has every commit.
	backedUpUntil map[string]time.Time
	// conflictingGeneration identifies the last backup folder to which a second node has also written. It is empty if that has not
	// happened.
	conflictingGeneration archive.ID
}

// fillStatus copies the lag and the state of the backup into the status out.
func (c *lagTracker) fillStatus(out *admin.ContinuousBackup) {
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
		if c.current != nil && c.current.rounds.findModule(module) != nil {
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

// snapshot returns a copy of the map of stores, and the current and the next writer.
func (c *lagTracker) snapshot() (stores map[string]*storage.DB, current, next *generationWriter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.stores), c.current, c.next
}

// addStore records a store that was opened. sameStore is true if the module has only restarted, and has the same store ID as before.
func (c *lagTracker) addStore(db *storage.DB) (current, next *generationWriter, sameStore bool) {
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

// removeStore stops backing up a module that has moved to another node. It calls queueDeparture for each generation (a full copy plus
// later changes) that has the module. That call comes before any upload that lacks the module.
func (c *lagTracker) removeStore(module string, queueDeparture func(archive.ID)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.stores, module)
	delete(c.backedUpUntil, module)
	for _, s := range []*generationWriter{c.current, c.next} {
		if s != nil && s.rounds.findModule(module) != nil {
			queueDeparture(s.generation.ID)
			if s == c.next {
				s.cancel(errOutdated)
			}
			s.rounds.markModuleMovedAway(module)
		}
	}
}

// addWriter registers a writer: as current if it continues an existing backup, and as next if it begins a full copy. stores are the
// stores that the writer was created for.
func (c *lagTracker) addWriter(s *generationWriter, stores map[string]*storage.DB) {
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

// setCurrentWriter makes s the current writer after its full copy is complete, and cancels the previous writer.
func (c *lagTracker) setCurrentWriter(s *generationWriter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil {
		c.current.cancel(errOutdated)
	}
	c.current, c.next = s, nil
}

// cancelUnneededFullCopy cancels a running full copy if the existing backup already has all modules.
func (c *lagTracker) cancelUnneededFullCopy() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && c.next != nil && c.current.hasAllModules(c.stores) {
		c.next.cancel(errOutdated)
	}
}

// removeWriter removes a writer that has ended with err, and records how far its modules are backed up. wasCopying is true if the writer had
// not finished its full copy.
func (c *lagTracker) removeWriter(s *generationWriter, err error) (wasCopying bool) {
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
		// The new full copy may already be visible to a restore, which would prefer it. So changes that the current writer uploads
		// later do not count as backed up.
		for module, at := range c.backedUpUntil {
			c.backedUpUntil[module] = earliestNonZero(at, missingSince)
		}
		if c.current != nil {
			c.current.cancelAndCountAsLag(missingSince)
		}
		return true
	}
	return false
}

// loadEarlierBackups reads how far each module was backed up before this process started, and stores the times in backedUpUntil. The
// lag is computed from these times until a new full copy is complete.
func (c *lagTracker) loadEarlierBackups(ctx context.Context) error {
	backedUp, states := map[string]time.Time{}, c.shared.states.snapshot()
	for _, id := range c.shared.states.publishedGenerationIDs() {
		g, err := readUsableGeneration(ctx, c.shared.Target, id)
		var span archive.RestorableRange
		if g != nil {
			span, err = g.RestorableRange(ctx)
		}
		if err != nil {
			return err
		}
		for module, state := range states {
			if !span.Empty() && state.Generation == id && slices.Contains(g.RemainingModules(), module) {
				backedUp[module] = span.Last.At.Add(-time.Millisecond) // the time of an uploaded batch is rounded up
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for module, at := range backedUp {
		// A backup time after createdAt means that the clock was set back, so that time is ignored.
		if _, known := c.backedUpUntil[module]; !known && c.stores[module] != nil && at.Before(c.createdAt) {
			c.backedUpUntil[module] = at
		}
	}
	return nil
}
