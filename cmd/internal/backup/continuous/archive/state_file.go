package archive

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/superfly/ltx"

	"holon/cmd/internal/datadir"
	"holon/transport/runtime/formats"
)

// ModuleState records where the continuous backup holds a module's data. It is the content of the file MODULE.backup in the data dir.
type ModuleState struct {
	formats.Mark
	// StoreID identifies the database that was backed up. If the module has another database now, this ModuleState does not apply.
	StoreID string `json:"store_id"`
	// To is the backup's address. Generation identifies the last generation (a full copy plus later changes) that was published there for
	// the store. Both are empty after a restore.
	To         string `json:"to,omitempty"`
	Generation ID     `json:"generation,omitempty"`
	// Follows lists the IDs of the earlier generations of this data.
	Follows []ID `json:"follows,omitempty"`
	// Unfinished lists the backup generations that a node has begun, but that may never have become restorable.
	Unfinished []ID `json:"unfinished,omitempty"`
	// The fields TXID, At and Closed are set by a clean stop, so that the next start can continue the backup without a new full copy.
	// TXID and At identify the last uploaded transaction. Closed is a fingerprint of the closed database file
	// (sqlite.Changes.Closed).
	TXID   ltx.TXID  `json:"txid,omitempty"`
	At     time.Time `json:"at,omitzero"`
	Closed string    `json:"closed,omitempty"`
}

// stateFile is the stored form of a ModuleState.
type stateFile struct {
	ModuleState
	// DataDirBirth is the datadir.BirthTime of the data dir that has written the file, or zero if that is unknown.
	DataDirBirth time.Time `json:"data_dir_birth,omitzero"`
}

// isFromOtherDir reports whether the file was copied into a data dir with the given birth time. A file of release 0.6 records no such
// time, but a data dir cannot have begun a generation before it was created.
func (f stateFile) isFromOtherDir(birth time.Time) bool {
	if f.DataDirBirth.IsZero() {
		began, _, _ := strings.Cut(f.Generation.Name(), "-")
		return f.Generation != "" && began < birth.UTC().Format(nameTimeLayout)
	}
	return !f.DataDirBirth.Equal(birth)
}

func stateFilePath(dataDir, module string) string { return filepath.Join(dataDir, module+".backup") }

// ReadModuleState reads the file MODULE.backup in the data dir. It returns the zero ModuleState if the file does not exist. It also does so
// in a copy of the data dir, whose node must neither continue nor delete the generations of the original.
func ReadModuleState(dataDir, module string) (ModuleState, error) {
	var file stateFile
	path := stateFilePath(dataDir, module)
	text, err := datadir.ReadIfExists(path)
	if err == nil && text != nil {
		err = formats.Decode(path, text, Format, &file)
	}
	if err != nil {
		return ModuleState{}, fmt.Errorf("read %s: %w", path, err)
	}
	if file.isFromOtherDir(datadir.BirthTime(dataDir)) {
		return ModuleState{}, nil
	}
	return file.ModuleState, nil
}

// WriteModuleState durably replaces the file MODULE.backup in the data dir. The caller holds the module's lock, or has just released
// it.
func WriteModuleState(dataDir, module string, state ModuleState) error {
	state.Format = Format
	path := stateFilePath(dataDir, module)
	text, err := json.Marshal(stateFile{ModuleState: state, DataDirBirth: datadir.BirthTime(dataDir)})
	if err == nil {
		err = datadir.ReplaceFileAsDirOwner(path, text)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// maxPredecessors limits how many earlier generations (full copies with their later changes) a new generation lists as its
// predecessors. A short list is enough, because each predecessor has its own list. The extra entries only bridge missing generations.
const maxPredecessors = 100

// Predecessors returns the IDs of the earlier backup generations of the modules' data, according to their MODULE.backup files. The
// caller must leave out a state whose StoreID is not that of the module's current database.
//
// Generations that are listed as unfinished are included. The node may have crashed just after such a generation became restorable.
func Predecessors(states ...ModuleState) (ids []ID) {
	for _, state := range states {
		ids = slices.Concat(ids, []ID{state.Generation}, state.Follows, state.Unfinished)
	}
	ids = slices.DeleteFunc(ids, func(id ID) bool { return id == "" })
	slices.SortFunc(ids, compareByAge)
	ids = slices.Compact(ids)
	return ids[max(0, len(ids)-maxPredecessors):]
}
