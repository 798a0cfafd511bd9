package storage

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/disk"
	"holon/modules/storage/internal/sqlitefile"
)

// Free returns how many bytes the disk that holds the database has left for this process.
func (d *DB) Free() (int64, error) { return d.engine.diskFree() }

func (f *file) diskFree() (int64, error) { return Free(filepath.Dir(sqlitefile.Resolve(f.file.path))) }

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
func (s *freeSpaceWatcher) admit(ctx context.Context) error {
	if !s.cramped.Load() || ctx.Value(freeing{}) != nil || !s.lookAtRoom() {
		return nil
	}
	return s.diskFull.full(errReserved)
}

// watchRoom is called by the writer after each transaction. The closer the reserve is the more often it looks.
func (s *freeSpaceWatcher) watchRoom(ctx context.Context, now time.Time) (near, checked bool) {
	if now.Before(s.nextRoom) {
		return false, false
	}
	if s.nearReserve.Load() { // free pages that were used meanwhile must not count as room
		if _, err := s.countSpace(ctx); err != nil {
			s.log.Debug("free pages not counted", "err", err)
		}
	}
	s.lookAtRoom()
	if near = s.nearReserve.Load(); !near {
		s.nextRoom = now.Add(journalLook)
	}
	return near, true
}

// freeSpaceWatcher measures the free space on the disk and in an SQLite file, and rejects writes that would use the disk's reserve.
type freeSpaceWatcher struct {
	log      *slog.Logger
	diskFull *diskFullState
	// conn is the writer's connection, and disk the folder that holds the file. Both are set by start.
	conn *pinned
	disk string
	// nextRoom is when to look at the disk again.
	nextRoom time.Time
	// cramped says that nothing was left there but the reserve, nearReserve that it was not far.
	cramped, nearReserve atomic.Bool
	// reusable is how many bytes were free in the file when the writer last looked.
	reusable atomic.Int64
}

// start takes the first measurements, before the first write.
func (s *freeSpaceWatcher) start(ctx context.Context, conn *pinned, path string) error {
	s.conn, s.disk = conn, filepath.Dir(sqlitefile.Resolve(path))
	if _, err := s.countSpace(ctx); err != nil {
		return err
	}
	s.lookAtRoom()
	return nil
}

// lookAtRoom reports whether nothing is left but the reserve. What the file has free is room too, as long as the journal
// has some.
func (s *freeSpaceWatcher) lookAtRoom() bool {
	free, size, err := disk.Space(s.disk)
	if err != nil {
		return false // the write itself will tell
	}
	kept := min(reserve, size/reserveShare)
	cramped := free+s.reusable.Load() < kept || free < kept/4
	s.nearReserve.Store(free < nearReserve)
	s.cramped.Store(cramped)
	return cramped
}

// hasRoom notes that something reached the disk.
func (s *freeSpaceWatcher) hasRoom() {
	if !s.cramped.Load() {
		s.diskFull.recovered()
	}
}
