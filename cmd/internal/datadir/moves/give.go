package moves

import (
	"errors"
	"fmt"
	"os"
	"time"

	"holon/modules/storage"
)

// ErrUndecided says that the disk failed at the point of no return. The source must neither serve the module nor tell the target: its next
// start finds out what the disk has kept.
var ErrUndecided = errors.New("the disk has not confirmed whether the module was given")

// Give records that this node has given a module away: the point of no return. For a Copy it also moves the module's file to MovedDir. The
// store is closed, and the caller does not hold its lock. After any other error than ErrUndecided nothing has changed.
func (b *Journal) Give(move Record) error {
	move = b.stamp(move, giving)
	if err := (Records{move}).check(); err != nil {
		return err
	}
	return b.locked(func(stored Records) error {
		all := b.dir.resolve(stored)
		if move.Kind != Copy {
			return undecided(b.write(all.decide(move, Given)))
		}
		lock, err := b.acquire(storage.LockFile(b.dir.path, move.Module), 0)
		if err != nil {
			return err
		}
		defer func() { _ = lock.Release() }() // closing its file frees it in any case
		if err := b.prepareGiving(move); err != nil {
			return err
		}
		if err := b.write(append(all, move)); err != nil {
			return err
		}
		live, moved := b.dir.live(move.Module), b.dir.moved(move.Module)
		if err := b.dir.rename(live, moved); err != nil {
			return undecided(fmt.Errorf("set the data of %s aside: %w", move.Module, err))
		}
		// It is given. Whoever reads the intent sees that, and the next start does what fails here.
		if b.dir.moveStore(live, moved) == nil {
			_ = b.write(all.decide(move, Given))
		}
		return nil
	})
}

// GiveRestored is Give for a store that was restored and never used. Its copy gets the time of the backup, which Spare reports.
func (b *Journal) GiveRestored(move Record, takenAt time.Time) error {
	if err := b.Give(move); err != nil {
		return err
	}
	return os.Chtimes(b.dir.moved(move.Module), takenAt, takenAt)
}

// prepareGiving makes room for the module's file, and makes sure that the data dir will miss it.
func (b *Journal) prepareGiving(move Record) error {
	d := b.dir
	if !exists(d.live(move.Module)) {
		return fmt.Errorf("give module %s away: %s is missing", move.Module, d.live(move.Module))
	}
	noted, err := storage.RecordedStoreID(d.path, move.Module)
	switch {
	case err != nil:
		return err
	case noted == "": // a full disk has kept the node from noting it
		err = d.note(move.Module, move.StoreID)
	case noted != move.StoreID:
		err = fmt.Errorf("give module %s away: the data dir has store %s, and not %s", move.Module, noted, move.StoreID)
	}
	if err == nil {
		err = d.anchor(d.live(move.Module))
	}
	if err != nil {
		return err
	}
	return d.clearMoved(move.Module, move.StoreID)
}

func undecided(err error) error {
	if errors.Is(err, errUnsynced) {
		return fmt.Errorf("%w: %w", ErrUndecided, err)
	}
	return err
}
