package storage

import (
	"context"
	"errors"
	"path/filepath"

	"holon/modules/storage/internal/disk"
	"holon/modules/storage/internal/sqlitefile"
)

// Free returns how many bytes the disk that holds the database has left for this process.
func (d *DB) Free() (int64, error) { return d.engine.diskFree() }

func (f *file) diskFree() (int64, error) { return Free(filepath.Dir(sqlitefile.Resolve(f.path))) }

const (
	// reserve is how many bytes of the disk are left to writes that make room, or a sixteenth of a small disk. Removing rows
	// takes some first: for the journal, and for what it still has to move into the file.
	reserve      = 4 << 20
	reserveShare = 16
	// nearReserve is how many bytes may be written between two looks at the disk.
	nearReserve = 64 << 20
)

var errReserved = errors.New("what is left is for writes that make room")

type freeing struct{}

// Freeing marks the writes of ctx as ones that make room: they remove more than they add. When a disk is full they are
// still taken, so that a store which has filled it by itself gets out of that by itself.
//
// On PostgreSQL these writes are READ COMMITTED and not SERIALIZABLE: what one has read may change before it commits.
func Freeing(ctx context.Context) context.Context { return context.WithValue(ctx, freeing{}, true) }

// admit refuses a write that would take what is reserved.
func (f *file) admit(ctx context.Context) error {
	if !f.cramped.Load() || ctx.Value(freeing{}) != nil || !f.lookAtRoom() {
		return nil
	}
	return f.db.full(errReserved)
}

// watchRoom is called by the writer after each transaction. The closer the reserve is the more often it looks.
func (w *writer) watchRoom(ctx context.Context) {
	if w.began.Before(w.nextRoom) {
		return
	}
	if w.file.nearReserve.Load() { // free pages that were used meanwhile must not count as room
		if _, err := w.file.countSpace(ctx); err != nil {
			w.db.log.Debug("free pages not counted", "err", err)
		}
	}
	w.file.lookAtRoom()
	near := w.file.nearReserve.Load()
	if !near {
		w.nextRoom = w.began.Add(journalLook)
	}
	w.moveSooner(ctx, near)
}

// lookAtRoom reports whether nothing is left but the reserve. What the file has free is room too, as long as the journal
// has some.
func (f *file) lookAtRoom() bool {
	free, size, err := disk.Space(f.disk)
	if err != nil {
		return false // the write itself will tell
	}
	kept := min(reserve, size/reserveShare)
	cramped := free+f.fileFree() < kept || free < kept/4
	f.nearReserve.Store(free < nearReserve)
	f.cramped.Store(cramped)
	return cramped
}

// hasRoom notes that something reached the disk.
func (f *file) hasRoom() {
	if f.cramped.Load() {
		return
	}
	if f.db.wasFull.Load() && f.db.wasFull.CompareAndSwap(true, false) {
		f.db.log.Info("the disk has room again: writes are taken")
	}
}
