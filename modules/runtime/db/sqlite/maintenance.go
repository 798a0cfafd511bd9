package sqlite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/write"
	"holon/transport/runtime/wake"
)

const (
	// checkpointPages is the number of journal pages, of 4 KiB each, after which SQLite checkpoints. With SQLite's default of 1000,
	// frequently changed pages would be written to the file three times as often.
	checkpointPages = 3000
	// checkpointPagesNearFull is the number of log pages after which SQLite checkpoints on a nearly full disk. It is lower than usual,
	// because a checkpoint can grow the file, and only a few megabytes are free.
	checkpointPagesNearFull = 1000
	// sizeCheckInterval is how often a busy writer checks the size of the journal and the free space on the disk.
	sizeCheckInterval = 100 * time.Millisecond
	// restartPauseFactor sets the pause after a failed wal_checkpoint(RESTART). If the attempt blocked writes for 50 ms, for example,
	// the next attempt follows 20 times 50 ms later.
	restartPauseFactor = 20
)

// restartBackoff is how long wal_checkpoint(RESTART) may block writes while it waits for older reads to end. The wait doubles after
// each failure.
var restartBackoff = wake.Backoff{Min: 50 * time.Millisecond, Max: 400 * time.Millisecond}

// checkpointer keeps the journal of an SQLite file small. It runs on the writer's goroutine, between transactions.
type checkpointer struct {
	file        *databaseFile
	conn        *sqlconn.Pinned
	journalPath string
	// nextCheck is the earliest time at which limitJournalSize checks the journal's size again.
	nextCheck time.Time
	// failures counts how many times in a row wal_checkpoint(RESTART) has failed.
	failures int
	// nearFull is set while checkpoints run more often because the disk is nearly full.
	nearFull bool
	// mustEmpty is set from a call of Engine.EmptyJournal until that has succeeded.
	mustEmpty bool
}

// EmptyJournal implements moduledb.DB.EmptyJournal.
func (e *Engine) EmptyJournal(ctx context.Context) error {
	return e.writeOwnTables(write.MarkFreeing(ctx), func(context.Context, sqlconn.DBTX) error { // it runs on the writer's goroutine
		e.writer.checkpointer.mustEmpty = true
		e.writer.checkpointer.nextCheck = time.Time{}
		return nil
	})
}

// truncateJournal checkpoints and empties the journal at Close, so that the database file is complete by itself. A failure is only
// logged, because the data stays safe in the journal.
func (c *checkpointer) truncateJournal(ctx context.Context) {
	if c.file.corruption.Load() != nil {
		return
	}
	if _, err := c.conn.ExecContext(context.WithoutCancel(ctx), "PRAGMA wal_checkpoint(TRUNCATE)"); err != nil {
		c.file.log.Warn("cannot checkpoint the journal", "err", err)
	}
}

// setDiskNearFull makes checkpoints more frequent while the disk is nearly full, and restores the normal interval afterwards.
func (c *checkpointer) setDiskNearFull(ctx context.Context, nearFull bool) {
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

// limitJournalSize keeps the write-ahead log from growing without limit. If the log is too large, the method checkpoints it, so that
// the next write starts at the log's beginning. This waits for the running reads, but blocks no read. now may be slightly in the past.
func (c *checkpointer) limitJournalSize(ctx context.Context, now time.Time) {
	if now.Before(c.nextCheck) {
		return
	}
	c.nextCheck = now.Add(sizeCheckInterval)
	isDue := c.mustEmpty || sqlitefile.FileSize(c.journalPath) > sqlitefile.MaxJournalSize
	if !isDue || c.file.openSnapshots.Load() > 0 || c.file.corruption.Load() != nil {
		return
	}
	wait := restartBackoff.Delay(c.failures)
	busy, err := c.checkpointAndRestartWAL(ctx, wait)
	if err != nil {
		c.file.log.Debug("cannot restart the journal", "err", err)
	}
	if !busy && err == nil {
		c.failures = 0
		c.mustEmpty = false
		return
	}
	c.failures++
	c.nextCheck = time.Now().Add(restartPauseFactor * wait)
}

// checkpointAndRestartWAL checkpoints the write-ahead log, so that the next write starts at the log's beginning. It waits for running reads for
// at most wait. busy is true if a read still uses the log after that.
func (c *checkpointer) checkpointAndRestartWAL(ctx context.Context, wait time.Duration) (busy bool, err error) {
	if err := c.setBusyTimeout(ctx, wait); err != nil {
		return false, err
	}
	mode := "RESTART"
	if c.mustEmpty {
		mode = "TRUNCATE"
	}
	var inJournal, moved int
	err = c.conn.QueryRowContext(ctx, "PRAGMA wal_checkpoint("+mode+")").Scan(&busy, &inJournal, &moved)
	return busy, cmp.Or(err, c.setBusyTimeout(ctx, sqlitefile.BusyTimeout))
}

// setBusyTimeout sets how long the writer's connection waits for the locks of other connections.
func (c *checkpointer) setBusyTimeout(ctx context.Context, timeout time.Duration) error {
	var set int
	return c.conn.QueryRowContext(ctx, fmt.Sprintf("PRAGMA busy_timeout = %d", timeout.Milliseconds())).Scan(&set)
}

const (
	// Some disk space is reserved for writes that delete data (see Freeing). Deleting rows first takes space, for the write-ahead log
	// and the next checkpoint. The reserve is maxReserve bytes, or 1/reserveDivisor of a small disk.
	maxReserve     = 4 << 20
	reserveDivisor = 16
	// nearFullThreshold is the free space in bytes below which the disk is checked after every transaction. A busy writer could use up
	// this much space between two periodic checks.
	nearFullThreshold = 64 << 20
)

var errReserved = errors.New("the remaining space is reserved for writes that free space")

// freeSpaceWatcher measures the free space on the disk and inside an SQLite file. It keeps a few megabytes of the disk in reserve for
// writes that delete data, and rejects other writes that would need them.
type freeSpaceWatcher struct {
	log      *slog.Logger
	diskFull *engine.DiskFullReporter
	// conn is the writer's connection, and dir is the folder that holds the file. Both are set by start.
	conn *sqlconn.Pinned
	dir  string
	// nextCheck is the earliest time at which checkDiskIfDue checks the disk again. Only the writer's goroutine uses it.
	nextCheck time.Time
	// onlyReserveLeft is set if the last check found only the space that is reserved for deleting data. nearFull is set if it found
	// less than nearFullThreshold.
	onlyReserveLeft, nearFull atomic.Bool
	// reusableBytes is the size of the file's free pages at the last count.
	reusableBytes atomic.Int64
}

// start takes the first measurements, before the first write.
func (s *freeSpaceWatcher) start(ctx context.Context, conn *sqlconn.Pinned, path string) error {
	s.conn, s.dir = conn, filepath.Dir(sqlitefile.ResolveSymlinks(path))
	if _, err := s.countFreePages(ctx); err != nil {
		return err
	}
	s.isOnlyReservedSpaceLeft()
	return nil
}

// checkSpaceForWrite rejects a write with StorageFull if the disk has only its reserve left. The reserve is for deleting data, so a
// write whose context comes from Freeing is still allowed. The check runs on the caller's goroutine.
func (s *freeSpaceWatcher) checkSpaceForWrite(ctx context.Context) error {
	if !s.onlyReserveLeft.Load() || write.IsFreeing(ctx) || !s.isOnlyReservedSpaceLeft() {
		return nil
	}
	return s.diskFull.NewDiskFullError(errReserved)
}

// checkDiskIfDue is called by the writer after each transaction. It checks the disk once per sizeCheckInterval, or every time if the
// disk is nearly full. nearFull is valid only if checked is true.
func (s *freeSpaceWatcher) checkDiskIfDue(ctx context.Context, now time.Time) (nearFull, checked bool) {
	if now.Before(s.nextCheck) {
		return false, false
	}
	if s.nearFull.Load() { // free pages that were used since the last count must not count as free space
		if _, err := s.countFreePages(ctx); err != nil {
			s.log.Debug("cannot count the free pages", "err", err)
		}
	}
	s.isOnlyReservedSpaceLeft()
	if nearFull = s.nearFull.Load(); !nearFull {
		s.nextCheck = now.Add(sizeCheckInterval)
	}
	return nearFull, true
}

// isOnlyReservedSpaceLeft measures the free disk space, and reports whether it is too low for normal writes. The last few megabytes are reserved for
// deleting data. Free pages inside the file count as free space, as long as the disk has some space left for the write-ahead log.
func (s *freeSpaceWatcher) isOnlyReservedSpaceLeft() bool {
	free, size, err := disk.FreeAndTotalBytes(s.dir)
	if err != nil {
		return false // let the write itself fail
	}
	reserve := min(maxReserve, size/reserveDivisor)
	onlyReserveLeft := free+s.reusableBytes.Load() < reserve || free < reserve/4
	s.nearFull.Store(free < nearFullThreshold)
	s.onlyReserveLeft.Store(onlyReserveLeft)
	return onlyReserveLeft
}

// recordCommit is called after a successful commit. If the disk was full and has space for normal writes again, it logs the recovery.
func (s *freeSpaceWatcher) recordCommit() {
	if !s.onlyReserveLeft.Load() {
		s.diskFull.MarkRecovered()
	}
}

// countFreePages measures the unused pages inside the SQLite file, and saves their size in reusableBytes. excess is how many of those
// bytes the file should give back to the disk. It is negative if the file has fewer unused pages than it may keep.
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
	// vacuumInterval is how often the unused pages of an SQLite file are counted. vacuumStepPause is the pause between two steps of
	// shrinking the file, during which writes can run.
	vacuumInterval  = time.Second
	vacuumStepPause = 20 * time.Millisecond
	// maxVacuumStep limits one step of shrinking an SQLite file, because all writes of the module wait for the step.
	maxVacuumStep = 5 * time.Millisecond
	// A file keeps minKeptFree bytes of free pages, or 1/keptFreeDivisor of its size if that is more. Most files grow again, and
	// reusing a free page is cheaper than extending the file.
	minKeptFree     = 16 << 20
	keptFreeDivisor = 8
)

// autoVacuumIncremental is the value of PRAGMA auto_vacuum for a file that can shrink step by step.
const autoVacuumIncremental = 2

// vacuumer shrinks an SQLite file that has too many unused pages, in short steps. It runs on the writer's goroutine, between
// transactions, whenever its timer fires.
type vacuumer struct {
	tx           *transaction
	checkpointer *checkpointer
	space        *freeSpaceWatcher
	// canShrink is set if the file can shrink while it is in use. Files from early releases cannot: they need the offline function
	// Compact.
	canShrink bool

	timer *time.Timer
	// needsCheckpoint is set if pages were freed but the file has not been truncated yet.
	needsCheckpoint bool
	// idle is set while counting the file's unused pages again is pointless. The last count found too few to shrink the file, and no
	// write has run since.
	idle bool
}

// runVacuumStep shrinks the SQLite file a little if it has too many unused pages, and sets the timer for the next step. It also limits the size
// of the write-ahead log while no writes arrive.
func (v *vacuumer) runVacuumStep(ctx context.Context) {
	delay := vacuumInterval
	defer func() { v.timer.Reset(delay) }()
	if v.tx.file.corruption.Load() != nil {
		return
	}
	v.checkpointer.limitJournalSize(ctx, time.Now())
	if v.idle {
		return
	}
	excess, err := v.space.countFreePages(ctx)
	v.idle = err == nil && excess <= 0
	var freed bool
	// Shrinking the file writes to the write-ahead log. So skip it while the log is too large, for example during a backup.
	if err == nil && excess > 0 && v.canShrink && sqlitefile.FileSize(v.checkpointer.journalPath) <= sqlitefile.MaxJournalSize {
		freed, err = v.vacuum(ctx)
	}
	switch {
	case err != nil:
		v.tx.file.log.Debug("cannot return free space to the disk", "err", err)
	case freed:
		delay, v.needsCheckpoint = vacuumStepPause, true
	case v.needsCheckpoint:
		// The file shrinks only at a checkpoint.
		v.needsCheckpoint = false
		if _, err := v.tx.conn.ExecContext(ctx, "PRAGMA wal_checkpoint(PASSIVE)"); err != nil {
			v.tx.file.log.Debug("cannot checkpoint the journal", "err", err)
		}
	}
}

// vacuum moves pages from the end of the file into free pages, for at most maxVacuumStep. It reports whether it freed any page.
func (v *vacuumer) vacuum(ctx context.Context) (freed bool, err error) {
	if err := v.tx.beginIfWritable(ctx, syncInCommit); err != nil {
		return false, err
	}
	began := time.Now()
	rows, err := v.tx.conn.QueryContext(ctx, "PRAGMA incremental_vacuum")
	if err == nil {
		for rows.Next() { // each row is one freed page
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
