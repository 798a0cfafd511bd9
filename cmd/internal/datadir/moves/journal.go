package moves

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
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

// HasFile reports whether the data dir has a module's file in its place.
func (b *Journal) HasFile(module string) bool { return exists(b.dir.live(module)) }

// StartParams are what Start needs.
type StartParams struct {
	// Known are the modules of the program.
	Known []string
	// NewStores are the modules of --new-store, which overrules what was given away.
	NewStores []string
	// First says that no node of this name has started in the data dir before.
	First bool
	Log   *slog.Logger
}

// Start finishes the steps that a crash has interrupted, and returns the modules that this node runs. It writes nothing in a data dir that
// has never seen a move.
func (b *Journal) Start(ctx context.Context, p StartParams) (Placement, error) {
	d := b.dir
	if !exists(filepath.Join(d.path, File)) && !exists(filepath.Join(d.path, IncomingDir)) {
		return Records(nil).Place(b.self, p.Known), nil
	}
	var placement Placement
	err := b.update(func(all Records) (_ Records, err error) {
		if all, err = b.finish(ctx, all, p.Log); err != nil {
			return nil, err
		}
		if former := d.formerName(all, b.self); p.First && former != "" {
			p.Log.Info("this node continues the moves of a node that had another host name", "former", former)
			all = all.rename(former, b.self.Name)
		}
		all = all.without(func(r Record) bool {
			return slices.Contains(p.NewStores, r.Module) && r.State == Given && (r.Kind == Copy || r.Node.Name == b.self.Name)
		})
		for i := range all {
			if all[i].Node.Name == b.self.Name {
				all[i].Node = b.self
				all[i].Refused = all[i].Refused && !slices.Contains(p.NewStores, all[i].Module)
			}
		}
		placement = all.Place(b.self, p.Known)
		placement.Stranded = placement.Stranded.without(func(r Record) bool { return b.SharesDir(r.Node.Name) })
		return all, nil
	})
	if err != nil {
		return Placement{}, err
	}
	return placement, b.removePartials()
}

// Preview returns the modules that this node would run if it started now. It changes nothing.
func (b *Journal) Preview(known []string) (Placement, error) {
	all, err := Read(b.dir.path)
	if former := b.dir.formerName(all, b.self); former != "" && !exists(b.dir.folderOf(b.self.Name)) {
		all = all.rename(former, b.self.Name)
	}
	return all.Place(b.self, known), err
}

// Refuse records that the cluster uses other data of modules that had moved to this node. Its next start leaves them out, unless its
// flags or --new-store name them. Their files stay.
func (b *Journal) Refuse(modules []string) error {
	return b.updateOwn(func(r *Record) { r.Refused = r.Refused || r.State == Taken && slices.Contains(modules, r.Module) })
}

// finish does the file operations that are left of each record.
func (b *Journal) finish(ctx context.Context, all Records, log *slog.Logger) (_ Records, err error) {
	d := b.dir
	for _, r := range all.where(func(r Record) bool { return r.State == forcing }) {
		// A signal must not make the copy look unfit.
		if all, err = b.finishForce(context.WithoutCancel(ctx), all, r); errors.Is(err, errUnfit) {
			log.Warn("an interrupted holon move --force was given up", "module", r.Module, "err", err)
		} else if err != nil {
			return nil, err
		}
	}
	for _, r := range all.where(func(r Record) bool { return r.Kind == Copy }) {
		switch here := b.HasFile(r.Module); {
		case r.State == Given && !here && exists(d.moved(r.Module)):
			err = d.moveStore(d.live(r.Module), d.moved(r.Module)) // its journals
		case r.State == Taken:
			err = d.tidy(all, r.Module)
		case r.State == Whole && here: // by a restore, or with --new-store
			var aside string
			if aside, err = storage.MakeReplacedDir(d.path); err == nil {
				to := filepath.Join(d.path, aside, storage.FileOf(r.Module))
				err = d.rename(d.incoming(r.Module), to)
				log.Warn("the data dir has other data of a module that was moving here, so its copy was set aside", "module", r.Module, "copy", to)
			}
			all = all.drop(r)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// removePartials removes the copies that were arriving when their node ended.
func (b *Journal) removePartials() error {
	entries, _ := os.ReadDir(filepath.Join(b.dir.path, IncomingDir)) // without the folder there are none
	for _, e := range entries {
		module, ok := strings.CutSuffix(e.Name(), storage.FileOf(""))
		if !ok || !storage.IsModule(module) {
			continue
		}
		lock, err := b.lockIncoming(module)
		if _, arriving := errors.AsType[*storage.LockedError](err); arriving {
			continue // on another node of the data dir
		}
		if err == nil {
			err = errors.Join(b.removePartial(module), lock.Release())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stamp makes a record this node's.
func (b *Journal) stamp(r Record, state State) Record {
	r.State, r.Node, r.At = state, b.self, time.Now().UTC()
	return r
}

// updateOwn calls change for each record of this node, and writes the result.
func (b *Journal) updateOwn(change func(*Record)) error {
	return b.update(func(all Records) (Records, error) {
		for i := range all {
			if all[i].Node.Name == b.self.Name {
				change(&all[i])
			}
		}
		return all, nil
	})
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
