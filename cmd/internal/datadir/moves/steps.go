package moves

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
)

// ErrHandOverUncertain means that the disk failed while the source node was giving a module up, so the outcome is unknown. The node must
// neither serve the module nor notify the target node. Its next start reads the outcome from the disk.
var ErrHandOverUncertain = errors.New("the disk failed during the hand-over, so it is unknown whether the hand-over was recorded")

// HandOver records on the source node that the module now belongs to the target node. This cannot be undone. If the database was copied
// (KindCopy), HandOver also moves the local file to MovedDir.
//
// The store must be closed, and the caller must not hold its lock. After any error other than ErrHandOverUncertain, the module still
// belongs to this node.
func (j *Journal) HandOver(move Record) error {
	move = j.newOwnRecord(move, stateHandingOver)
	if err := (Records{move}).validate(); err != nil {
		return err
	}
	return j.withLock(func(stored Records) error {
		all := j.dir.reconcileWithFiles(stored)
		if move.Kind != KindCopy {
			return markUncertainIfNotSynced(j.writeRecords(all.withMoveOutcome(move, StateHandedOver)))
		}
		lock, err := j.acquireLock(store.LockFile(j.dir.path, move.Module), 0)
		if err != nil {
			return err
		}
		defer func() { _ = lock.Release() }() // closing the file releases the lock even after an error
		if err := j.prepareHandOver(move); err != nil {
			return err
		}
		if err := j.writeRecords(append(all, move)); err != nil {
			return err
		}
		live, moved := j.dir.databasePath(move.Module), j.dir.leftBehindCopyPath(move.Module)
		if err := j.dir.rename(live, moved); err != nil {
			return markUncertainIfNotSynced(fmt.Errorf("cannot set the data of %s aside: %w", move.Module, err))
		}
		// The rename has given the module up: after a crash, the record written above and the file's new path prove it. So errors are
		// ignored from here on. The next start repeats any step that fails.
		if j.dir.moveStore(live, moved) == nil {
			_ = j.writeRecords(all.withMoveOutcome(move, StateHandedOver))
		}
		return nil
	})
}

// HandOverRestoredStore gives up a module whose database was restored from a backup but never used. It calls [Journal.HandOver], and
// then sets the modification time of the remaining copy to the backup's time. So FindSpareCopy reports the true age of the data.
func (j *Journal) HandOverRestoredStore(move Record, backupTakenAt time.Time) error {
	if err := j.HandOver(move); err != nil {
		return err
	}
	return os.Chtimes(j.dir.leftBehindCopyPath(move.Module), backupTakenAt, backupTakenAt)
}

// prepareHandOver makes room for the copy that a module leaves behind on the source node. It also saves the store ID in the data dir, so
// that even older releases notice that the database is missing.
func (j *Journal) prepareHandOver(move Record) error {
	d := j.dir
	if !exists(d.databasePath(move.Module)) {
		return fmt.Errorf("cannot hand over module %s: %s is missing", move.Module, d.databasePath(move.Module))
	}
	recordedID, err := moduledb.RecordedStoreID(d.path, move.Module)
	switch {
	case err != nil:
		return err
	case recordedID == "": // a full disk has kept the node from saving the ID earlier
		err = d.recordStoreID(move.Module, move.StoreID)
	case recordedID != move.StoreID:
		err = fmt.Errorf("cannot hand over module %s: the data dir has store %s, and not %s", move.Module, recordedID, move.StoreID)
	}
	if err == nil {
		err = d.makeLinkAbsolute(d.databasePath(move.Module))
	}
	if err != nil {
		return err
	}
	return d.makeRoomForLeftBehindCopy(move.Module, move.StoreID)
}

// markUncertainIfNotSynced wraps err in ErrHandOverUncertain if a file was renamed, but the rename could not be synced to disk.
func markUncertainIfNotSynced(err error) error {
	if errors.Is(err, errRenameNotSynced) {
		return fmt.Errorf("%w: %w", ErrHandOverUncertain, err)
	}
	return err
}

// MarkMoveConfirmed records on the source node that the target node now runs the module of the given move.
func (j *Journal) MarkMoveConfirmed(moveID string) error {
	return j.updateOwnRecords(func(r *Record) { r.Confirmed = r.Confirmed || r.ID == moveID && r.State == StateHandedOver })
}

// IncomingFile is the file into which a node writes the database of a module that is moving to it. Until the file is closed, no other
// node of the data dir can receive that module.
type IncomingFile struct {
	*os.File
	journal *Journal
	module  string
	lock    *disk.Lock
}

// CheckCanReceive returns an *exit.Error if the data dir already has data of the module. A complete copy from an unfinished move
// counts as such data.
func (j *Journal) CheckCanReceive(module string) error {
	all, err := Read(j.dir.path)
	if err != nil {
		return err
	}
	r, hasCopy := all.findCompleteCopy(module)
	if !hasCopy {
		return j.checkNoDatabaseFiles(module)
	}
	// The copy was received by a node that is not running now, or that has been renamed since.
	return &exit.Error{
		Code: exit.InUse, Text: fmt.Sprintf("the data dir of node %s has a complete copy of %s from an earlier move to node %s", j.self.Name, module, r.Node.Name),
		Next: fmt.Sprintf("start or restart node %s, which then ends that move; if nobody needs the copy, delete %s", r.Node.Name, j.dir.incomingCopyPath(module)),
	}
}

// checkNoDatabaseFiles returns an *exit.Error if any file of the module's store exists in the data dir.
func (j *Journal) checkNoDatabaseFiles(module string) error {
	for _, suffix := range storeSuffixes { // a leftover SQLite journal counts too, because SQLite would apply it to the new file
		if path := j.dir.databasePath(module) + suffix; exists(path) {
			return &exit.Error{Code: exit.InUse, Text: fmt.Sprintf("node %s has data of %s already, in %s", j.self.Name, module, path),
				Next: fmt.Sprintf("if nobody needs that data, move %s* out of the data dir", j.dir.databasePath(module))}
		}
	}
	return nil
}

// CreateIncomingFile creates the empty file that receives the database of an arriving module. It fails if CheckCanReceive fails. It
// returns a *disk.LockedError while another copy of the module is being received.
func (j *Journal) CreateIncomingFile(module string) (*IncomingFile, error) {
	if !store.IsModule(module) {
		return nil, fmt.Errorf("%q is not a module's name", module)
	}
	lock, err := j.lockIncomingCopy(module)
	if err != nil {
		return nil, err
	}
	in := &IncomingFile{journal: j, module: module, lock: lock}
	if err = j.CheckCanReceive(module); err == nil {
		// This empty update drops obsolete records from moves.json. Otherwise the record of an earlier copy could be mistaken for a
		// record of the new file.
		err = j.update(func(all Records) (Records, error) { return all, nil })
	}
	if err == nil {
		err = j.dir.removeStore(j.dir.incomingCopyPath(module))
	}
	if err == nil {
		in.File, err = j.dir.create(j.dir.incomingCopyPath(module))
	}
	if err == nil {
		err = disk.SyncDir(filepath.Dir(in.Name()))
	}
	if err != nil {
		return nil, errors.Join(err, lock.Release())
	}
	return in, nil
}

func (j *Journal) lockIncomingCopy(module string) (*disk.Lock, error) {
	dir := filepath.Dir(j.dir.incomingCopyPath(module))
	if err := j.dir.mkdir(dir); err != nil {
		return nil, err
	}
	return j.acquireLock(store.LockFile(dir, module), 0)
}

// Close closes the file, and deletes it unless the copy was recorded as complete. A second call does nothing.
func (in *IncomingFile) Close() error {
	if err := in.File.Close(); errors.Is(err, os.ErrClosed) {
		return nil
	} else if err != nil {
		return errors.Join(err, in.lock.Release())
	}
	return errors.Join(in.journal.removePartialCopy(in.module), in.lock.Release())
}

// removePartialCopy deletes the received copy of a module's database, unless the copy is recorded as complete or a forced move is
// using it. The caller holds the copy's lock.
func (j *Journal) removePartialCopy(module string) error {
	stored, err := j.dir.readRecords()
	_, isComplete := stored.findCompleteCopy(module)
	if err != nil || isComplete || slices.ContainsFunc(stored, func(r Record) bool { return r.Module == module && r.State == stateForcing }) {
		return err
	}
	return j.dir.removeStore(j.dir.incomingCopyPath(module))
}

// MarkCopyComplete records on the target node that it has all data of a module. This record alone does not make the node run the module
// at its next start. For KindCopy, sync the IncomingFile before this call, and close it afterwards.
func (j *Journal) MarkCopyComplete(move Record) error {
	move = j.newOwnRecord(move, StateCopyComplete)
	if err := (Records{move}).validate(); err != nil {
		return err
	}
	return j.update(func(all Records) (Records, error) {
		if move.Kind == KindCopy && !exists(j.dir.incomingCopyPath(move.Module)) {
			return nil, fmt.Errorf("cannot record the copy of %s as complete: %s is missing", move.Module, j.dir.incomingCopyPath(move.Module))
		}
		return append(all.without(func(r Record) bool {
			return r.Module == move.Module && r.State == StateCopyComplete && r.Node.Name == j.self.Name
		}), move), nil
	})
}

// TakeOver records on the target node that it runs the module from now on. The move must be in StateCopyComplete. If the database was
// copied, TakeOver also moves the file into place. It is idempotent, so it can be called again after an error.
func (j *Journal) TakeOver(moveID string) error {
	return j.update(func(all Records) (Records, error) {
		own := all.OfNode(j.self.Name)
		move, ok := own.FindByID(moveID)
		switch {
		case own.HasTakenOver(moveID):
			return all, nil
		case !ok || move.State != StateCopyComplete:
			return nil, fmt.Errorf("node %s has no complete copy from move %s", j.self.Name, moveID)
		case move.Kind == KindCopy:
			recordStoreID := func() error { return j.dir.recordStoreID(move.Module, move.StoreID) }
			if err := j.installDatabaseFile(move.Module, j.dir.incomingCopyPath(move.Module), recordStoreID); err != nil {
				return nil, err
			}
		}
		return all.withMoveOutcome(j.newOwnRecord(move, StateTakenOver), StateTakenOver), nil
	})
}

// installDatabaseFile renames a file so that it becomes the module's database. It saves the database's ID first. After a crash between
// the two steps, that ID keeps any release from creating an empty database.
func (j *Journal) installDatabaseFile(module, from string, recordStoreID func() error) error {
	lock, err := j.acquireLock(store.LockFile(j.dir.path, module), 0)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }() // closing the file releases the lock even after an error
	if err := j.checkNoDatabaseFiles(module); err != nil {
		return err
	}
	if err := recordStoreID(); err != nil {
		return err
	}
	if err := j.dir.rename(from, j.dir.databasePath(module)); err != nil {
		return fmt.Errorf("cannot put the data of %s in place: %w", module, err)
	}
	return nil
}

// CancelMoveAndDeleteCopy cancels a move on the target node, when the source node still serves the module. It deletes the received
// copy and the move's record. An earlier record of the module stays valid. It does nothing unless the move is in StateCopyComplete.
func (j *Journal) CancelMoveAndDeleteCopy(moveID string) error {
	return j.abandonMove(moveID, func(move Record) error { return j.dir.removeStore(j.dir.incomingCopyPath(move.Module)) })
}

// CancelMoveAndKeepCopy cancels a move on the target node, but keeps the received copy in the folder MovedDir. Use it instead of
// CancelMoveAndDeleteCopy if the module has another database by now. The received copy may then be the last copy of the old database.
func (j *Journal) CancelMoveAndKeepCopy(moveID string) error {
	return j.abandonMove(moveID, func(move Record) error {
		if err := j.dir.makeRoomForLeftBehindCopy(move.Module, move.StoreID); err != nil {
			return err
		}
		return j.dir.rename(j.dir.incomingCopyPath(move.Module), j.dir.leftBehindCopyPath(move.Module))
	})
}

// abandonMove forgets a move whose data was completely received but never used. If a database was copied, the function dispose is
// called first, to delete or move the file.
func (j *Journal) abandonMove(moveID string, dispose func(Record) error) error {
	return j.update(func(all Records) (Records, error) {
		move, ok := all.OfNode(j.self.Name).FindByID(moveID)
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

// RemoveOldCopy deletes the copy that a module left behind in MovedDir, after the same database has moved back. TakeOver leaves this
// step out, because deleting a large file takes time.
//
// A copy of another database is never deleted, because it may hold writes that exist nowhere else. Such a copy remains after a forced
// move, a restore or the flag --new-store.
func (j *Journal) RemoveOldCopy(module string) error {
	return j.withLock(func(stored Records) error { return j.dir.removeOldCopy(j.dir.reconcileWithFiles(stored), module) })
}
