package moves

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/datadir"
	"holon/modules/storage"
	"holon/transport/formats"
)

const (
	// File has the records of a data dir.
	File = "moves.json"
	// format is the newest format of that file that is read, and the one written.
	format = 1
	// lockFile lets one process at a time change the records. No module has this name.
	lockFile = ".moves.lock"
	// lockWithin is how long a step waits for that of another process.
	lockWithin = 5 * time.Second
)

// onDisk is what File has.
type onDisk struct {
	formats.Mark
	Moves Records `json:"moves"`
}

// Journal is one node's access to the records of its data dir. Each method reads them from the disk, and each change is on the disk when it
// returns. It is safe for concurrent use, also by several processes.
type Journal struct {
	dir     dataDir
	self    Node
	release string
	mu      sync.Mutex
}

// Open returns the book of a node. It touches no file. Release is the program's version.
func Open(dir string, self Node, release string) *Journal {
	return &Journal{dir: dataDir{path: dir}, self: self, release: release}
}

// Read returns the records of all nodes of a data dir, without those that were overruled. It changes nothing.
func Read(dir string) (Records, error) {
	d := dataDir{path: dir}
	stored, err := d.read()
	if err != nil {
		return nil, err
	}
	return d.resolve(stored).without(func(r Record) bool { return r.State == forcing }), nil
}

// Records returns this node's records.
func (b *Journal) Records() (Records, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	all, err := Read(b.dir.path)
	return all.Of(b.self.Name), err
}

// SharesDir reports whether another node that is running has this data dir too.
func (b *Journal) SharesDir(node string) bool {
	return node != b.self.Name && filepath.IsLocal(node) && datadir.InUse(b.dir.folderOf(node))
}

// Confirm records that the target has taken what this node has given.
func (b *Journal) Confirm(id string) error {
	return b.update(func(all Records) (Records, error) {
		for i, r := range all {
			if r.ID == id && r.State == Given && r.Node.Name == b.self.Name {
				all[i].Confirmed = true
			}
		}
		return all, nil
	})
}

// stamp makes a record this node's.
func (b *Journal) stamp(r Record, state State) Record {
	r.State, r.Node, r.At = state, b.self, time.Now().UTC()
	return r
}

// update changes the records under the lock, and writes them if they differ then.
func (b *Journal) update(change func(Records) (Records, error)) error {
	return b.locked(func(stored Records) error {
		all, err := change(b.dir.resolve(stored))
		if err != nil || len(all)+len(stored) == 0 || reflect.DeepEqual(all, stored) {
			return err
		}
		return b.write(all)
	})
}

// locked runs a step with the records as they are on the disk.
func (b *Journal) locked(step func(stored Records) error) (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	lock, err := b.acquire(filepath.Join(b.dir.path, lockFile), lockWithin)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }() // closing its file frees it in any case
	stored, err := b.dir.read()
	if err != nil {
		return err
	}
	return step(stored)
}

// acquire takes a lock, and waits some time for its holder.
func (b *Journal) acquire(path string, within time.Duration) (*storage.Lock, error) {
	for over := time.Now().Add(within); ; <-time.After(2 * time.Millisecond) {
		lock, err := storage.Acquire(path, storage.ThisProcess(b.self.Name))
		if _, locked := errors.AsType[*storage.LockedError](err); !locked || time.Now().After(over) {
			return lock, err
		}
	}
}

func (b *Journal) write(all Records) error {
	text, err := json.MarshalIndent(onDisk{Mark: formats.Mark{Format: format, Release: b.release}, Moves: append(Records{}, all...)}, "", "  ")
	if err == nil {
		err = b.dir.replace(filepath.Join(b.dir.path, File), append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("record the move in %s: %w", filepath.Join(b.dir.path, File), err)
	}
	return nil
}

func (d dataDir) read() (Records, error) {
	path := filepath.Join(d.path, File)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var file onDisk
	if err == nil {
		err = formats.Decode("it", text, format, &file)
	}
	if err == nil {
		err = file.Moves.check()
	}
	if err != nil {
		return nil, fmt.Errorf("read %s, which says what modules have moved to or from this data dir: %w", path, err)
	}
	return file.Moves, nil
}

// check refuses records that no release has written. Their names become paths.
func (rs Records) check() error {
	for _, r := range rs {
		switch {
		case !storage.IsModule(r.Module):
			return fmt.Errorf("%q is not a module's name", r.Module)
		case r.ID == "" || !filepath.IsLocal(r.Node.Name):
			return fmt.Errorf("a move of %s has no ID or no node", r.Module)
		case !slices.Contains([]Kind{Copy, Lock, NoFiles}, r.Kind):
			return fmt.Errorf("a move of %s has the unknown kind %q", r.Module, r.Kind)
		case !slices.Contains([]State{Whole, Taken, Given, giving, forcing}, r.State):
			return fmt.Errorf("a move of %s has the unknown state %q", r.Module, r.State)
		case r.Kind == Copy && r.StoreID == "" && !r.Forced:
			return fmt.Errorf("a move of %s names no store", r.Module)
		}
	}
	return nil
}
