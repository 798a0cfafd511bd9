package storage

import (
	"context"
	"fmt"
	"time"

	"holon/modules/storage/internal/sqlitefile"
)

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

// Reusable returns how many bytes the module can store without taking any from the disk: they are free in its file.
func (d *DB) Reusable() int64 { return d.engine.fileFree() }

func (f *file) fileFree() int64 { return f.space.reusable.Load() }

// incremental is what a file says of itself that can give space back.
const incremental = 2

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
		err = rows.Err()
		if closed := rows.Close(); err == nil {
			err = closed
		}
	}
	if err != nil || !gave {
		v.tx.rollback(ctx)
		return false, err
	}
	return true, v.tx.commit(ctx)
}
