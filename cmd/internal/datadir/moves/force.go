package moves

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
	"holon/modules/storage/eventlog"
)

// Spare is a whole copy of a module's data that no node serves.
type Spare struct {
	Path  string
	Bytes int64
	// At is when it was last written.
	At time.Time
	// Move is the move that has left it here: Whole on a target, Given on a source. It is zero where no record is left.
	Move Record
}

// Spare returns the copy from which Force would start a module: the whole one in IncomingDir, else the one in MovedDir. Without one it
// returns an *exit.Error.
func (b *Journal) Spare(module string) (Spare, error) {
	all, err := Read(b.dir.path)
	if err != nil {
		return Spare{}, err
	}
	return b.spare(all, module)
}

func (b *Journal) spare(all Records, module string) (Spare, error) {
	s := Spare{Path: b.dir.incoming(module)}
	var whole bool
	if s.Move, whole = all.whole(module); !whole {
		s.Path = b.dir.moved(module)
		s.Move, _ = all.Away(module)
	}
	info, err := os.Stat(s.Path)
	if errors.Is(err, os.ErrNotExist) {
		return Spare{}, &exit.Error{Code: exit.Config, Text: fmt.Sprintf("node %s has no whole copy of %s", b.self.Name, module),
			Next: "choose the node that had the module last, or restore a backup: holon restore"}
	}
	if err != nil {
		return Spare{}, err
	}
	s.Bytes, s.At = info.Size(), info.ModTime().UTC()
	return s, nil
}

// Force records that this node runs a module without the word of a source. For a Copy it puts the Spare in place as a new store, which
// replaces the one that the cluster remembers, as a restore does. The other kinds change no file.
func (b *Journal) Force(ctx context.Context, move Record) error {
	move.Forced, move.To = true, b.self.Name
	move = b.stamp(move, forcing)
	if err := (Records{move}).check(); err != nil {
		return err
	}
	return b.locked(func(stored Records) error {
		all := b.dir.resolve(stored).without(func(r Record) bool { return r.State == forcing && r.Module == move.Module })
		if move.Kind != Copy {
			return b.write(all.decide(move, Taken))
		}
		if _, err := b.spare(all, move.Module); err != nil {
			return err
		}
		if err := b.checkVacant(move.Module); err != nil {
			return err
		}
		all = append(all, move)
		if err := b.write(all); err != nil {
			return err
		}
		_, err := b.finishForce(ctx, all, move)
		return err
	})
}

// errUnfit says that a copy could not be made a new store. It is as it was, and so are the records.
var errUnfit = errors.New("cannot be made a new store")

// finishForce does what is left of a Force, and writes the records.
func (b *Journal) finishForce(ctx context.Context, all Records, move Record) (Records, error) {
	storeID, from, err := b.renew(ctx, all, move.Module)
	if err != nil {
		all = all.drop(move)
		return all, errors.Join(fmt.Errorf("the copy of %s %w: %w", move.Module, errUnfit, err), b.write(all))
	}
	note := func() error { return b.dir.done(storage.RecordStore(b.dir.path, move.Module, storeID)) }
	if err := b.putInPlace(move.Module, from, note); err != nil {
		return nil, fmt.Errorf("%w; the node's next start tries again to start %s from the copy", err, move.Module)
	}
	move.StoreID = storeID
	all = all.decide(move, Taken)
	return all, b.write(all)
}

// renew gives the Spare an id of its own: its store may still be somewhere, with more in it. That also moves a journal into the file.
func (b *Journal) renew(ctx context.Context, all Records, module string) (storeID, path string, err error) {
	s, err := b.spare(all, module)
	if err != nil {
		return "", "", err
	}
	err = storage.Edit(ctx, s.Path, module, func(ctx context.Context, tx storage.DBTX) (err error) {
		if storeID, err = storage.AssignNewID(ctx, s.Path, module, tx); err == nil {
			_, err = eventlog.PrepareRestoredLog(ctx, tx, time.Now())
		}
		return err
	})
	return storeID, s.Path, b.dir.done(err)
}
