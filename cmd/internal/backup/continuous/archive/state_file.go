package archive

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/superfly/ltx"

	"holon/cmd/internal/datadir"
	"holon/transport/formats"
)

// ModuleState records which generations of the continuous backup hold a module's data. It is the content of the file MODULE.backup in
// the data dir.
type ModuleState struct {
	formats.Mark
	// StoreID identifies the store. If the module has another store now, the state does not apply.
	StoreID string `json:"store_id"`
	// To is the backup's address. Generation is the last generation that a node has published there for the store. Both are empty
	// after a restore.
	To         string `json:"to,omitempty"`
	Generation ID     `json:"generation,omitempty"`
	// Follows lists the earlier generations of this data.
	Follows []ID `json:"follows,omitempty"`
	// Unfinished lists the generations that a node has begun, but may not have published.
	Unfinished []ID `json:"unfinished,omitempty"`
	// TXID, At and Closed are set by a clean stop, so that the next start can resume the generation. They are the last transaction,
	// its time, and its storage.Changes.Closed.
	TXID   ltx.TXID  `json:"txid,omitempty"`
	At     time.Time `json:"at,omitzero"`
	Closed string    `json:"closed,omitempty"`
}

func stateFilePath(dataDir, module string) string { return filepath.Join(dataDir, module+".backup") }

// ReadModuleState reads a module's state file. It returns the zero ModuleState if the file does not exist.
func ReadModuleState(dataDir, module string) (state ModuleState, err error) {
	path := stateFilePath(dataDir, module)
	text, err := datadir.ReadIfExists(path)
	if err == nil && text != nil {
		err = formats.Decode(path, text, Format, &state)
	}
	if err != nil {
		return ModuleState{}, fmt.Errorf("read %s: %w", path, err)
	}
	return state, nil
}

// WriteModuleState durably replaces a module's state file. The caller holds the module's lock, or has just released it.
func WriteModuleState(dataDir, module string, state ModuleState) error {
	state.Format = Format
	path := stateFilePath(dataDir, module)
	text, err := json.Marshal(state)
	if err == nil {
		err = datadir.ReplaceForOwner(path, text)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// maxPredecessors limits the length of a Follows list. Ancestors are found transitively, so a list only has to bridge generations that
// are missing from the target.
const maxPredecessors = 100

// Predecessors returns the generations that a new generation follows, given the states of its stores. The caller must leave out a
// state whose StoreID does not match. Unfinished generations are included, because the node may have crashed between Publish and the
// update of the state file.
func Predecessors(states ...ModuleState) (ids []ID) {
	for _, state := range states {
		ids = slices.Concat(ids, []ID{state.Generation}, state.Follows, state.Unfinished)
	}
	ids = slices.DeleteFunc(ids, func(id ID) bool { return id == "" })
	slices.SortFunc(ids, compareByAge)
	ids = slices.Compact(ids)
	return ids[max(0, len(ids)-maxPredecessors):]
}
