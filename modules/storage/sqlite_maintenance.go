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
	// checkpointPages is after how many pages, of 4 KiB each, its content is moved. The database's own 1000 would write pages that change all
	// the time to the file three times as often.
	checkpointPages = 3000
	// checkpointPagesNearFull is that where the disk is nearly full: what is moved takes room in the file, and no more than the reserve is left.
	checkpointPagesNearFull = 1000
	// sizeCheckInterval is how often the writer looks how large it is, while it writes.
	sizeCheckInterval = 100 * time.Millisecond
	// restartPauseFactor is for how many times as long as they have waited writes do their work after a reset has failed.
	restartPauseFactor = 20
)

// restartBackoff is how long writes wait for the reads that use the journal.
var restartBackoff = wake.Backoff{Min: 50 * time.Millisecond, Max: 400 * time.Millisecond}

// checkpointer keeps the journal of an SQLite file small. It runs on the writer's goroutine, between transactions.
type checkpointer struct {
	file        *sqliteFile
	conn        *pinnedConn
	journalPath string
	// nextCheck is when to look again.
	nextCheck time.Time
	// failures counts the resets in a row that did not succeed.
	failures int
	// nearFull says that it is moved after checkpointPagesNearFull.
	nearFull bool
}

// truncateJournal moves the journal's content into the file, so that the file by itself is whole. What it cannot move
// stays safe in the journal, so a failure is no error of Close.
func (c *checkpointer) truncateJournal(ctx context.Context) {
	if c.file.corruption.Load() != nil {
		return
	}
	if _, err := c.conn.ExecContext(context.WithoutCancel(ctx), "PRAGMA wal_checkpoint(TRUNCATE)"); err != nil {
		c.file.log.Warn("cannot checkpoint the journal", "err", err)
	}
}

// setNearFull has the journal moved as often as the room on the disk asks for. The caller is between two transactions.
func (c *checkpointer) setNearFull(ctx context.Context, nearFull bool) {
	if nearFull == c.nearFull {
		return
	}
	pages := checkpointPages
	if nearFull {
		pages = checkpointPagesNearFull
	}
	if _, err := c.conn.ExecContext(ctx, fmt.Sprintf("PRAGMA wal_autocheckpoint = %d", pages)); err != nil {
		c.file.log.Debug("cannot change the checkpoint interval", "err", err)
		return
	}
	c.nearFull = nearFull
}

// limitJournal has the journal start over when it has become too large. Reads go on: those that begin once all of it is
// in the file do not use it any more, so only the writer waits, for those that began before. The caller is between two
// transactions, and now may be a little while ago.
func (c *checkpointer) limitJournal(ctx context.Context, now time.Time) {
	if now.Before(c.nextCheck) {
		return
	}
	c.nextCheck = now.Add(sizeCheckInterval)
	if sqlitefile.Size(c.journalPath) <= sqlitefile.MaxJournalSize || c.file.openSnapshots.Load() > 0 || c.file.corruption.Load() != nil {
		return
	}
	wait := restartBackoff.Delay(c.failures)
	busy, err := c.restartJournal(ctx, wait)
	if err != nil {
		c.file.log.Debug("cannot restart the journal", "err", err)
	}
	if !busy && err == nil {
		c.failures = 0
		return
	}
	c.failures++
	c.nextCheck = time.Now().Add(restartPauseFactor * wait)
}

// restartJournal reports whether a read still uses the journal.
func (c *checkpointer) restartJournal(ctx context.Context, wait time.Duration) (busy bool, err error) {
	if err := c.setBusyTimeout(ctx, wait); err != nil {
		return false, err
	}
	var inJournal, moved int
	err = c.conn.QueryRowContext(ctx, "PRAGMA wal_checkpoint(RESTART)").Scan(&busy, &inJournal, &moved)
	return busy, cmp.Or(err, c.setBusyTimeout(ctx, sqlitefile.BusyTimeout))
}

// setBusyTimeout sets how long the writer's connection waits for locks of others.
func (c *checkpointer) setBusyTimeout(ctx context.Context, d time.Duration) error {
	var set int
	return c.conn.QueryRowContext(ctx, fmt.Sprintf("PRAGMA busy_timeout = %d", d.Milliseconds())).Scan(&set)
}

const (
	// maxReserve is how many bytes of the disk are left to writes that make room, or a sixteenth of a small disk. Removing rows
	// takes some first: for the journal, and for what it still has to move into the file.
	maxReserve     = 4 << 20
	reserveDivisor = 16
	// nearFullThreshold is how many bytes may be written between two looks at the disk.
	nearFullThreshold = 64 << 20
)

var errReserved = errors.New("the remaining space is reserved for writes that free space")

// freeSpaceWatcher measures the free space on the disk and in an SQLite file, and rejects writes that would use the disk's reserve.
type freeSpaceWatcher struct {
	log      *slog.Logger
	diskFull *diskFullState
	// conn is the writer's connection, and disk the folder that holds the file. Both are set by start.
	conn *pinnedConn
	dir  string
	// nextCheck is when to look at the disk again.
	nextCheck time.Time
	// onlyReserveLeft says that nothing was left there but the reserve, nearFullThreshold that it was not far.
	onlyReserveLeft, nearFull atomic.Bool
	// reusableBytes is how many bytes were free in the file when the writer last looked.
	reusableBytes atomic.Int64
}

// start takes the first measurements, before the first write.
func (s *freeSpaceWatcher) start(ctx context.Context, conn *pinnedConn, path string) error {
	s.conn, s.dir = conn, filepath.Dir(sqlitefile.Resolve(path))
	if _, err := s.countFreePages(ctx); err != nil {
		return err
	}
	s.checkDisk()
	return nil
}

// admit refuses a write that would take what is reserved.
func (s *freeSpaceWatcher) admit(ctx context.Context) error {
	if !s.onlyReserveLeft.Load() || ctx.Value(freeingKey{}) != nil || !s.checkDisk() {
		return nil
	}
	return s.diskFull.fullError(errReserved)
}

// checkIfDue is called by the writer after each transaction. The closer the reserve is the more often it looks.
func (s *freeSpaceWatcher) checkIfDue(ctx context.Context, now time.Time) (nearFull, checked bool) {
	if now.Before(s.nextCheck) {
		return false, false
	}
	if s.nearFull.Load() { // free pages that were used meanwhile must not count as room
		if _, err := s.countFreePages(ctx); err != nil {
			s.log.Debug("cannot count the free pages", "err", err)
		}
	}
	s.checkDisk()
	if nearFull = s.nearFull.Load(); !nearFull {
		s.nextCheck = now.Add(sizeCheckInterval)
	}
	return nearFull, true
}

// checkDisk reports whether nothing is left but the reserve. What the file has free is room too, as long as the journal
// has some.
func (s *freeSpaceWatcher) checkDisk() bool {
	free, size, err := disk.Space(s.dir)
	if err != nil {
		return false // the write itself will tell
	}
	reserve := min(maxReserve, size/reserveDivisor)
	onlyReserveLeft := free+s.reusableBytes.Load() < reserve || free < reserve/4
	s.nearFull.Store(free < nearFullThreshold)
	s.onlyReserveLeft.Store(onlyReserveLeft)
	return onlyReserveLeft
}

// recordCommit notes that something reached the disk.
func (s *freeSpaceWatcher) recordCommit() {
	if !s.onlyReserveLeft.Load() {
		s.diskFull.recovered()
	}
}

// countFreePages notes what is free in the file, and returns how much of that is more than it should keep.
func (s *freeSpaceWatcher) countFreePages(ctx context.Context) (excess int64, err error) {
	var free, pages, size int64
	err = s.conn.QueryRowContext(ctx,
		"SELECT freelist_count, page_count, page_size FROM pragma_freelist_count, pragma_page_count, pragma_page_size").
		Scan(&free, &pages, &size)
	if err != nil {
		return 0, fmt.Errorf("count the free pages: %w", err)
	}
	s.reusableBytes.Store(free * size)
	return free*size - max(minKeptFree, pages*size/keptFreeDivisor), nil
}

const (
	// vacuumInterval is how often the writer looks how much of its file is free, and vacuumStepPause how long it rests between two
	// pieces when it gives some of it back: others write meanwhile.
	vacuumInterval  = time.Second
	vacuumStepPause = 20 * time.Millisecond
	// maxVacuumStep bounds a piece: every other write of the module waits for it.
	maxVacuumStep = 5 * time.Millisecond
	// minKeptFree is what a file keeps free in bytes, and one keptFreeDivisor-th of it when that is more. Most files take in again
	// what they have given up, and a page that comes back from the disk costs more than one that was kept.
	minKeptFree     = 16 << 20
	keptFreeDivisor = 8
)

// autoVacuumIncremental is what a file says of itself that can give space back.
const autoVacuumIncremental = 2

// space is what the writer knows of the free pages in its file.
type vacuumer struct {
	tx           *sqliteTransaction
	checkpointer *checkpointer
	space        *freeSpaceWatcher
	// canShrink is whether the file can give space back.
	canShrink bool

	timer *time.Timer
	// needsCheckpoint says that pages were given back and that the file does not show it yet.
	needsCheckpoint bool
	// idle says that there was nothing to give back, and no write has come since. Counting again would find the same.
	idle bool
}

// step gives the disk a piece of what is free in the file beyond what it should keep. It does nothing to the file of
// an early release, which only Compact makes smaller. The caller is between two transactions.
func (v *vacuumer) step(ctx context.Context) {
	delay := vacuumInterval
	defer func() { v.timer.Reset(delay) }()
	if v.tx.file.corruption.Load() != nil {
		return
	}
	v.checkpointer.limitJournal(ctx, time.Now())
	if v.idle {
		return
	}
	excess, err := v.space.countFreePages(ctx)
	v.idle = err == nil && excess <= 0
	var freed bool
	// What is moved goes through the journal, which only grows while a backup holds it.
	if err == nil && excess > 0 && v.canShrink && sqlitefile.Size(v.checkpointer.journalPath) <= sqlitefile.MaxJournalSize {
		freed, err = v.vacuum(ctx)
	}
	switch {
	case err != nil:
		v.tx.file.log.Debug("cannot return free space to the disk", "err", err)
	case freed:
		delay, v.needsCheckpoint = vacuumStepPause, true
	case v.needsCheckpoint:
		// The file itself gets shorter when the journal is moved into it.
		v.needsCheckpoint = false
		if _, err := v.tx.conn.ExecContext(ctx, "PRAGMA wal_checkpoint(PASSIVE)"); err != nil {
			v.tx.file.log.Debug("cannot checkpoint the journal", "err", err)
		}
	}
}

// vacuum moves pages from the end of the file to free ones for as long as a piece may take, and reports whether there
// were any.
func (v *vacuumer) vacuum(ctx context.Context) (freed bool, err error) {
	if err := v.tx.beginChecked(ctx); err != nil {
		return false, err
	}
	began := time.Now()
	rows, err := v.tx.conn.QueryContext(ctx, "PRAGMA incremental_vacuum")
	if err == nil {
		for rows.Next() { // each is a page
			freed = true
			if time.Since(began) > maxVacuumStep {
				break
			}
		}
		err = cmp.Or(rows.Err(), rows.Close())
	}
	if err != nil || !freed {
		v.tx.rollback(ctx)
		return false, err
	}
	return true, v.tx.commit(ctx)
}
