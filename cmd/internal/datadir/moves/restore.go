package moves

import (
	"path/filepath"
	"slices"
)

// Restore tells a data dir what a node knew of moves when its backup was taken, so that the node runs the right modules with its old flags.
// Call it after the stores are in place; restored are their modules. A record that the data dir has of the same node and module stays if
// it is newer. A restored module no longer counts as given, unless another node of the data dir has taken it.
// Calling it twice does no harm.
func Restore(dir, release string, saved Records, restored []string) error {
	saved = saved.filter(Record.isDecided) // a backup has no copy that was on its way
	if err := saved.validate(); err != nil || len(saved) == 0 && !exists(filepath.Join(dir, FileName)) {
		return err
	}
	journal := Open(dir, Node{}, release)
	return journal.update(func(all Records) (Records, error) {
		for _, r := range saved {
			sameNodeAndModule := func(o Record) bool { return o.Module == r.Module && o.Node.Name == r.Node.Name && o.isDecided() }
			if existing, ok := all.findLast(sameNodeAndModule); ok && !existing.RecordedAt.Before(r.RecordedAt) {
				continue
			}
			switch hasFile := journal.HasDatabaseFile(r.Module); {
			case r.Kind == KindNoFiles:
			case r.State == StateTakenOver && !hasFile, r.State == StateHandedOver && r.Kind == KindCopy && hasFile:
				continue // the record contradicts the files
			case r.State == StateHandedOver && !hasFile && r.StoreID != "":
				if err := journal.dir.recordStoreID(r.Module, r.StoreID); err != nil { // for releases that know no moves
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
