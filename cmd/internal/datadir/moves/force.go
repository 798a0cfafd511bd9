package moves

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/work/eventlog"
)

// SpareCopy is a complete but unused copy of a module's database, which a move has left on this node.
type SpareCopy struct {
	Path  string
	Bytes int64
	// ModTime is when the copy was last written.
	ModTime time.Time
	// Move describes the move that left the copy here. Its state is StateCopyComplete if the module was arriving, and StateHandedOver
	// if the module has left. It is zero if that move is no longer recorded.
	Move Record
}

// FindSpareCopy returns the spare copy of a module's database that a forced move would start from. It prefers a completely received copy
// to the copy left by a move away. If there is neither, it returns an *exit.Error.
func (j *Journal) FindSpareCopy(module string) (SpareCopy, error) {
	all, err := Read(j.dir.path)
	if err != nil {
		return SpareCopy{}, err
	}
	return j.findSpareCopy(all, module)
}

func (j *Journal) findSpareCopy(all Records, module string) (SpareCopy, error) {
	s := SpareCopy{Path: j.dir.incomingCopyPath(module)}
	var isComplete bool
	if s.Move, isComplete = all.findCompleteCopy(module); !isComplete {
		s.Path = j.dir.leftBehindCopyPath(module)
		s.Move, _ = all.FindMoveOut(module)
	}
	info, err := os.Stat(s.Path)
	if errors.Is(err, os.ErrNotExist) {
		return SpareCopy{}, &exit.Error{Code: exit.Config, Text: fmt.Sprintf("node %s has no complete copy of %s", j.self.Name, module),
			Next: "choose the node that had the module last, or restore a backup: holon restore"}
	}
	if err != nil {
		return SpareCopy{}, err
	}
	s.Bytes, s.ModTime = info.Size(), info.ModTime().UTC()
	return s, nil
}

// ForceTakeOver records that this node runs a module from now on, without the consent of the module's previous node.
//
// For KindCopy, the unused copy that FindSpareCopy returns becomes the module's database, with a new ID. As after a restore, the
// cluster then prefers that database to the previous database. For the other kinds, only the records change.
func (j *Journal) ForceTakeOver(ctx context.Context, move Record) error {
	move.Forced, move.To = true, j.self.Name
	move = j.newOwnRecord(move, stateForcing)
	if err := (Records{move}).validate(); err != nil {
		return err
	}
	return j.withLock(func(stored Records) error {
		all := j.dir.reconcileWithFiles(stored).without(func(r Record) bool { return r.State == stateForcing && r.Module == move.Module })
		if move.Kind != KindCopy {
			return j.writeRecords(all.withMoveOutcome(move, StateTakenOver))
		}
		if _, err := j.findSpareCopy(all, move.Module); err != nil {
			return err
		}
		if err := j.checkNoDatabaseFiles(move.Module); err != nil {
			return err
		}
		all = append(all, move)
		if err := j.writeRecords(all); err != nil {
			return err
		}
		_, err := j.finishForcedTakeOver(ctx, all, move)
		return err
	})
}

// errCopyUnusable means that a forced move could not turn a spare copy into the module's database. The copy and the records are
// unchanged.
var errCopyUnusable = errors.New("cannot be used as a new store")

// finishForcedTakeOver installs the spare copy of a module's database, after the start of a forced move was recorded. It writes the
// resulting records and returns them.
func (j *Journal) finishForcedTakeOver(ctx context.Context, all Records, move Record) (Records, error) {
	storeID, from, err := j.assignNewStoreID(ctx, all, move.Module)
	if err != nil {
		all = all.withoutRecord(move)
		return all, errors.Join(fmt.Errorf("the copy of %s %w: %w", move.Module, errCopyUnusable, err), j.writeRecords(all))
	}
	recordStoreID := func() error {
		return j.dir.runTestHookOnSuccess(moduledb.RecordStore(j.dir.path, move.Module, storeID))
	}
	if err := j.installDatabaseFile(move.Module, from, recordStoreID); err != nil {
		return nil, fmt.Errorf("%w; the node's next start tries again to start %s from the copy", err, move.Module)
	}
	move.StoreID = storeID
	all = all.withMoveOutcome(move, StateTakenOver)
	return all, j.writeRecords(all)
}

// assignNewStoreID gives the spare copy of a module's database a new ID, because the original may still exist somewhere, with newer data.
// Opening the copy also merges any SQLite journal into the file.
func (j *Journal) assignNewStoreID(ctx context.Context, all Records, module string) (storeID, path string, err error) {
	s, err := j.findSpareCopy(all, module)
	if err != nil {
		return "", "", err
	}
	err = sqlite.Edit(ctx, s.Path, module, func(ctx context.Context, tx sqlconn.DBTX) (err error) {
		if storeID, err = sqlite.AssignNewID(ctx, s.Path, module, tx); err == nil {
			_, err = eventlog.PrepareRestoredLog(ctx, tx, time.Now())
		}
		return err
	})
	return storeID, s.Path, j.dir.runTestHookOnSuccess(err)
}
