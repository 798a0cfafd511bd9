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

	"holon/cmd/internal/admin"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/formats"
)

const (
	// FileName is the file in the data dir that records which modules have moved between nodes.
	FileName = "moves.json"
	// formatVersion is the version of moves.json that this release writes. It is also the newest version that it reads.
	formatVersion = 1
	// lockFileName is the lock file that lets only one process at a time change moves.json. It cannot clash with a module's lock file,
	// because no module name begins with a dot.
	lockFileName = ".moves.lock"
	// lockTimeout is how long to wait while another process holds the lock on moves.json.
	lockTimeout = 5 * time.Second
)

// journalFile is the content of moves.json.
type journalFile struct {
	formats.Mark
	Moves Records `json:"moves"`
}

// Journal reads and writes one node's records of module moves in the data dir. Each method reads the records from disk, and each
// change is durable when the method returns. A Journal is safe for concurrent use, even if several processes share the data dir.
type Journal struct {
	dir     dataDir
	self    Node
	release string
	mu      sync.Mutex
}

// Open returns the Journal of the given node, without accessing any file. The argument release is the program's version, which the
// Journal writes into moves.json.
func Open(dir string, self Node, release string) *Journal {
	return &Journal{dir: dataDir{path: dir}, self: self, release: release}
}

// Read returns the module moves of all nodes of a data dir, corrected for steps that a crash has interrupted. It leaves out records that
// a restore, a backup or --new-store has made obsolete. It writes nothing.
func Read(dir string) (Records, error) {
	d := dataDir{path: dir}
	stored, err := d.readRecords()
	if err != nil {
		return nil, err
	}
	return d.reconcileWithFiles(stored).without(func(r Record) bool { return r.State == stateForcing }), nil
}

// Records returns the module moves that this node has recorded.
func (j *Journal) Records() (Records, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	all, err := Read(j.dir.path)
	return all.OfNode(j.self.Name), err
}

// SharesDataDirWith reports whether the named node is another node that is running in this data dir.
func (j *Journal) SharesDataDirWith(node string) bool {
	return node != j.self.Name && filepath.IsLocal(node) && admin.IsNodeDirLocked(j.dir.nodeDirPath(node))
}

// HasDatabaseFile reports whether a module's SQLite file is at the path where the module opens it.
func (j *Journal) HasDatabaseFile(module string) bool { return exists(j.dir.databasePath(module)) }

// StartParams holds the arguments of Journal.Start.
type StartParams struct {
	// ProgramModules lists all modules of the program.
	ProgramModules []string
	// NewStores lists the modules named by the flag --new-store. Their moves to other nodes are forgotten, so that they can run here
	// again.
	NewStores []string
	// IsFirstStart is true if no node with this name has started in the data dir before.
	IsFirstStart bool
	Log          *slog.Logger
}

// Start returns the modules that this node is to run. It first finishes any step of a module move that a crash has interrupted. It
// writes nothing in a data dir that has never been part of a move.
func (j *Journal) Start(ctx context.Context, p StartParams) (Placement, error) {
	d := j.dir
	if !exists(filepath.Join(d.path, FileName)) && !exists(filepath.Join(d.path, incomingDir)) {
		return Records(nil).Placement(j.self, p.ProgramModules), nil
	}
	var placement Placement
	err := j.update(func(all Records) (_ Records, err error) {
		if all, err = j.finishInterruptedSteps(ctx, all, p.Log); err != nil {
			return nil, err
		}
		if previousName := d.previousNodeName(all, j.self); p.IsFirstStart && previousName != "" {
			p.Log.Info("this node continues the moves of a node that had another host name", "former", previousName)
			all = all.withNodeRenamed(previousName, j.self.Name)
		}
		all = all.without(func(r Record) bool {
			return slices.Contains(p.NewStores, r.Module) && r.State == StateHandedOver && (r.Kind == KindCopy || r.Node.Name == j.self.Name)
		})
		for i := range all {
			if all[i].Node.Name == j.self.Name {
				all[i].Node = j.self
				all[i].Refused = all[i].Refused && !slices.Contains(p.NewStores, all[i].Module)
			}
		}
		placement = all.Placement(j.self, p.ProgramModules)
		placement.NotRunning = placement.NotRunning.without(func(r Record) bool {
			return j.SharesDataDirWith(r.Node.Name) || r.Kind != KindNoFiles && !exists(d.databasePath(r.Module))
		})
		return all, nil
	})
	if err != nil {
		return Placement{}, err
	}
	return placement, j.removePartialCopies()
}

// PreviewPlacement returns the modules that this node would run if it started now. It changes nothing.
func (j *Journal) PreviewPlacement(programModules []string) (Placement, error) {
	all, err := Read(j.dir.path)
	if previousName := j.dir.previousNodeName(all, j.self); previousName != "" && !exists(j.dir.nodeDirPath(j.self.Name)) {
		all = all.withNodeRenamed(previousName, j.self.Name)
	}
	return all.Placement(j.self, programModules), err
}

// MarkRefusedByCluster records that the cluster has rejected this node's data of the given modules, which had moved here. Their files
// stay. The node's next start omits these modules, unless the flag -m or --new-store names them.
func (j *Journal) MarkRefusedByCluster(modules []string) error {
	return j.updateOwnRecords(func(r *Record) {
		r.Refused = r.Refused || r.State == StateTakenOver && slices.Contains(modules, r.Module)
	})
}

// finishInterruptedSteps completes the file operations of module moves that a crash has interrupted. It returns the updated records.
func (j *Journal) finishInterruptedSteps(ctx context.Context, all Records, log *slog.Logger) (_ Records, err error) {
	d := j.dir
	for _, r := range all.InState(stateForcing) {
		// Ignore cancellation, or a signal would make a good copy count as unusable.
		if all, err = j.finishForcedTakeOver(context.WithoutCancel(ctx), all, r); errors.Is(err, errCopyUnusable) {
			log.Warn("an interrupted holon move --force could not be finished, and was cancelled", "module", r.Module, "err", err)
		} else if err != nil {
			return nil, err
		}
	}
	for _, r := range all.filter(func(r Record) bool { return r.Kind == KindCopy }) {
		switch hasFile := j.HasDatabaseFile(r.Module); {
		case r.State == StateHandedOver && !hasFile && exists(d.leftBehindCopyPath(r.Module)):
			err = d.moveStore(d.databasePath(r.Module), d.leftBehindCopyPath(r.Module)) // SQLite journals may have stayed behind
		case r.State == StateTakenOver:
			err = d.removeOldCopy(all, r.Module)
		case r.State == StateCopyComplete && hasFile: // a restore or --new-store has put another store here
			var replacedDir string
			if replacedDir, err = moduledb.MakeReplacedDir(d.path); err == nil {
				to := filepath.Join(d.path, replacedDir, store.FileOf(r.Module))
				err = d.rename(d.incomingCopyPath(r.Module), to)
				log.Warn("the data dir has other data of a module that was moving here, so its copy was set aside", "module", r.Module, "copy", to)
			}
			all = all.withoutRecord(r)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// removePartialCopies deletes the incomplete database copies that a node was still receiving when it stopped.
func (j *Journal) removePartialCopies() error {
	entries, _ := os.ReadDir(filepath.Join(j.dir.path, incomingDir)) // a missing folder means that there are no copies
	for _, e := range entries {
		module, ok := strings.CutSuffix(e.Name(), store.FileOf(""))
		if !ok || !store.IsModule(module) {
			continue
		}
		lock, err := j.lockIncomingCopy(module)
		if _, arriving := errors.AsType[*disk.LockedError](err); arriving {
			continue // another node of this data dir is receiving that copy
		}
		if err == nil {
			err = errors.Join(j.removePartialCopy(module), lock.Release())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// newOwnRecord returns r with the given state, this node as its owner, and the current time.
func (j *Journal) newOwnRecord(r Record, state State) Record {
	r.State, r.Node, r.RecordedAt = state, j.self, time.Now().UTC()
	return r
}

// updateOwnRecords applies the given function to each record of this node, and writes the result.
func (j *Journal) updateOwnRecords(change func(*Record)) error {
	return j.update(func(all Records) (Records, error) {
		for i := range all {
			if all[i].Node.Name == j.self.Name {
				change(&all[i])
			}
		}
		return all, nil
	})
}

// update changes moves.json under its lock. The function change receives the records, already corrected to match the database files.
// Its result is written if it differs from the file.
func (j *Journal) update(change func(Records) (Records, error)) error {
	return j.withLock(func(stored Records) error {
		all, err := change(j.dir.reconcileWithFiles(stored))
		if err != nil || len(all)+len(stored) == 0 || reflect.DeepEqual(all, stored) {
			return err
		}
		return j.writeRecords(all)
	})
}

// withLock locks moves.json against all other goroutines and processes, and calls the function step. That function receives the
// records as stored, without corrections for interrupted moves.
func (j *Journal) withLock(step func(stored Records) error) (err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	lock, err := j.acquireLock(filepath.Join(j.dir.path, lockFileName), lockTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }() // closing the file releases the lock even after an error
	stored, err := j.dir.readRecords()
	if err != nil {
		return err
	}
	return step(stored)
}

// acquireLock takes a file lock. If the lock is held, it retries until the timeout.
func (j *Journal) acquireLock(path string, timeout time.Duration) (*disk.Lock, error) {
	for deadline := time.Now().Add(timeout); ; <-time.After(2 * time.Millisecond) {
		lock, err := disk.Acquire(path, disk.ThisProcess(j.self.Name))
		if _, locked := errors.AsType[*disk.LockedError](err); !locked || time.Now().After(deadline) {
			return lock, err
		}
	}
}

func (j *Journal) writeRecords(all Records) error {
	text, err := json.MarshalIndent(journalFile{Mark: formats.Mark{Format: formatVersion, Release: j.release}, Moves: append(Records{}, all...)}, "", "  ")
	if err == nil {
		err = j.dir.replaceFile(filepath.Join(j.dir.path, FileName), append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot record the move in %s: %w", filepath.Join(j.dir.path, FileName), err)
	}
	return nil
}
