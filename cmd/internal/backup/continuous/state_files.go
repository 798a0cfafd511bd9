package continuous

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"holon/cmd/internal/backup/continuous/archive"
)

// maxUnfinishedGenerations bounds the unfinished generations in a note, for a target that refuses to delete.
const maxUnfinishedGenerations = 100

// stateFiles are what the data dir remembers of each module's backup.
type stateFiles struct {
	dataDir, address, node string
	log                    *slog.Logger

	mu       sync.Mutex
	byModule map[string]archive.ModuleState
	// movedAway are the modules that have left. Their files are not written any more: the new home may have the same data dir.
	movedAway map[string]bool
}

// load reads the note of a store that this node is the home of.
func (f *stateFiles) load(module, storeID string) archive.ModuleState {
	state := f.read(module)
	if state.StoreID != storeID { // this data must never replace the backup of the other
		state = archive.ModuleState{StoreID: storeID}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.byModule[module], f.movedAway[module] = state, false
	return state
}

func (f *stateFiles) read(module string) archive.ModuleState {
	state, err := archive.ReadModuleState(f.dataDir, module)
	if err != nil {
		f.log.Warn("cannot read a module's .backup file, so the node will not delete the module's earlier generations; delete them by hand", "err", err)
	}
	return state
}

// setMovedAway returns the last generation that this node has published for a module that has moved away, "" for none.
func (f *stateFiles) setMovedAway(module string) archive.ID {
	f.mu.Lock()
	defer f.mu.Unlock()
	state, known := f.byModule[module]
	if !known {
		state = f.read(module)
	}
	if delete(f.byModule, module); !f.isOwnGeneration(state) {
		return ""
	}
	f.byModule[module], f.movedAway[module] = archive.ModuleState{To: state.To, Generation: state.Generation, Follows: state.Follows}, true
	return state.Generation
}

// isOwnGeneration reports whether the note's generation is one of this node, at the present address.
func (f *stateFiles) isOwnGeneration(state archive.ModuleState) bool {
	return state.To == f.address && state.Generation != "" && state.Generation.Node() == f.node
}

// update changes the notes of these modules, durably.
func (f *stateFiles) update(modules []string, change func(module string, state *archive.ModuleState)) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, module := range modules {
		if state, known := f.byModule[module]; known && !f.movedAway[module] {
			change(module, &state)
			f.byModule[module] = state
			err = errors.Join(err, archive.WriteModuleState(f.dataDir, module, state))
		}
	}
	return err
}

func (f *stateFiles) snapshot() map[string]archive.ModuleState {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.byModule)
}

// recordUnfinished records a generation before its first file is written, so that a later run can delete it. It returns what that generation follows.
func (f *stateFiles) recordUnfinished(modules []string, id archive.ID, deleted []archive.ID) ([]archive.ID, error) {
	err := f.update(modules, func(_ string, state *archive.ModuleState) {
		unfinished := withoutIDs(withoutIDs(state.Unfinished, deleted...), id)
		state.Unfinished, state.Closed = slices.Concat(unfinished[max(0, len(unfinished)-maxUnfinishedGenerations):], []archive.ID{id}), ""
	})
	return withoutIDs(archive.Predecessors(slices.Collect(maps.Values(f.snapshot()))...), id), err
}

// recordPublished records the generation that has the modules from now on.
func (f *stateFiles) recordPublished(g *archive.Generation) error {
	return f.update(g.Modules(), func(_ string, state *archive.ModuleState) {
		*state = archive.ModuleState{StoreID: state.StoreID, To: f.address, Generation: g.ID, Follows: g.Follows}
	})
}

// forgetGeneration forgets a generation that another node writes, so that this one neither replaces nor deletes it.
func (f *stateFiles) forgetGeneration(id archive.ID) error {
	return f.update(slices.Collect(maps.Keys(f.snapshot())), func(_ string, state *archive.ModuleState) {
		if state.Generation == id {
			*state = archive.ModuleState{StoreID: state.StoreID, Unfinished: state.Unfinished}
		}
	})
}

func withoutIDs(ids []archive.ID, drop ...archive.ID) []archive.ID {
	return slices.DeleteFunc(slices.Clone(ids), func(id archive.ID) bool { return slices.Contains(drop, id) })
}

// publishedIDs returns the generations that the notes name as published at this address.
func (f *stateFiles) publishedIDs() (ids []archive.ID) {
	for _, state := range f.snapshot() {
		if state.To == f.address && state.Generation != "" && !slices.Contains(ids, state.Generation) {
			ids = append(ids, state.Generation)
		}
	}
	return ids
}
