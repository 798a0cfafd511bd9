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
	saved = saved.where(Record.decided) // a backup has no copy that was on its way
	if err := saved.check(); err != nil || len(saved) == 0 && !exists(filepath.Join(dir, File)) {
		return err
	}
	b := Open(dir, Node{}, release)
	return b.update(func(all Records) (Records, error) {
		for _, r := range saved {
			same := func(o Record) bool { return o.Module == r.Module && o.Node.Name == r.Node.Name && o.decided() }
			if there, ok := all.last(same); ok && !there.At.Before(r.At) {
				continue
			}
			switch here := b.HasFile(r.Module); {
			case r.Kind == NoFiles:
			case r.State == Taken && !here, r.State == Given && r.Kind == Copy && here:
				continue // the record contradicts the files
			case r.State == Given && !here && r.StoreID != "":
				if err := b.dir.note(r.Module, r.StoreID); err != nil { // for releases that know no moves
					return nil, err
				}
			}
			all = append(all.without(same), r)
		}
		for i, r := range all {
			all[i].Refused = r.Refused && !slices.Contains(restored, r.Module)
		}
		return all.without(func(r Record) bool {
			_, taken := all.last(func(o Record) bool { return o.Module == r.Module && o.State == Taken })
			return r.State == Given && slices.Contains(restored, r.Module) && !taken
		}), nil
	})
}
