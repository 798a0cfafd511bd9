package sqlite

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"

	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/transport/runtime/wake"
)

// syncer lets transactions share a sync without sharing a commit. A busy writer commits without a sync (synchronous = NORMAL), and goes
// on. The syncer's goroutine then syncs the write-ahead log, once for all the commits that were written before.
//
// Such a commit is visible before it is on disk, so whoever may have seen it must call awaitSync before acting on it. The goroutine
// waits for nothing but the disk. So a write function or a storage.AfterCommit function can read without a deadlock.
//
// Checkpoints need no care: SQLite still syncs the log before each, and the database file before it reuses the log.
type syncer struct {
	file *databaseFile
	// journal is a separate descriptor of the write-ahead log. SQLite holds no locks on that file, so closing it releases none.
	journal  *os.File
	syncFile func(*os.File) error

	// The commits without their own sync are numbered from 1. These fields hold the number of the last commit that may be visible, of the
	// last that is written to the log, and of the last that is on disk.
	visible, written, synced atomic.Uint64
	// failure is set when a sync has failed. synced never rises again then.
	failure atomic.Pointer[error]

	wanted  chan struct{} // notified when written rises, and closed by stop
	ended   wake.Signal   // sent after each sync
	stopped chan struct{}
}

// open opens the write-ahead log and syncs it, because a killed process may have left commits that are not on disk yet. SQLite keeps the
// same log file for as long as the writer's connection is open.
func (s *syncer) open() (err error) {
	if s.journal, err = os.Open(sqlitefile.JournalPath(s.file.path)); err != nil {
		return fmt.Errorf("open the journal: %w", err)
	}
	if err := s.syncFile(s.journal); err != nil {
		return fmt.Errorf("sync the journal: %w", err)
	}
	return nil
}

// close closes the write-ahead log, if it is open.
func (s *syncer) close() {
	if s.journal != nil {
		_ = s.journal.Close() // nothing was written through this descriptor
		s.journal = nil
	}
}

// start starts the goroutine that syncs. The caller must call stop.
func (s *syncer) start() {
	s.wanted = make(chan struct{}, 1)
	s.stopped = make(chan struct{})
	go func() {
		defer close(s.stopped)
		for range s.wanted {
			s.syncWrittenCommits()
		}
	}()
}

// stop syncs the remaining commits, and ends the goroutine. The writer must have stopped.
func (s *syncer) stop() {
	close(s.wanted)
	<-s.stopped
}

func (s *syncer) syncWrittenCommits() {
	written := s.written.Load()
	if written == s.synced.Load() || s.failure.Load() != nil {
		return
	}
	if err := s.syncFile(s.journal); err != nil {
		s.fail(err)
	} else {
		s.synced.Store(written)
	}
	s.ended.Send()
}

// fail makes the file unusable. A second sync would prove nothing, because the system may have dropped the data that it could not write.
func (s *syncer) fail(cause error) {
	const advice = "check the disk, and restart the node"
	s.file.log.Error("cannot sync the journal: the database refuses all reads and writes", "err", cause, "hint", advice)
	err := s.file.markUnusable(fmt.Errorf("the storage of module %s is unusable, because its last commits may not be on disk (%s): %w", s.file.module, advice, cause))
	s.failure.Store(&err)
}

// beforeCommit and afterCommit enclose a commit that does not sync, whether it succeeds or fails.
func (s *syncer) beforeCommit() { s.visible.Add(1) }

func (s *syncer) afterCommit() {
	s.written.Add(1)
	wake.Notify(s.wanted)
}

// lastVisible returns the number of the last commit that anyone may have seen so far.
func (s *syncer) lastVisible() uint64 { return s.visible.Load() }

// isSynced reports whether all commits up to the given number are on disk.
func (s *syncer) isSynced(commit uint64) bool { return s.synced.Load() >= commit }

// awaitSync returns nil once every commit that the caller may have seen is on disk. Usually that costs two atomic loads.
func (s *syncer) awaitSync(ctx context.Context) error { return s.awaitSyncOf(ctx, s.lastVisible()) }

// awaitSyncOf returns nil once all commits up to the given number are on disk.
func (s *syncer) awaitSyncOf(ctx context.Context, commit uint64) error {
	for !s.isSynced(commit) {
		ended := s.ended.Next()
		failure := s.failure.Load()
		switch {
		case s.isSynced(commit):
			return nil
		case failure != nil:
			return *failure
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
