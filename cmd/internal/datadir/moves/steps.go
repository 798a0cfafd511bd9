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

// Confirm records that the target has taken what this node has given.
func (b *Journal) Confirm(id string) error {
	return b.updateOwn(func(r *Record) { r.Confirmed = r.Confirmed || r.ID == id && r.State == Given })
}

// Incoming is the file into which a module's pages are copied. Until it is closed, no other node of the data dir receives that module.
type Incoming struct {
	*os.File
	book   *Journal
	module string
	lock   *storage.Lock
}

// CanReceive returns an *exit.Error if the data dir has data of a module, or a whole copy of it that still waits for its source.
func (b *Journal) CanReceive(module string) error {
	all, err := Read(b.dir.path)
	if err != nil {
		return err
	}
	r, waits := all.whole(module)
	if !waits {
		return b.checkVacant(module)
	}
	// It is that of a node which is not running, or has another name by now.
	return &exit.Error{
		Code: exit.InUse, Text: fmt.Sprintf("the data dir of node %s has a whole copy of %s from an earlier move to node %s", b.self.Name, module, r.Node.Name),
		Next: fmt.Sprintf("start or restart node %s, which then ends that move; if nobody needs the copy, delete %s", r.Node.Name, b.dir.incoming(module)),
	}
}

func (b *Journal) checkVacant(module string) error {
	for _, suffix := range storeSuffixes { // a journal alone counts: it would be played into another file
		if path := b.dir.live(module) + suffix; exists(path) {
			return &exit.Error{Code: exit.InUse, Text: fmt.Sprintf("node %s has data of %s already, in %s", b.self.Name, module, path),
				Next: fmt.Sprintf("if nobody needs that data, move %s* out of the data dir", b.dir.live(module))}
		}
	}
	return nil
}

// Receive makes an empty file for a module in IncomingDir. Errors: those of CanReceive, and *storage.LockedError while another copy of the
// module arrives.
func (b *Journal) Receive(module string) (*Incoming, error) {
	if !storage.IsModule(module) {
		return nil, fmt.Errorf("%q is not a module's name", module)
	}
	lock, err := b.lockIncoming(module)
	if err != nil {
		return nil, err
	}
	in := &Incoming{book: b, module: module, lock: lock}
	if err = b.CanReceive(module); err == nil {
		err = b.update(func(all Records) (Records, error) { return all, nil }) // no record of an earlier copy may stay
	}
	if err == nil {
		err = b.dir.removeStore(b.dir.incoming(module))
	}
	if err == nil {
		in.File, err = b.dir.create(b.dir.incoming(module))
	}
	if err == nil {
		err = storage.SyncDir(filepath.Dir(in.Name()))
	}
	if err != nil {
		return nil, errors.Join(err, lock.Release())
	}
	return in, nil
}

func (b *Journal) lockIncoming(module string) (*storage.Lock, error) {
	dir := filepath.Dir(b.dir.incoming(module))
	if err := b.dir.mkdir(dir); err != nil {
		return nil, err
	}
	return b.acquire(storage.LockFile(dir, module), 0)
}

// Close closes the file, and removes it unless it was recorded as Whole. Closing twice does nothing.
func (in *Incoming) Close() error {
	if err := in.File.Close(); errors.Is(err, os.ErrClosed) {
		return nil
	} else if err != nil {
		return errors.Join(err, in.lock.Release())
	}
	return errors.Join(in.book.removePartial(in.module), in.lock.Release())
}

// removePartial removes a copy that no record stands for. The caller holds its lock.
func (b *Journal) removePartial(module string) error {
	stored, err := b.dir.read()
	_, whole := stored.whole(module)
	if err != nil || whole || slices.ContainsFunc(stored, func(r Record) bool { return r.Module == module && r.State == forcing }) {
		return err
	}
	return b.dir.removeStore(b.dir.incoming(module))
}

// Whole records that this node has all it needs to run a module. The Incoming of a Copy is synced by then, and is closed afterwards. The
// record places no module at a start.
func (b *Journal) Whole(move Record) error {
	move = b.stamp(move, Whole)
	if err := (Records{move}).check(); err != nil {
		return err
	}
	return b.update(func(all Records) (Records, error) {
		if move.Kind == Copy && !exists(b.dir.incoming(move.Module)) {
			return nil, fmt.Errorf("record the copy of %s as whole: %s is missing", move.Module, b.dir.incoming(move.Module))
		}
		return append(all.without(func(r Record) bool { return r.Module == move.Module && r.State == Whole && r.Node.Name == b.self.Name }), move), nil
	})
}

// Take records that this node runs the module of a move that was Whole, and puts the file of a Copy in its place. After an error it may be
// called again. It does nothing for a move that was taken before.
func (b *Journal) Take(id string) error {
	return b.update(func(all Records) (Records, error) {
		own := all.Of(b.self.Name)
		move, ok := own.Find(id)
		switch {
		case own.Took(id):
			return all, nil
		case !ok || move.State != Whole:
			return nil, fmt.Errorf("node %s has no whole copy from move %s", b.self.Name, id)
		case move.Kind == Copy:
			note := func() error { return b.dir.note(move.Module, move.StoreID) }
			if err := b.putInPlace(move.Module, b.dir.incoming(move.Module), note); err != nil {
				return nil, err
			}
		}
		return all.decide(b.stamp(move, Taken), Taken), nil
	})
}

// putInPlace makes a file the module's. The note comes first, so that no release makes an empty store meanwhile.
func (b *Journal) putInPlace(module, from string, note func() error) error {
	lock, err := b.acquire(storage.LockFile(b.dir.path, module), 0)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }() // closing its file frees it in any case
	if err := b.checkVacant(module); err != nil {
		return err
	}
	if err := note(); err != nil {
		return err
	}
	if err := b.dir.rename(from, b.dir.live(module)); err != nil {
		return fmt.Errorf("put the data of %s in its place: %w", module, err)
	}
	return nil
}

// Drop forgets a move that was Whole and removes its copy, because the source serves that store itself. An earlier record of the module
// counts as before. It does nothing for any other move.
func (b *Journal) Drop(id string) error {
	return b.abandon(id, func(move Record) error { return b.dir.removeStore(b.dir.incoming(move.Module)) })
}

// Keep is Drop for a copy that may be the last of its store, because another store has replaced that one. The copy goes to MovedDir.
func (b *Journal) Keep(id string) error {
	return b.abandon(id, func(move Record) error {
		if err := b.dir.clearMoved(move.Module, move.StoreID); err != nil {
			return err
		}
		return b.dir.rename(b.dir.incoming(move.Module), b.dir.moved(move.Module))
	})
}

func (b *Journal) abandon(id string, dispose func(Record) error) error {
	return b.update(func(all Records) (Records, error) {
		move, ok := all.Of(b.self.Name).Find(id)
		if !ok || move.State != Whole {
			return all, nil
		}
		if move.Kind == Copy {
			if err := dispose(move); err != nil {
				return nil, err
			}
		}
		return all.drop(move), nil
	})
}

// A copy in MovedDir is removed only for a later copy of the same store. One of another store may be the last that has some writes,
// because a force, a restore or --new-store has replaced that store.

// Tidy removes the copy in MovedDir of a store that has come back. Removing a large file takes time, so Take leaves it.
func (b *Journal) Tidy(module string) error {
	return b.locked(func(stored Records) error { return b.dir.tidy(b.dir.resolve(stored), module) })
}
