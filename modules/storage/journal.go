package storage

import (
	"context"
	"fmt"
	"time"

	"holon/modules/storage/internal/sqlitefile"
)

const (
	// journalPages is after how many pages, of 4 KiB each, its content is moved. The database's own 1000 would write pages that change all
	// the time to the file three times as often.
	journalPages = 3000
	// journalPagesNear is that where the disk is nearly full: what is moved takes room in the file, and no more than the reserve is left.
	journalPagesNear = 1000
	// journalLook is how often the writer looks how large it is, while it writes.
	journalLook = 100 * time.Millisecond
	// resetWait is how long writes wait at first for the reads that use it. When that was not enough they wait for twice as
	// long the next time, up to longestWait, and do their work for resetRest times as long in between.
	resetWait   = 50 * time.Millisecond
	longestWait = 400 * time.Millisecond
	resetRest   = 20
)

// checkpointer keeps the journal of an SQLite file small. It runs on the writer's goroutine, between transactions.
type checkpointer struct {
	file *sqliteFile
	conn *pinned
	path string
	// next is when to look again.
	next time.Time
	// wait is how long the next reset may take, 0 for resetWait.
	wait time.Duration
	// near says that it is moved after journalPagesNear.
	near bool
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
	wait := max(c.wait, resetWait)
	busy, err := c.reset(ctx, wait)
	if err != nil {
		c.file.log.Debug("journal not started over", "err", err)
	}
	c.wait = 0
	if busy || err != nil {
		c.wait = min(2*wait, longestWait)
		c.next = time.Now().Add(resetRest * wait)
	}
}

// reset reports whether a read still uses the journal.
func (c *checkpointer) reset(ctx context.Context, wait time.Duration) (busy bool, err error) {
	if err := c.setPatience(ctx, wait); err != nil {
		return false, err
	}
	var inJournal, moved int
	err = c.conn.QueryRowContext(ctx, "PRAGMA wal_checkpoint(RESTART)").Scan(&busy, &inJournal, &moved)
	if again := c.setPatience(ctx, sqlitefile.BusyTimeout); err == nil {
		err = again
	}
	return busy, err
}

// setPatience sets how long the writer's connection waits for locks of others.
func (c *checkpointer) setPatience(ctx context.Context, d time.Duration) error {
	var set int
	return c.conn.QueryRowContext(ctx, fmt.Sprintf("PRAGMA busy_timeout = %d", d.Milliseconds())).Scan(&set)
}
