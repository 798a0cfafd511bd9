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
	"holon/modules/runtime/db/moduledb"
)

// lagTracker tracks how far each of the node's modules is backed up, and computes the lag. The lag is the age of the oldest commit that
// a restore would lack.
type lagTracker struct {
	shared *writerDependencies
	// createdAt is when the Writer was created, which is before any store was opened.
	createdAt time.Time

	mu     sync.Mutex
	stores map[string]*moduledb.DB
	// current writes the published generation (a full copy plus later changes), which can be restored. next writes the full copy of the
	// generation that will follow it. Each may be nil.
	current, next *generationWriter
	// backedUpUntil says how far each module is backed up that the current writer does not cover. An earlier generation has all of the
	// module's commits before that time. A zero time means that the earlier generation has every commit.
	backedUpUntil map[string]time.Time
	// conflictingGeneration identifies the last folder of this node's backup into which a second node has also written. It is empty if
	// that has not happened.
	conflictingGeneration archive.ID
}

// fillStatus fills the given status with the backup's lag and state.
func (t *lagTracker) fillStatus(out *admin.ContinuousBackup) {
	t.mu.Lock()
	defer t.mu.Unlock()
	out.Modules, out.Copying, out.ConflictingGeneration = slices.Sorted(maps.Keys(t.stores)), t.next != nil, string(t.conflictingGeneration)
	var missingSince time.Time
	if t.current != nil {
		out.Generation, missingSince = string(t.current.generation.ID), t.current.rounds.oldestUnsavedCommitTime()
	}
	if t.next != nil && t.next.mayBePublished.Load() {
		missingSince = earliestNonZero(missingSince, t.next.rounds.oldestUnsavedCommitTime())
	}
	for _, module := range out.Modules {
		if t.current != nil && t.current.rounds.findModule(module) != nil {
			continue
		}
		if at, backedUp := t.backedUpUntil[module]; backedUp {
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
func (t *lagTracker) snapshot() (stores map[string]*moduledb.DB, current, next *generationWriter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.stores), t.current, t.next
}

// addStore records a store that was opened. sameStore is true if the module has only restarted, and has the same store ID as before.
func (t *lagTracker) addStore(db *moduledb.DB) (current, next *generationWriter, sameStore bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	previous := t.stores[db.Module()]
	t.stores[db.Module()] = db
	sameStore = previous != nil && previous.StoreID() == db.StoreID()
	if !sameStore {
		delete(t.backedUpUntil, db.Module())
	}
	return t.current, t.next, sameStore
}

// removeStore stops backing up a module that has moved to another node. It calls queueDeparture for each backup generation that has
// the module. So the move is queued before any changes are uploaded without the module.
func (t *lagTracker) removeStore(module string, queueDeparture func(archive.ID)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.stores, module)
	delete(t.backedUpUntil, module)
	for _, s := range []*generationWriter{t.current, t.next} {
		if s != nil && s.rounds.findModule(module) != nil {
			queueDeparture(s.generation.ID)
			if s == t.next {
				s.cancel(errOutdated)
			}
			s.rounds.markModuleMovedAway(module)
		}
	}
}

// addWriter registers the writer of a generation (a full copy plus later changes). A writer that continues a restorable generation
// becomes t.current. A writer that begins a full copy becomes t.next. Pass the stores for which the writer was created.
func (t *lagTracker) addWriter(s *generationWriter, stores map[string]*moduledb.DB) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.mayBePublished.Load() {
		t.current = s
	} else {
		t.next = s
	}
	if !maps.Equal(stores, t.stores) { // a module has moved away meanwhile
		s.cancel(errOutdated)
	}
}

// setCurrentWriter makes s the current writer once its full copy is restorable, and cancels the previous writer.
func (t *lagTracker) setCurrentWriter(s *generationWriter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current != nil {
		t.current.cancel(errOutdated)
	}
	t.current, t.next = s, nil
}

// cancelUnneededFullCopy cancels a running full copy if the existing backup already covers all modules.
func (t *lagTracker) cancelUnneededFullCopy() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current != nil && t.next != nil && t.current.hasAllModules(t.stores) {
		t.next.cancel(errOutdated)
	}
}

// removeWriter removes a writer that has ended with err, and records how far its modules are backed up. wasCopying is true if the
// writer was still t.next, so that its generation had not become the current one.
func (t *lagTracker) removeWriter(s *generationWriter, err error) (wasCopying bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	modules, _ := s.rounds.snapshot()
	missingSince, conflict := earliestNonZero(s.rounds.oldestUnsavedCommitTime(), time.Now()), errors.Is(err, errConflictingWriter)
	if conflict {
		t.conflictingGeneration = s.generation.ID
	}
	switch s {
	case t.current:
		t.current = nil
		if err == nil { // the stores are closed, and the target has every commit
			missingSince = time.Time{}
		}
		for _, m := range modules {
			if db := t.stores[m.module]; conflict || errors.Is(err, errGenerationDamaged) || db == nil || db.StoreID() != s.generation.Stores[m.module] {
				delete(t.backedUpUntil, m.module)
			} else {
				t.backedUpUntil[m.module] = missingSince
			}
		}
	case t.next:
		if t.next = nil; !s.mayBePublished.Load() {
			return true
		}
		// A restore may already find the new full copy, and would prefer it to the old backup. So changes that the current writer adds
		// to the old backup from now on do not count as backed up.
		for module, at := range t.backedUpUntil {
			t.backedUpUntil[module] = earliestNonZero(at, missingSince)
		}
		if t.current != nil {
			t.current.cancelAndMarkCommitsUnsaved(missingSince)
		}
		return true
	}
	return false
}

// loadEarlierGenerations reads how far each module was backed up before this process started, and stores the times in backedUpUntil.
// The lag is computed from these times until a new full copy is restorable.
func (t *lagTracker) loadEarlierGenerations(ctx context.Context) error {
	backedUp, states := map[string]time.Time{}, t.shared.states.snapshot()
	for _, id := range t.shared.states.publishedGenerationIDs() {
		g, err := readUsableGeneration(ctx, t.shared.Target, id)
		var span archive.RestorableRange
		if g != nil {
			span, err = g.RestorableRange(ctx)
		}
		if err != nil {
			return err
		}
		for module, state := range states {
			if !span.Empty() && state.Generation == id && slices.Contains(g.ModulesStillOnNode(), module) {
				backedUp[module] = span.Last.At.Add(-time.Millisecond) // the time of a round is rounded up
			}
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for module, at := range backedUp {
		// A backup from before this process started cannot have a later time, unless the clock was set back. Such a time is ignored.
		if _, known := t.backedUpUntil[module]; !known && t.stores[module] != nil && at.Before(t.createdAt) {
			t.backedUpUntil[module] = at
		}
	}
	return nil
}
