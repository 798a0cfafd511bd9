package moves

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
)

// ErrHandOverUncertain says that the disk failed at the point of no return. The source must neither serve the module nor tell the target: its next
// start finds out what the disk has kept.
var ErrHandOverUncertain = errors.New("the disk failed during the hand-over, so it is unknown whether the hand-over was recorded")

// HandOver records that this node has given a module away: the point of no return. For a Copy it also moves the module's file to MovedDir. The
// store is closed, and the caller does not hold its lock. After any other error than ErrHandOverUncertain nothing has changed.
func (j *Journal) HandOver(move Record) error {
	move = j.ownRecord(move, stateHandingOver)
	if err := (Records{move}).validate(); err != nil {
		return err
	}
	return j.withLock(func(stored Records) error {
		all := j.dir.reconcileWithFiles(stored)
		if move.Kind != KindCopy {
			return uncertainIfNotSynced(j.writeRecords(all.withDecision(move, StateHandedOver)))
		}
		lock, err := j.acquireLock(storage.LockFile(j.dir.path, move.Module), 0)
		if err != nil {
			return err
		}
		defer func() { _ = lock.Release() }() // closing its file frees it in any case
		if err := j.prepareHandOver(move); err != nil {
			return err
		}
		if err := j.writeRecords(append(all, move)); err != nil {
			return err
		}
		live, moved := j.dir.livePath(move.Module), j.dir.movedPath(move.Module)
		if err := j.dir.rename(live, moved); err != nil {
			return uncertainIfNotSynced(fmt.Errorf("cannot set the data of %s aside: %w", move.Module, err))
		}
		// It is given. Whoever reads the intent sees that, and the next start does what fails here.
		if j.dir.moveStore(live, moved) == nil {
			_ = j.writeRecords(all.withDecision(move, StateHandedOver))
		}
		return nil
	})
}

// HandOverRestored is Give for a store that was restored and never used. Its copy gets the time of the backup, which Spare reports.
func (j *Journal) HandOverRestored(move Record, takenAt time.Time) error {
	if err := j.HandOver(move); err != nil {
		return err
	}
	return os.Chtimes(j.dir.movedPath(move.Module), takenAt, takenAt)
}

// prepareHandOver makes room for the module's file, and makes sure that the data dir will miss it.
func (j *Journal) prepareHandOver(move Record) error {
	d := j.dir
	if !exists(d.livePath(move.Module)) {
		return fmt.Errorf("cannot hand over module %s: %s is missing", move.Module, d.livePath(move.Module))
	}
	recordedID, err := storage.RecordedStoreID(d.path, move.Module)
	switch {
	case err != nil:
		return err
	case recordedID == "": // a full disk has kept the node from noting it
		err = d.recordStoreID(move.Module, move.StoreID)
	case recordedID != move.StoreID:
		err = fmt.Errorf("cannot hand over module %s: the data dir has store %s, and not %s", move.Module, recordedID, move.StoreID)
	}
	if err == nil {
		err = d.makeLinkAbsolute(d.livePath(move.Module))
	}
	if err != nil {
		return err
	}
	return d.clearMovedPath(move.Module, move.StoreID)
}

func uncertainIfNotSynced(err error) error {
	if errors.Is(err, errRenameNotSynced) {
		return fmt.Errorf("%w: %w", ErrHandOverUncertain, err)
	}
	return err
}

// MarkConfirmed records that the target has taken what this node has given.
func (j *Journal) MarkConfirmed(id string) error {
	return j.updateOwnRecords(func(r *Record) { r.Confirmed = r.Confirmed || r.ID == id && r.State == StateHandedOver })
}

// IncomingFile is the file into which a module's pages are copied. Until it is closed, no other node of the data dir receives that module.
type IncomingFile struct {
	*os.File
	journal *Journal
	module  string
	lock    *storage.Lock
}

// CheckCanReceive returns an *exit.Error if the data dir has data of a module, or a whole copy of it that still waits for its source.
func (j *Journal) CheckCanReceive(module string) error {
	all, err := Read(j.dir.path)
	if err != nil {
		return err
	}
	r, hasCopy := all.completeCopy(module)
	if !hasCopy {
		return j.checkNoData(module)
	}
	// It is that of a node which is not running, or has another name by now.
	return &exit.Error{
		Code: exit.InUse, Text: fmt.Sprintf("the data dir of node %s has a complete copy of %s from an earlier move to node %s", j.self.Name, module, r.Node.Name),
		Next: fmt.Sprintf("start or restart node %s, which then ends that move; if nobody needs the copy, delete %s", r.Node.Name, j.dir.incomingPath(module)),
	}
}

func (j *Journal) checkNoData(module string) error {
	for _, suffix := range storeSuffixes { // a journal alone counts: it would be played into another file
		if path := j.dir.livePath(module) + suffix; exists(path) {
			return &exit.Error{Code: exit.InUse, Text: fmt.Sprintf("node %s has data of %s already, in %s", j.self.Name, module, path),
				Next: fmt.Sprintf("if nobody needs that data, move %s* out of the data dir", j.dir.livePath(module))}
		}
	}
	return nil
}

// CreateIncomingFile makes an empty file for a module in incomingDir. Errors: those of CheckCanReceive, and *storage.LockedError while another copy of the
// module arrives.
func (j *Journal) CreateIncomingFile(module string) (*IncomingFile, error) {
	if !storage.IsModule(module) {
		return nil, fmt.Errorf("%q is not a module's name", module)
	}
	lock, err := j.lockIncoming(module)
	if err != nil {
		return nil, err
	}
	in := &IncomingFile{journal: j, module: module, lock: lock}
	if err = j.CheckCanReceive(module); err == nil {
		err = j.update(func(all Records) (Records, error) { return all, nil }) // no record of an earlier copy may stay
	}
	if err == nil {
		err = j.dir.removeStore(j.dir.incomingPath(module))
	}
	if err == nil {
		in.File, err = j.dir.create(j.dir.incomingPath(module))
	}
	if err == nil {
		err = storage.SyncDir(filepath.Dir(in.Name()))
	}
	if err != nil {
		return nil, errors.Join(err, lock.Release())
	}
	return in, nil
}

func (j *Journal) lockIncoming(module string) (*storage.Lock, error) {
	dir := filepath.Dir(j.dir.incomingPath(module))
	if err := j.dir.mkdir(dir); err != nil {
		return nil, err
	}
	return j.acquireLock(storage.LockFile(dir, module), 0)
}

// Close closes the file, and removes it unless it was recorded as Whole. Closing twice does nothing.
func (in *IncomingFile) Close() error {
	if err := in.File.Close(); errors.Is(err, os.ErrClosed) {
		return nil
	} else if err != nil {
		return errors.Join(err, in.lock.Release())
	}
	return errors.Join(in.journal.removePartialCopy(in.module), in.lock.Release())
}

// removePartialCopy removes a copy that no record stands for. The caller holds its lock.
func (j *Journal) removePartialCopy(module string) error {
	stored, err := j.dir.readRecords()
	_, isComplete := stored.completeCopy(module)
	if err != nil || isComplete || slices.ContainsFunc(stored, func(r Record) bool { return r.Module == module && r.State == stateForcing }) {
		return err
	}
	return j.dir.removeStore(j.dir.incomingPath(module))
}

// MarkCopyComplete records that this node has all it needs to run a module. The Incoming of a Copy is synced by then, and is closed afterwards. The
// record places no module at a start.
func (j *Journal) MarkCopyComplete(move Record) error {
	move = j.ownRecord(move, StateCopyComplete)
	if err := (Records{move}).validate(); err != nil {
		return err
	}
	return j.update(func(all Records) (Records, error) {
		if move.Kind == KindCopy && !exists(j.dir.incomingPath(move.Module)) {
			return nil, fmt.Errorf("cannot record the copy of %s as complete: %s is missing", move.Module, j.dir.incomingPath(move.Module))
		}
		return append(all.without(func(r Record) bool {
			return r.Module == move.Module && r.State == StateCopyComplete && r.Node.Name == j.self.Name
		}), move), nil
	})
}

// TakeOver records that this node runs the module of a move that was Whole, and puts the file of a Copy in its place. After an error it may be
// called again. It does nothing for a move that was taken before.
func (j *Journal) TakeOver(id string) error {
	return j.update(func(all Records) (Records, error) {
		own := all.OfNode(j.self.Name)
		move, ok := own.FindByID(id)
		switch {
		case own.TookOver(id):
			return all, nil
		case !ok || move.State != StateCopyComplete:
			return nil, fmt.Errorf("node %s has no complete copy from move %s", j.self.Name, id)
		case move.Kind == KindCopy:
			recordStoreID := func() error { return j.dir.recordStoreID(move.Module, move.StoreID) }
			if err := j.installFile(move.Module, j.dir.incomingPath(move.Module), recordStoreID); err != nil {
				return nil, err
			}
		}
		return all.withDecision(j.ownRecord(move, StateTakenOver), StateTakenOver), nil
	})
}

// installFile makes a file the module's. The note comes first, so that no release makes an empty store meanwhile.
func (j *Journal) installFile(module, from string, recordStoreID func() error) error {
	lock, err := j.acquireLock(storage.LockFile(j.dir.path, module), 0)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }() // closing its file frees it in any case
	if err := j.checkNoData(module); err != nil {
		return err
	}
	if err := recordStoreID(); err != nil {
		return err
	}
	if err := j.dir.rename(from, j.dir.livePath(module)); err != nil {
		return fmt.Errorf("cannot put the data of %s in place: %w", module, err)
	}
	return nil
}

// DiscardCopy forgets a move that was Whole and removes its copy, because the source serves that store itself. An earlier record of the module
// counts as before. It does nothing for any other move.
func (j *Journal) DiscardCopy(id string) error {
	return j.abandonMove(id, func(move Record) error { return j.dir.removeStore(j.dir.incomingPath(move.Module)) })
}

// SetCopyAside is Drop for a copy that may be the last of its store, because another store has replaced that one. The copy goes to MovedDir.
func (j *Journal) SetCopyAside(id string) error {
	return j.abandonMove(id, func(move Record) error {
		if err := j.dir.clearMovedPath(move.Module, move.StoreID); err != nil {
			return err
		}
		return j.dir.rename(j.dir.incomingPath(move.Module), j.dir.movedPath(move.Module))
	})
}

func (j *Journal) abandonMove(id string, dispose func(Record) error) error {
	return j.update(func(all Records) (Records, error) {
		move, ok := all.OfNode(j.self.Name).FindByID(id)
		if !ok || move.State != StateCopyComplete {
			return all, nil
		}
		if move.Kind == KindCopy {
			if err := dispose(move); err != nil {
				return nil, err
			}
		}
		return all.withoutRecord(move), nil
	})
}

// A copy in MovedDir is removed only for a later copy of the same store. One of another store may be the last that has some writes,
// because a force, a restore or --new-store has replaced that store.

// RemoveOldCopy removes the copy in MovedDir of a store that has come back. Removing a large file takes time, so Take leaves it.
func (j *Journal) RemoveOldCopy(module string) error {
	return j.withLock(func(stored Records) error { return j.dir.removeOldCopy(j.dir.reconcileWithFiles(stored), module) })
}
