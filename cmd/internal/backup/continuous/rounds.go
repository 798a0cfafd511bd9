package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/prometheus/client_golang/prometheus"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/modules/runtime/db/sqlite"
)

// errConflictingWriter means that a second node has written to this node's generation (a full copy plus later changes).
var errConflictingWriter = errors.New("another node with this name and a copy of this data dir has written to the generation: give that copy another backup.to, or none")

// moduleBackup holds what is needed to back up one module: the sqlite.Follower that reads its changes, a buffer, and the client for its
// folder in the generation.
type moduleBackup struct {
	module   string
	follower *sqlite.Follower
	client   litestream.ReplicaClient

	// buffer holds the module's changes until they are uploaded. The field uploaded is true afterwards. closedState is the fingerprint
	// of the database file, and is set if the store was closed at the last read.
	//
	// Only the generationWriter's goroutine, and the uploads that it waits for, use these three fields.
	buffer      uploadBuffer
	closedState string
	uploaded    bool

	// movedAway is true once the module has moved to another node. changeUploader.mu guards it.
	movedAway bool
}

// changeUploader reads and uploads rounds. A round is a batch of the database pages that have changed in all modules up to the same
// moment. It has one file for each module, in Litestream's LTX format.
type changeUploader struct {
	// writerID is a random number in each file's header, so that the files of two nodes always differ.
	writerID     uint64
	writtenBytes prometheus.Counter
	// bufferedRound identifies the batch of changed pages that waits for its upload, or is zero.
	//
	// mayConflict is true from the moment that a restarted node continues its backup until the first file is uploaded. A second node
	// with a copy of the data dir could be continuing the same backup.
	bufferedRound archive.PointInTime
	mayConflict   bool

	mu      sync.Mutex
	modules []*moduleBackup
	// lastRound identifies the newest batch of changed pages that is completely uploaded.
	lastRound archive.PointInTime
	// oldestBufferedCommit is the time of the oldest commit that is buffered but not uploaded yet, or zero.
	oldestBufferedCommit time.Time
	// abandonedSince is set when this writer is canceled early. Commits from that time on count as not backed up.
	abandonedSince time.Time
}

// snapshot returns the modules that are still on this node, and the last batch of changes that is completely uploaded.
func (r *changeUploader) snapshot() ([]*moduleBackup, archive.PointInTime) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.modules), func(m *moduleBackup) bool { return m.movedAway }), r.lastRound
}

// findModule returns the backup state of a module. It returns nil if the module has moved away, or is not part of this generation.
func (r *changeUploader) findModule(module string) *moduleBackup {
	modules, _ := r.snapshot()
	if i := slices.IndexFunc(modules, func(m *moduleBackup) bool { return m.module == module }); i >= 0 {
		return modules[i]
	}
	return nil
}

func (r *changeUploader) markModuleMovedAway(module string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.modules {
		m.movedAway = m.movedAway || m.module == module
	}
}

// closeMovedModules releases the page readers and upload buffers of modules that have moved to other nodes. Do not call it while
// changes are being read or uploaded.
func (r *changeUploader) closeMovedModules() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.modules = slices.DeleteFunc(r.modules, func(m *moduleBackup) bool {
		if m.movedAway {
			m.close()
		}
		return m.movedAway
	})
}

func (m *moduleBackup) close() {
	m.buffer.reset()
	_ = m.follower.Close() // a follower only reads, so no data can be lost
}

// oldestUnsavedCommitTime returns the time of the oldest commit that is not backed up, or zero if all commits are backed up.
func (r *changeUploader) oldestUnsavedCommitTime() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest := earliestNonZero(r.oldestBufferedCommit, r.abandonedSince)
	for _, m := range r.modules {
		if _, since := m.follower.Pending(); !m.movedAway {
			oldest = earliestNonZero(oldest, since)
		}
	}
	return oldest
}

func (r *changeUploader) recordBufferedCommit(committedAt time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.oldestBufferedCommit = earliestNonZero(r.oldestBufferedCommit, committedAt)
}

func (r *changeUploader) markCommitsUnsaved(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.abandonedSince = earliestNonZero(r.abandonedSince, since)
}

// earliestNonZero returns the earlier of two times. If one of them is zero, it returns the other.
func earliestNonZero(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// bufferChanges reads the changed pages of each module into that module's upload buffer. It buffers nothing if no page has changed.
func (r *changeUploader) bufferChanges(ctx context.Context, modules []*moduleBackup, last archive.PointInTime) error {
	followers := make([]*sqlite.Follower, len(modules))
	for i, m := range modules {
		followers[i] = m.follower
	}
	err := sqlite.ReadChanges(ctx, followers, 0, func(changes []sqlite.Changes) error {
		for i, c := range changes {
			modules[i].closedState = c.Closed
		}
		if !slices.ContainsFunc(changes, func(c sqlite.Changes) bool { return c.Count > 0 }) {
			return nil
		}
		// The time is rounded up, so that a restore to a given time contains no later commit. It increases even if the clock is set
		// back.
		next := archive.PointInTime{TXID: last.TXID + 1, At: time.UnixMilli(max(changes[0].At.UnixMilli(), last.At.UnixMilli()) + 1).UTC()}
		for i, c := range changes {
			modules[i].uploaded = false
			if err := archive.EncodeChanges(&modules[i].buffer, c, next, r.writerID); err != nil {
				return fmt.Errorf("read the changes of module %s: %w", modules[i].module, err)
			}
			r.recordBufferedCommit(c.Since) // the follower stops reporting this commit after the read
		}
		r.bufferedRound = next
		return nil
	})
	if err != nil {
		for _, m := range modules {
			m.buffer.reset()
		}
	}
	return err
}

// upload sends the buffered files of all modules in parallel. It skips the files that an earlier attempt has uploaded.
func (r *changeUploader) upload(ctx context.Context, modules []*moduleBackup) error {
	if r.bufferedRound.TXID != 0 {
		if r.mayConflict { // upload one file first: only the node that wins it writes the rest of the round
			if err := r.uploadFile(ctx, modules[0]); err != nil {
				return err
			}
			r.mayConflict = false
		}
		errs := make([]error, len(modules))
		var uploads sync.WaitGroup
		for i, m := range modules {
			uploads.Go(func() { errs[i] = r.uploadFile(ctx, m) })
		}
		uploads.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastRound = cmp.Or(r.bufferedRound, r.lastRound)
	r.bufferedRound, r.oldestBufferedCommit = archive.PointInTime{}, time.Time{}
	return nil
}

func (r *changeUploader) uploadFile(ctx context.Context, m *moduleBackup) error {
	if m.uploaded {
		return nil
	}
	file, err := archive.WriteChangesFile(ctx, m.client, r.bufferedRound.TXID, m.buffer.reader())
	switch {
	case errors.Is(err, target.ErrExists):
		return permanentError{errConflictingWriter}
	case err != nil:
		return err
	}
	r.writtenBytes.Add(float64(file.Size))
	m.buffer.reset()
	m.uploaded = true
	return nil
}
