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
	"holon/modules/storage"
)

// errConflictingWriter says that a second node has written to the generation.
var errConflictingWriter = errors.New("another node with this name and a copy of this data dir has written to the generation: give that copy another backup.to, or none")

// moduleReplica is a module in a generation.
type moduleReplica struct {
	module   string
	follower *storage.Follower
	client   litestream.ReplicaClient

	// The stream's goroutine owns these. closed is the Changes.Closed of the last round, and sent says that the target has the spool.
	spool       spool
	closedState string
	uploaded    bool

	// movedAway is guarded by rounds.mu.
	movedAway bool
}

// roundWriter turns the changes of a generation's modules into transactions at the target.
type roundWriter struct {
	// writerID is random, so that the files of two nodes always differ.
	writerID     uint64
	writtenBytes prometheus.Counter
	// spooledRound is the round in the spools, zero for none. contested says that a copy of this node may write the same round.
	spooledRound archive.Instant
	mayConflict  bool

	mu       sync.Mutex
	replicas []*moduleReplica
	// lastRound is the newest round that the target has of all members.
	lastRound archive.Instant
	// oldestSpooledCommit is the time of the oldest commit that is neither at the target nor in a follower, zero for none.
	oldestSpooledCommit time.Time
	// abandonedSince is since when the rounds do not count any more, zero while they do.
	abandonedSince time.Time
}

// snapshot returns the members that have not left, and the last complete round.
func (r *roundWriter) snapshot() ([]*moduleReplica, archive.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.replicas), func(m *moduleReplica) bool { return m.movedAway }), r.lastRound
}

// findReplica returns nil for a module that has left or never was there.
func (r *roundWriter) findReplica(module string) *moduleReplica {
	replicas, _ := r.snapshot()
	if i := slices.IndexFunc(replicas, func(m *moduleReplica) bool { return m.module == module }); i >= 0 {
		return replicas[i]
	}
	return nil
}

func (r *roundWriter) setMovedAway(module string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.replicas {
		m.movedAway = m.movedAway || m.module == module
	}
}

// closeMovedReplicas releases the members that have left. It is called between rounds.
func (r *roundWriter) closeMovedReplicas() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.replicas = slices.DeleteFunc(r.replicas, func(m *moduleReplica) bool {
		if m.movedAway {
			m.close()
		}
		return m.movedAway
	})
}

func (m *moduleReplica) close() {
	m.spool.reset()
	_ = m.follower.Close() // it has only read
}

// oldestMissingCommit returns the time of the oldest commit that the target lacks, zero for none.
func (r *roundWriter) oldestMissingCommit() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest := earliestNonZero(r.oldestSpooledCommit, r.abandonedSince)
	for _, m := range r.replicas {
		if _, since := m.follower.Pending(); !m.movedAway {
			oldest = earliestNonZero(oldest, since)
		}
	}
	return oldest
}

func (r *roundWriter) recordSpooledCommit(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.oldestSpooledCommit = earliestNonZero(r.oldestSpooledCommit, since)
}

func (r *roundWriter) abandon(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.abandonedSince = earliestNonZero(r.abandonedSince, since)
}

// earliestNonZero ignores a zero time.
func earliestNonZero(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// spoolChanges puts the next round into the spools of the members, unless no page has changed.
func (r *roundWriter) spoolChanges(ctx context.Context, replicas []*moduleReplica, last archive.Instant) error {
	followers := make([]*storage.Follower, len(replicas))
	for i, m := range replicas {
		followers[i] = m.follower
	}
	err := storage.ReadChanges(ctx, followers, 0, func(changes []storage.Changes) error {
		for i, c := range changes {
			replicas[i].closedState = c.Closed
		}
		if !slices.ContainsFunc(changes, func(c storage.Changes) bool { return c.Count > 0 }) {
			return nil
		}
		// The time is rounded up, so that a restore to a time has nothing later. It rises even when the clock steps back.
		next := archive.Instant{TXID: last.TXID + 1, At: time.UnixMilli(max(changes[0].At.UnixMilli(), last.At.UnixMilli()) + 1).UTC()}
		for i, c := range changes {
			replicas[i].uploaded = false
			if err := archive.EncodeRound(&replicas[i].spool, c, next, r.writerID); err != nil {
				return fmt.Errorf("read the changes of module %s: %w", replicas[i].module, err)
			}
			r.recordSpooledCommit(c.Since) // before the follower forgets it
		}
		r.spooledRound = next
		return nil
	})
	if err != nil {
		for _, m := range replicas {
			m.spool.reset()
		}
	}
	return err
}

// upload sends the spools that the target does not have yet, side by side. When it succeeds the round is complete.
func (r *roundWriter) upload(ctx context.Context, replicas []*moduleReplica) error {
	if r.spooledRound.TXID != 0 {
		if r.mayConflict { // the first file decides, so that two nodes never write a part of the round each
			if err := r.uploadFile(ctx, replicas[0]); err != nil {
				return err
			}
			r.mayConflict = false
		}
		errs := make([]error, len(replicas))
		var uploads sync.WaitGroup
		for i, m := range replicas {
			uploads.Go(func() { errs[i] = r.uploadFile(ctx, m) })
		}
		uploads.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.spooledRound.TXID != 0 {
		r.lastRound = r.spooledRound
	}
	r.spooledRound, r.oldestSpooledCommit = archive.Instant{}, time.Time{}
	return nil
}

func (r *roundWriter) uploadFile(ctx context.Context, m *moduleReplica) error {
	if m.uploaded {
		return nil
	}
	file, err := archive.WriteRound(ctx, m.client, r.spooledRound.TXID, m.spool.reader())
	switch {
	case errors.Is(err, target.ErrExists):
		return permanentError{errConflictingWriter}
	case err != nil:
		return err
	}
	r.writtenBytes.Add(float64(file.Size))
	m.spool.reset()
	m.uploaded = true
	return nil
}
