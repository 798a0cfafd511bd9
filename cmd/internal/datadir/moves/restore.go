package moves

import (
	"path/filepath"
	"slices"
)

// Restore merges the module moves saved in a backup into a data dir. The restored node then runs the right modules with its old -m
// flag. Call Restore after the databases are in place, and pass their modules as the argument restored. It is idempotent.
//
// A saved record replaces an existing record for the same node and module only if the saved record is newer. A restored module no
// longer counts as moved away, unless it has moved to another node of the same data dir.
func Restore(dir, release string, saved Records, restored []string) error {
	saved = saved.filter(Record.hasFinalState) // a backup does not include copies that were being received
	if err := saved.validate(); err != nil || len(saved) == 0 && !exists(filepath.Join(dir, FileName)) {
		return err
	}
	journal := Open(dir, Node{}, release)
	return journal.update(func(all Records) (Records, error) {
		for _, r := range saved {
			sameNodeAndModule := func(o Record) bool { return o.Module == r.Module && o.Node.Name == r.Node.Name && o.hasFinalState() }
			if existing, ok := all.findLast(sameNodeAndModule); ok && !existing.RecordedAt.Before(r.RecordedAt) {
				continue
			}
			switch hasFile := journal.HasDatabaseFile(r.Module); {
			case r.Kind == KindNoFiles:
			case r.State == StateTakenOver && !hasFile, r.State == StateHandedOver && r.Kind == KindCopy && hasFile:
				continue // the record contradicts the files; for a missing file, the node would create an empty store
			case r.State == StateHandedOver && !hasFile && r.StoreID != "":
				// Save the ID of the missing database. Otherwise an older release, which ignores moves.json, would create an empty
				// database.
				if err := journal.dir.recordStoreID(r.Module, r.StoreID); err != nil {
					return nil, err
				}
			}
			all = append(all.without(sameNodeAndModule), r)
		}
		for i, r := range all {
			all[i].Refused = r.Refused && !slices.Contains(restored, r.Module)
		}
		return all.without(func(r Record) bool {
			_, taken := all.findLast(func(o Record) bool { return o.Module == r.Module && o.State == StateTakenOver })
			return r.State == StateHandedOver && slices.Contains(restored, r.Module) && !taken
		}), nil
	})
}
