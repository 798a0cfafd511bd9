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

// ModuleState is what a data dir remembers of the continuous backup of one module, in MODULE.backup.
type ModuleState struct {
	formats.Mark
	// StoreID is the store that the note is about. It says nothing of another store.
	StoreID string `json:"store_id"`
	// To is the address, and Generation the last one that a node has published there for the store. Both are empty after a restore.
	To         string `json:"to,omitempty"`
	Generation ID     `json:"generation,omitempty"`
	// Follows are the earlier generations of this data.
	Follows []ID `json:"follows,omitempty"`
	// Unfinished are generations that a node has begun, and may not have published.
	Unfinished []ID `json:"unfinished,omitempty"`
	// TXID, At and Closed are set by a clean stop: the generation's last transaction, its time, and its storage.Changes.Closed.
	TXID   ltx.TXID  `json:"txid,omitempty"`
	At     time.Time `json:"at,omitzero"`
	Closed string    `json:"closed,omitempty"`
}

func stateFilePath(dataDir, module string) string { return filepath.Join(dataDir, module+".backup") }

// ReadModuleState returns the note of a module. It is the zero Note if there is none.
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

// WriteModuleState replaces the note of a module, durably. The caller holds the module's lock, or has just released it.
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

// maxPredecessors bounds Follows. A generation also follows all that those follow, so a list needs only to bridge generations that are
// missing in the target.
const maxPredecessors = 100

// Predecessors returns what a new generation follows, given the notes of its stores. Leave out a note with another StoreID. Unfinished
// generations count: a crash may have come between Publish and the note.
func Predecessors(states ...ModuleState) (ids []ID) {
	for _, state := range states {
		ids = slices.Concat(ids, []ID{state.Generation}, state.Follows, state.Unfinished)
	}
	ids = slices.DeleteFunc(ids, func(id ID) bool { return id == "" })
	slices.SortFunc(ids, compareByAge)
	ids = slices.Compact(ids)
	return ids[max(0, len(ids)-maxPredecessors):]
}
