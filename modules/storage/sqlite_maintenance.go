package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/disk"
	"holon/modules/storage/internal/sqlitefile"
	"holon/transport/wake"
)

const (
	// journalPages is after how many pages, of 4 KiB each, its content is moved. The database's own 1000 would write pages that change all
	// the time to the file three times as often.
	journalPages = 3000
	// journalPagesNear is that where the disk is nearly full: what is moved takes room in the file, and no more than the reserve is left.
	journalPagesNear = 1000
	// journalLook is how often the writer looks how large it is, while it writes.
	journalLook = 100 * time.Millisecond
	// resetRest is for how many times as long as they have waited writes do their work after a reset has failed.
	resetRest = 20
)

// resetBackoff is how long writes wait for the reads that use the journal.
var resetBackoff = wake.Backoff{Min: 50 * time.Millisecond, Max: 400 * time.Millisecond}

// checkpointer keeps the journal of an SQLite file small. It runs on the writer's goroutine, between transactions.
type checkpointer struct {
	file *sqliteFile
	conn *pinned
	path string
	// next is when to look again.
	next time.Time
	// failures counts the resets in a row that did not succeed.
	failures int
	// near says that it is moved after journalPagesNear.
	near bool
}

// checkpoint moves the journal's content into the file, so that the file by itself is whole. What it cannot move
// stays safe in the journal, so a failure is no error of Close.
func (c *checkpointer) checkpoint(ctx context.Context) {
	if c.file.corrupt.Load() != nil {
		return
	}
	if _, err := c.conn.ExecContext(context.WithoutCancel(ctx), "PRAGMA wal_checkpoint(TRUNCATE)"); err != nil {
		c.file.log.Warn("journal not moved into the database file", "err", err)
	}
}

// moveSooner has the journal moved as often as the room on the disk asks for. The caller is between two transactions.
func (c *checkpointer) moveSooner(ctx context.Context, near bool) {
	if near == c.near {
		return
	}
	pages := journalPages
	if near {
		pages = journalPagesNear
	}
	if _, err := c.conn.ExecContext(ctx, fmt.Sprintf("PRAGMA wal_autocheckpoint = %d", pages)); err != nil {
		c.file.log.Debug("it stays as it was when the journal is moved", "err", err)
		return
	}
	c.near = near
}

// boundJournal has the journal start over when it has become too large. Reads go on: those that begin once all of it is
// in the file do not use it any more, so only the writer waits, for those that began before. The caller is between two
// transactions, and now may be a little while ago.
func (c *checkpointer) boundJournal(ctx context.Context, now time.Time) {
	if now.Before(c.next) {
		return
	}
	c.next = now.Add(journalLook)
	if sqlitefile.Size(c.path) <= sqlitefile.MaxJournalSize || c.file.snapshots.Load() > 0 || c.file.corrupt.Load() != nil {
		return
	}
	wait := resetBackoff.Delay(c.failures)
	busy, err := c.reset(ctx, wait)
	if err != nil {
		c.file.log.Debug("journal not started over", "err", err)
	}
	if !busy && err == nil {
		c.failures = 0
		return
	}
	c.failures++
	c.next = time.Now().Add(resetRest * wait)
}

// reset reports whether a read still uses the journal.
func (c *checkpointer) reset(ctx context.Context, wait time.Duration) (busy bool, err error) {
	if err := c.setPatience(ctx, wait); err != nil {
		return false, err
	}
	var inJournal, moved int
	err = c.conn.QueryRowContext(ctx, "PRAGMA wal_checkpoint(RESTART)").Scan(&busy, &inJournal, &moved)
	return busy, cmp.Or(err, c.setPatience(ctx, sqlitefile.BusyTimeout))
}

// setPatience sets how long the writer's connection waits for locks of others.
func (c *checkpointer) setPatience(ctx context.Context, d time.Duration) error {
	var set int
	return c.conn.QueryRowContext(ctx, fmt.Sprintf("PRAGMA busy_timeout = %d", d.Milliseconds())).Scan(&set)
}

const (
	// reserve is how many bytes of the disk are left to writes that make room, or a sixteenth of a small disk. Removing rows
	// takes some first: for the journal, and for what it still has to move into the file.
	reserve      = 4 << 20
	reserveShare = 16
	// nearReserve is how many bytes may be written between two looks at the disk.
	nearReserve = 64 << 20
)

var errReserved = errors.New("what is left is for writes that make room")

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

// countSpace notes what is free in the file, and returns how much of that is more than it should keep.
func (s *freeSpaceWatcher) countSpace(ctx context.Context) (spare int64, err error) {
	var free, pages, size int64
	err = s.conn.QueryRowContext(ctx,
		"SELECT freelist_count, page_count, page_size FROM pragma_freelist_count, pragma_page_count, pragma_page_size").
		Scan(&free, &pages, &size)
	if err != nil {
		return 0, fmt.Errorf("count the free pages: %w", err)
	}
	s.reusable.Store(free * size)
	return free*size - max(spareLeast, pages*size/spareShare), nil
}

const (
	// spaceLook is how often the writer looks how much of its file is free, and spaceRest how long it rests between two
	// pieces when it gives some of it back: others write meanwhile.
	spaceLook = time.Second
	spaceRest = 20 * time.Millisecond
	// pieceTime bounds a piece: every other write of the module waits for it.
	pieceTime = 5 * time.Millisecond
	// spareLeast is what a file keeps free in bytes, and one spareShare-th of it when that is more. Most files take in again
	// what they have given up, and a page that comes back from the disk costs more than one that was kept.
	spareLeast = 16 << 20
	spareShare = 8
)

// incremental is what a file says of itself that can give space back.
const incremental = 2

// space is what the writer knows of the free pages in its file.
type vacuumer struct {
	tx      *transaction
	journal *checkpointer
	space   *freeSpaceWatcher
	// shrinks is whether the file can give space back.
	shrinks bool

	look *time.Timer
	// given says that pages were given back and that the file does not show it yet.
	given bool
	// idle says that there was nothing to give back, and no write has come since. Counting again would find the same.
	idle bool
}

// giveBack gives the disk a piece of what is free in the file beyond what it should keep. It does nothing to the file of
// an early release, which only Compact makes smaller. The caller is between two transactions.
func (v *vacuumer) giveBack(ctx context.Context) {
	rest := spaceLook
	defer func() { v.look.Reset(rest) }()
	if v.tx.file.corrupt.Load() != nil {
		return
	}
	v.journal.boundJournal(ctx, time.Now())
	if v.idle {
		return
	}
	spare, err := v.space.countSpace(ctx)
	v.idle = err == nil && spare <= 0
	var gave bool
	// What is moved goes through the journal, which only grows while a backup holds it.
	if err == nil && spare > 0 && v.shrinks && sqlitefile.Size(v.journal.path) <= sqlitefile.MaxJournalSize {
		gave, err = v.vacuum(ctx)
	}
	switch {
	case err != nil:
		v.tx.file.log.Debug("space not given back", "err", err)
	case gave:
		rest, v.given = spaceRest, true
	case v.given:
		// The file itself gets shorter when the journal is moved into it.
		v.given = false
		if _, err := v.tx.conn.ExecContext(ctx, "PRAGMA wal_checkpoint(PASSIVE)"); err != nil {
			v.tx.file.log.Debug("journal not moved into the database file", "err", err)
		}
	}
}

// vacuum moves pages from the end of the file to free ones for as long as a piece may take, and reports whether there
// were any.
func (v *vacuumer) vacuum(ctx context.Context) (gave bool, err error) {
	if err := v.tx.beginChecked(ctx); err != nil {
		return false, err
	}
	began := time.Now()
	rows, err := v.tx.conn.QueryContext(ctx, "PRAGMA incremental_vacuum")
	if err == nil {
		for rows.Next() { // each is a page
			gave = true
			if time.Since(began) > pieceTime {
				break
			}
		}
		err = cmp.Or(rows.Err(), rows.Close())
	}
	if err != nil || !gave {
		v.tx.rollback(ctx)
		return false, err
	}
	return true, v.tx.commit(ctx)
}
