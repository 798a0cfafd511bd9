package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlite"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

var (
	// errGenerationDamaged means that a generation (a full copy plus later changes) has missing or damaged files, and cannot be restored.
	errGenerationDamaged = errors.New("files of the generation are missing or damaged in the target")
	// errOutdated cancels a generationWriter that is no longer needed. It does not count as a failure.
	errOutdated = errors.New("the generation does not fit the node's modules any more")
	errReplaced = errors.New("another node has taken the place of this one")
)

// maxCatchUpRounds limits how many rounds (batches of changed pages) a new generation uploads before it is published, which makes it
// restorable. Normally it is published after the first round that takes less than the interval backup.every.
const maxCatchUpRounds = 8

// generationWriter writes one generation of the backup: first a full copy of all modules, and then their changed pages at regular
// intervals.
type generationWriter struct {
	shared      *writerDependencies
	moves       *moveRecorder
	retention   *retentionWorker
	onPublished func(*generationWriter)

	generation *archive.Generation
	rounds     *changeUploader
	// cancel stops this writer. The method run then returns the given cause.
	cancel context.CancelCauseFunc
	// beganUnixMilli is when the full copy of this backup began. It is 0 until the writer has prepared a new full copy, or has checked
	// the existing copy that it continues.
	beganUnixMilli atomic.Int64
	// mayBePublished is true if a restore may already find this backup. It is set before the marker file generation.json is written,
	// because a write that reports a failure may still have succeeded.
	mayBePublished atomic.Bool
}

// run writes a full copy, or continues an existing backup. It then uploads changes at regular intervals, until it fails or is
// canceled. It returns nil after the last upload of a clean stop, or when all modules have moved away.
func (s *generationWriter) run(ctx context.Context) error {
	start, startedAt := s.writeFullCopy, time.Now()
	if s.mayBePublished.Load() {
		start = s.resumeExistingGeneration
	}
	if err := start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var compaction sync.WaitGroup
	defer compaction.Wait()
	defer cancel()
	c := &compactor{shared: s.shared, generation: s.generation, rounds: s.rounds, cancelWriter: s.cancel}
	compaction.Go(func() { c.run(ctx, startedAt) })
	tick := time.NewTicker(s.shared.Interval)
	defer tick.Stop()
	for {
		if !s.rounds.oldestUnsavedCommitTime().IsZero() {
			if err := s.backUpChanges(ctx, taskRounds); err != nil {
				return err
			}
		}
		s.shared.failures.recordResult(taskRounds, nil)
		if s.rounds.closeMovedModules(); len(s.rounds.modules) == 0 {
			return nil
		}
		select {
		case <-tick.C:
		case <-s.shared.stopping:
			return s.backUpChangesAtShutdown(ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// writeFullCopy uploads all database pages, and then the changes made meanwhile. Finally it marks the copy as restorable.
func (s *generationWriter) writeFullCopy(ctx context.Context) error {
	if err := s.shared.failures.retry(ctx, taskFullCopy, s.prepareFullCopy); err != nil {
		return err
	}
	for range maxCatchUpRounds {
		began := time.Now()
		if err := s.backUpChanges(ctx, taskFullCopy); err != nil {
			return err
		}
		if time.Since(began) < s.shared.Interval {
			break
		}
	}
	err := s.shared.failures.retry(ctx, taskFullCopy, func(ctx context.Context) error {
		if err := s.checkEndsWithLastUpload(ctx, s.generation); err != nil {
			return err
		}
		if s.shared.Replaced() {
			return permanentError{errReplaced}
		}
		s.mayBePublished.Store(true)
		return s.generation.Publish(ctx)
	})
	if err != nil {
		return err
	}
	s.onPublished(s)
	return nil
}

// prepareFullCopy deletes unfinished copies, and records the ID of the new copy in the data dir. It fails while the backup storage is
// unreachable. Otherwise the buffered copy would occupy the local disk during the outage.
func (s *generationWriter) prepareFullCopy(ctx context.Context) error {
	if s.shared.Replaced() {
		return permanentError{errReplaced}
	}
	if _, err := s.shared.Target.List(ctx, string(s.generation.ID)); err != nil {
		return err
	}
	if err := s.detectSharedDisk(ctx); err != nil {
		return err
	}
	deleted, err := s.retention.deleteUnfinishedCopies(ctx)
	if err != nil {
		return err
	}
	s.generation.Began, s.generation.Cluster, s.generation.Moves, s.generation.Topology = time.Now().UTC(), s.shared.ClusterID(), s.shared.Moves().Records, s.shared.Topology()
	s.beganUnixMilli.Store(s.generation.Began.UnixMilli())
	s.generation.Follows, err = s.shared.states.recordUnfinishedGeneration(s.generation.Modules(), s.generation.ID, deleted)
	return err
}

// resumeExistingGeneration prepares to continue the backup without a new full copy. It checks that the stored backup is unchanged
// since the node's last clean stop.
func (s *generationWriter) resumeExistingGeneration(ctx context.Context) error {
	return s.shared.failures.retry(ctx, taskRounds, func(ctx context.Context) error {
		g, err := readUsableGeneration(ctx, s.shared.Target, s.generation.ID)
		if g == nil {
			return cmp.Or[error](err, permanentError{errGenerationDamaged})
		}
		if !slices.Equal(g.ModulesStillOnNode(), s.generation.Modules()) {
			return permanentError{errOutdated}
		}
		if err := s.checkEndsWithLastUpload(ctx, g); err != nil {
			return err
		}
		if err := s.detectSharedDisk(ctx); err != nil {
			return err
		}
		s.beganUnixMilli.Store(g.Began.UnixMilli())
		return s.shared.states.update(s.generation.Modules(), func(_ string, state *archive.ModuleState) { state.Closed = "" })
	})
}

// detectSharedDisk records whether the backup goes to a folder on the same disk as the data dir.
func (s *generationWriter) detectSharedDisk(ctx context.Context) error {
	same, err := s.shared.Target.SharesDisk(ctx, s.shared.DataDir)
	s.shared.targetOnDataDisk.Store(same)
	return err
}

// checkEndsWithLastUpload checks that the stored backup g ends with the last batch of changes that this node has uploaded.
func (s *generationWriter) checkEndsWithLastUpload(ctx context.Context, g *archive.Generation) error {
	span, err := g.RestorableRange(ctx)
	switch _, last := s.rounds.snapshot(); {
	case err != nil:
		return err
	case span.Last.TXID > last.TXID:
		return permanentError{errConflictingWriter}
	case span.Last.TXID < last.TXID:
		return permanentError{errGenerationDamaged}
	}
	return nil
}

// backUpChanges reads the changed database pages, and uploads them as one batch. Each of the two steps is retried until it succeeds or
// fails permanently.
func (s *generationWriter) backUpChanges(ctx context.Context, t backupTask) error {
	modules, last := s.rounds.snapshot()
	if len(modules) == 0 {
		return nil
	}
	var backoff time.Duration
	err := s.shared.failures.retry(ctx, t, func(ctx context.Context) error {
		_ = wake.Sleep(ctx, backoff)
		began := time.Now()
		err := s.rounds.bufferChanges(ctx, modules, last)
		if err != nil && status.From(err).Code == status.Unavailable { // the read was interrupted because a store is closing or reopening
			err = s.rounds.bufferChanges(ctx, modules, last)
		}
		// the backoff keeps a large read that always fails from using a whole CPU
		if backoff = 10 * time.Since(began); errors.Is(err, sqlite.ErrChangesLost) {
			return permanentError{err}
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.shared.failures.retry(ctx, t, func(ctx context.Context) error {
		if s.shared.Replaced() {
			return permanentError{errReplaced}
		}
		// Record moved modules first. Otherwise a restore of all modules would stop at the last upload of a module that has moved
		// away.
		err := s.moves.writeQueuedMoves(ctx)
		if err == nil {
			err = s.checkTargetSpace(modules)
		}
		if err == nil {
			err = s.rounds.upload(ctx, modules)
		}
		for _, m := range modules {
			if spaceErr := m.buffer.failIfUsingNearlyFullDisk(); err != nil && errors.Is(spaceErr, errNoSpace) {
				return permanentError{errors.Join(err, spaceErr)}
			}
		}
		return err
	})
}

// checkTargetSpace fails if the next upload would use disk space that the modules need. That can happen only if the backup folder is
// on the same disk as the data dir.
func (s *generationWriter) checkTargetSpace(modules []*moduleBackup) error {
	if !s.shared.targetOnDataDisk.Load() {
		return nil
	}
	var size int64
	for _, m := range modules {
		size += m.buffer.fileSize + int64(len(m.buffer.buf))
	}
	if errors.Is(modules[0].buffer.checkFreeSpace(size), errNoSpace) {
		return fmt.Errorf("%s is on the disk of the data dir, which is nearly full: free space, or set backup.to to another disk", s.shared.Target)
	}
	return nil
}

// backUpChangesAtShutdown uploads the last changes of the closed stores when the node stops. It then records in the data dir where the
// backup ends, so that the next start can continue from there.
func (s *generationWriter) backUpChangesAtShutdown(ctx context.Context) error {
	if err := s.backUpChanges(ctx, taskRounds); err != nil {
		return err
	}
	_, last := s.rounds.snapshot()
	remaining := slices.DeleteFunc(s.generation.Modules(), func(module string) bool { return s.rounds.findModule(module) == nil })
	return s.shared.states.update(remaining, func(module string, state *archive.ModuleState) {
		if m := s.rounds.findModule(module); m != nil && state.Generation == s.generation.ID {
			state.TXID, state.At, state.Closed = last.TXID, last.At, m.closedState
		}
	})
}

// cancelAndMarkCommitsUnsaved cancels this writer. All commits from unsavedSince onward count as not backed up.
func (s *generationWriter) cancelAndMarkCommitsUnsaved(unsavedSince time.Time) {
	s.rounds.markCommitsUnsaved(unsavedSince)
	s.cancel(errOutdated)
}

// hasAllModules reports whether this writer backs up the modules of all given stores.
func (s *generationWriter) hasAllModules(stores map[string]*moduledb.DB) bool {
	for module := range stores {
		if s.rounds.findModule(module) == nil {
			return false
		}
	}
	return true
}

// reasonForNewGeneration returns why the node should start a new generation (a full copy plus later changes), or "" if there is no
// reason.
func (s *generationWriter) reasonForNewGeneration() string {
	_, last := s.rounds.snapshot()
	now, began := time.Now(), s.beganUnixMilli.Load()
	switch {
	case began == 0:
		return ""
	case last.At.Sub(now) > s.shared.limits.maxClockSetback:
		return "the clock was set back"
	case last.TXID > s.shared.limits.maxGenerationRounds:
		return fmt.Sprintf("the current generation has more than %d rounds", s.shared.limits.maxGenerationRounds)
	case last.At.Sub(time.UnixMilli(began)) > s.shared.limits.maxGenerationAge:
		// The age is measured up to the last upload, so that an idle node makes no new full copy.
		return "the current generation has reached its maximum age"
	}
	return ""
}

// readUsableGeneration reads the metadata of the generation with the given ID. It returns nil and no error if that generation is missing,
// unfinished or unreadable.
func readUsableGeneration(ctx context.Context, root *target.Target, id archive.ID) (*archive.Generation, error) {
	g, err := archive.Read(ctx, root, id)
	if _, unreadable := errors.AsType[*archive.UnreadableGenerationError](err); unreadable || errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // callers check for a nil generation
	}
	return g, err
}
