package continuous

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"holon/cmd/internal/backup/continuous/archive"
)

// maxUnfinishedGenerations limits how many unfinished generations a MODULE.backup file lists. A generation is a full copy plus later
// changes, and is unfinished until it is published. The list grows while the backup storage refuses deletions.
const maxUnfinishedGenerations = 100

// moduleStateFiles caches and updates the MODULE.backup files in the data dir. Each file holds an [archive.ModuleState], which records
// where a module is backed up.
type moduleStateFiles struct {
	dataDir, address, node string
	log                    *slog.Logger

	mu       sync.Mutex
	byModule map[string]archive.ModuleState
	// movedAway has the modules that have moved to another node. Their MODULE.backup files are no longer written, because the other
	// node may use the same data dir.
	movedAway map[string]bool
}

// load reads and caches the MODULE.backup file of a module that now runs on this node.
func (f *moduleStateFiles) load(module, storeID string) archive.ModuleState {
	state := f.read(module)
	if state.StoreID != storeID { // the state is of another store, whose backup this data must never replace
		state = archive.ModuleState{StoreID: storeID}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.byModule[module], f.movedAway[module] = state, false
	return state
}

// read returns the content of a module's MODULE.backup file. If the file is unreadable, read logs a warning and returns the zero
// value.
func (f *moduleStateFiles) read(module string) archive.ModuleState {
	state, err := archive.ReadModuleState(f.dataDir, module)
	if err != nil {
		f.log.Warn("cannot read a module's .backup file, so the node will not delete the module's earlier generations; delete them by hand", "err", err)
	}
	return state
}

// markModuleMovedAway stops the updates of a module's MODULE.backup file. It returns the ID of the module's last restorable backup by
// this node, or "".
func (f *moduleStateFiles) markModuleMovedAway(module string) archive.ID {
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

// isOwnGeneration reports whether the backup that the state refers to was written by this node, to the address that is configured now.
func (f *moduleStateFiles) isOwnGeneration(state archive.ModuleState) bool {
	return state.To == f.address && state.Generation != "" && state.Generation.Node() == f.node
}

// update modifies the MODULE.backup file of each given module with the function change, and writes the files durably. It skips modules
// that have moved away.
func (f *moduleStateFiles) update(modules []string, change func(module string, state *archive.ModuleState)) (err error) {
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

func (f *moduleStateFiles) snapshot() map[string]archive.ModuleState {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.byModule)
}

// recordUnfinishedGeneration records a new generation (a full copy plus later changes) before its first file is written. So its files
// can be found and deleted after a crash.
//
// The generations in the argument deleted are dropped from the record. The result lists the earlier generations of the same data.
func (f *moduleStateFiles) recordUnfinishedGeneration(modules []string, id archive.ID, deleted []archive.ID) ([]archive.ID, error) {
	err := f.update(modules, func(_ string, state *archive.ModuleState) {
		unfinished := withoutIDs(withoutIDs(state.Unfinished, deleted...), id)
		state.Unfinished, state.Closed = slices.Concat(unfinished[max(0, len(unfinished)-maxUnfinishedGenerations):], []archive.ID{id}), ""
	})
	return withoutIDs(archive.Predecessors(slices.Collect(maps.Values(f.snapshot()))...), id), err
}

// recordPublishedGeneration records g as the newest restorable backup in the MODULE.backup file of each of its modules.
func (f *moduleStateFiles) recordPublishedGeneration(g *archive.Generation) error {
	return f.update(g.Modules(), func(_ string, state *archive.ModuleState) {
		*state = archive.ModuleState{StoreID: state.StoreID, To: f.address, Generation: g.ID, Follows: g.Follows}
	})
}

// forgetGeneration removes a backup generation's ID from the MODULE.backup files, because a second node writes to that generation.
// This node then neither replaces nor deletes that generation.
func (f *moduleStateFiles) forgetGeneration(id archive.ID) error {
	return f.update(slices.Collect(maps.Keys(f.snapshot())), func(_ string, state *archive.ModuleState) {
		if state.Generation == id {
			*state = archive.ModuleState{StoreID: state.StoreID, Unfinished: state.Unfinished}
		}
	})
}

func withoutIDs(ids []archive.ID, drop ...archive.ID) []archive.ID {
	return slices.DeleteFunc(slices.Clone(ids), func(id archive.ID) bool { return slices.Contains(drop, id) })
}

// publishedGenerationIDs returns the ID of each module's newest restorable backup at the configured address, without duplicates.
func (f *moduleStateFiles) publishedGenerationIDs() (ids []archive.ID) {
	for _, state := range f.snapshot() {
		if state.To == f.address && state.Generation != "" && !slices.Contains(ids, state.Generation) {
			ids = append(ids, state.Generation)
		}
	}
	return ids
}
