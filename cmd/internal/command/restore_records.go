package command

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"holon/cmd/internal/archive"
	"holon/cmd/internal/moves"
	"holon/modules/storage/backup"
)

// restoreMemo is what a continuous backup brings back beside the databases. It is part of the plan of a restore, so the
// command that finishes an interrupted one needs no access to the backup.
type restoreMemo struct {
	Follows []archive.ID  `json:"follows"`
	Moves   moves.Records `json:"moves,omitempty"`
}

func memoOf(c *archive.Choice) (json.RawMessage, error) {
	memo, node := restoreMemo{Follows: c.Follows()}, moves.Node{Name: c.Node()}
	if saved := c.Moves(); len(saved) > 0 {
		if err := json.Unmarshal(saved, &memo.Moves); err != nil {
			return nil, &backup.BadError{Dir: c.Generation.Address(), Err: fmt.Errorf("read its move records: %w", err)}
		}
	}
	// The node may have died before it had saved the record of a move. Without one, its old flags would make an empty store.
	for _, module := range slices.Sorted(maps.Keys(c.Left)) {
		if last, ok := memo.Moves.Last(module); !ok || last.State != moves.Given {
			memo.Moves = append(slices.DeleteFunc(memo.Moves, func(r moves.Record) bool { return r.Module == module }), moves.Record{
				ID: "restore-" + c.Generation.ID.Name() + "-" + module, Module: module, From: node.Name, To: c.Left[module].To, At: c.Left[module].At,
				StoreID: c.Generation.Stores[module], Kind: moves.Copy, State: moves.Given, Confirmed: true, Node: node,
			})
		}
	}
	return json.Marshal(memo)
}

// updateRecords returns the last step of a restore of either kind. The node's next generation then follows those of the restored
// and of the replaced data, and its old flags run the right modules.
func updateRecords(dataDir, release string) func(backup.Restored, json.RawMessage) error {
	return func(done backup.Restored, raw json.RawMessage) error {
		var memo restoreMemo
		if len(raw) > 0 {
			if err := json.Unmarshal(raw, &memo); err != nil {
				return fmt.Errorf("read the plan of the restore: %w", err)
			}
		}
		var restored []string
		for _, s := range done.Stores {
			restored = append(restored, s.Module)
			before, _ := archive.ReadNote(dataDir, s.Module) // a damaged note is replaced
			note := archive.Note{StoreID: s.StoreID, Follows: archive.Follows(before, archive.Note{Follows: memo.Follows}), Unfinished: before.Unfinished}
			if len(note.Follows) == 0 {
				continue
			}
			if err := archive.WriteNote(dataDir, s.Module, note); err != nil {
				return err
			}
		}
		return moves.Restore(dataDir, release, memo.Moves, restored)
	}
}
