package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"holon/modules/storage"
)

// plan is what is left to do when all copies are ready. It is all that a later process needs to finish.
type plan struct {
	storage.Swap
	Manifest Manifest        `json:"manifest"`
	Stores   []RestoredStore `json:"stores"`
	// Staged holds the inode number of each module's copy, which it keeps when it moves to its place.
	Staged map[string]uint64 `json:"staged,omitempty"`
	// Memo is for RestoreParams.Placed.
	Memo json.RawMessage `json:"memo,omitempty"`
}

// unwritten is what the plan's name ends in until all of it is on disk.
const unwritten = ".new"

// begin writes the plan down. From the rename on the modules do not open before it is done.
func (l *plan) begin(p *restorer, replaces bool) (err error) {
	if replaces {
		if l.Replaced, err = storage.MakeReplacedDir(p.DataDir); err != nil {
			return err
		}
		defer func() {
			if err != nil {
				_ = os.Remove(filepath.Join(p.DataDir, l.Replaced)) // it is empty, and in nobody's way
			}
		}()
	}
	file := storage.SwapFile(p.DataDir)
	if err := writeJSON(file+unwritten, l, p.heir); err != nil {
		return fmt.Errorf("write down what is to be exchanged: %w", err)
	}
	if err := p.before("begin"); err != nil {
		return err
	}
	if err := os.Rename(file+unwritten, file); err != nil {
		return fmt.Errorf("write down what is to be exchanged: %w", err)
	}
	return nil
}

// swap exchanges the files. It may be run again from whatever point it was left at. It does not look at a context:
// being half done is the worst that can happen to it.
func (l *plan) swap(p *restorer) (Restored, error) {
	err := storage.SyncDir(storage.RestoreDir(p.DataDir))
	for _, module := range l.Modules {
		if err == nil {
			err = l.exchange(p, module)
		}
	}
	r := Restored{Manifest: l.Manifest, Stores: l.Stores}
	if l.Replaced != "" {
		r.Replaced = filepath.Join(p.DataDir, l.Replaced)
	}
	if err == nil && p.Placed != nil {
		err = p.Placed(r, l.Memo)
	}
	if err == nil {
		err = p.before("done")
	}
	if err == nil {
		err = os.Remove(storage.SwapFile(p.DataDir))
	}
	if err != nil {
		return Restored{}, fmt.Errorf("%w: %w", &storage.UnfinishedRestoreError{Dir: p.DataDir, Swap: l.Swap}, err)
	}
	err = errors.Join(storage.SyncDir(storage.RestoreDir(p.DataDir)), p.clearStage(), storage.SyncDir(p.DataDir))
	if err != nil {
		p.Log.Warn("the restore is done, and was not tidied up or synced", "data_dir", p.DataDir, "err", err)
	}
	return r, nil
}

// exchange puts a module's copy in the place of what was there, and has the data dir remember the store that came.
// Until the plan is done no module opens, so nobody meets the one without the other.
func (l *plan) exchange(p *restorer, module string) error {
	if err := l.place(p, module); err != nil {
		return err
	}
	at := slices.IndexFunc(l.Stores, func(s RestoredStore) bool { return s.Module == module })
	if at < 0 {
		return fmt.Errorf("%s does not say which store of module %s was restored", storage.SwapFile(p.DataDir), module)
	}
	if err := p.before("remember " + module); err != nil {
		return err
	}
	return storage.RecordStore(p.DataDir, module, l.Stores[at].StoreID)
}

// place moves a module's files away and its copy to their place. The copy comes last and when everything else is known
// to be gone: a journal of the old file beside the new one would be played into it.
func (l *plan) place(p *restorer, module string) error {
	staged := filepath.Join(storage.RestoreDir(p.DataDir), storage.FileOf(module))
	place := filepath.Join(p.DataDir, storage.FileOf(module))
	if _, err := os.Lstat(staged); errors.Is(err, fs.ErrNotExist) {
		return l.checkPlaced(module, place)
	} else if err != nil {
		return err
	}
	names := filesOf(module)
	if l.Replaced != "" { // else there is nothing that the note could go with
		names = append(names, storage.RecordFileOf(module))
	}
	for _, name := range names {
		if err := l.moveAway(p, name); err != nil {
			return err
		}
	}
	if err := storage.SyncDir(p.DataDir); err != nil {
		return err
	}
	if err := p.before("place " + module); err != nil {
		return err
	}
	if err := os.Rename(staged, place); err != nil {
		return fmt.Errorf("put the copy of module %s in its place: %w", module, err)
	}
	return storage.SyncDir(p.DataDir)
}

// checkPlaced tells a copy that is in its place already from one that somebody took away while the old file was there.
func (l *plan) checkPlaced(module, place string) error {
	number, err := inode(place)
	if err != nil {
		return fmt.Errorf("neither the copy of module %s nor its file is there: %w", module, err)
	}
	if staged, noted := l.Staged[module]; noted && staged != number {
		return fmt.Errorf("the copy of module %s is gone, and %s is another file: put the copy back, or move %s away and "+
			"restore again", module, place, filepath.Dir(storage.SwapFile(filepath.Dir(place))))
	}
	return nil
}

// moveAway moves a file to those that are replaced. It never takes the place of another there.
func (l *plan) moveAway(p *restorer, name string) error {
	from := filepath.Join(p.DataDir, name)
	if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if l.Replaced == "" {
		return fmt.Errorf("%s is there now and was not before", from)
	}
	to := filepath.Join(p.DataDir, l.Replaced, name)
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(fmt.Errorf("%s is in the way", to), err)
	}
	if err := p.before("move " + name); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return fmt.Errorf("move away what is replaced: %w", err)
	}
	return storage.SyncDir(filepath.Dir(to))
}
