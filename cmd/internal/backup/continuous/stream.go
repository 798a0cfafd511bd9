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
	"holon/modules/storage"
	"holon/transport/status"
	"holon/transport/wake"
)

var (
	// errGenerationDamaged means that the generation can no longer be restored.
	errGenerationDamaged = errors.New("files of the generation are missing or damaged in the target")
	// errOutdated cancels a stream that is no longer needed. It does not count as a failure.
	errOutdated = errors.New("the generation does not fit the node's modules any more")
	errReplaced = errors.New("another node has taken the place of this one")
)

// maxCatchUpRounds limits the rounds before a new generation is published. Normally it is published after the first round that takes
// less than backup.every.
const maxCatchUpRounds = 8

// stream writes one generation: first the full copy, then one round in each interval in which data has changed.
type stream struct {
	shared      *sharedState
	moves       *moveRecorder
	retention   *retention
	onPublished func(*stream)

	generation *archive.Generation
	rounds     *roundWriter
	// cancel ends the stream. Its argument becomes the stream's error.
	cancel context.CancelCauseFunc
	// beganUnixMilli is when the generation began. It is 0 until the full copy is prepared, or the generation is resumed.
	beganUnixMilli atomic.Int64
	// mayBePublished is true if a restore may find the generation. It is set before the write of generation.json, because a write that
	// reports a failure may still have arrived.
	mayBePublished atomic.Bool
}

// run writes the generation until it fails or is canceled. It returns nil after the last round of a stop, or when all modules have
// moved away.
func (s *stream) run(ctx context.Context) error {
	start, startedAt := s.writeFullCopy, time.Now()
	if s.mayBePublished.Load() {
		start = s.resume
	}
	if err := start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var compaction sync.WaitGroup
	defer compaction.Wait()
	defer cancel()
	c := &compactor{shared: s.shared, generation: s.generation, rounds: s.rounds, cancelStream: s.cancel}
	compaction.Go(func() { c.run(ctx, startedAt) })
	tick := time.NewTicker(s.shared.Interval)
	defer tick.Stop()
	for {
		if !s.rounds.oldestMissingCommit().IsZero() {
			if err := s.writeRound(ctx, taskRounds); err != nil {
				return err
			}
		}
		s.shared.failures.report(taskRounds, nil)
		if s.rounds.closeMovedReplicas(); len(s.rounds.replicas) == 0 {
			return nil
		}
		select {
		case <-tick.C:
		case <-s.shared.stopping:
			return s.writeLastRound(ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// writeFullCopy writes all pages of a new generation, catches up with the changes made meanwhile, and publishes the generation.
func (s *stream) writeFullCopy(ctx context.Context) error {
	if err := s.shared.failures.retry(ctx, taskFullCopy, s.prepareFullCopy); err != nil {
		return err
	}
	for range maxCatchUpRounds {
		began := time.Now()
		if err := s.writeRound(ctx, taskFullCopy); err != nil {
			return err
		}
		if time.Since(began) < s.shared.Interval {
			break
		}
	}
	err := s.shared.failures.retry(ctx, taskFullCopy, func(ctx context.Context) error {
		if err := s.checkLastRound(ctx, s.generation); err != nil {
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

// prepareFullCopy deletes unfinished copies, and records the new generation in the state files. It fails while the target is
// unreachable, so that no full copy occupies the local disk during an outage.
func (s *stream) prepareFullCopy(ctx context.Context) error {
	if s.shared.Replaced() {
		return permanentError{errReplaced}
	}
	if _, err := s.shared.Target.List(ctx, string(s.generation.ID)); err != nil {
		return err
	}
	if err := s.detectSharedDisk(ctx); err != nil {
		return err
	}
	deleted, err := s.retention.deleteUnfinished(ctx)
	if err != nil {
		return err
	}
	s.generation.Began, s.generation.Cluster, s.generation.Moves, s.generation.Topology = time.Now().UTC(), s.shared.ClusterID(), s.shared.Moves().Records, s.shared.Topology()
	s.beganUnixMilli.Store(s.generation.Began.UnixMilli())
	s.generation.Follows, err = s.shared.states.recordUnfinished(s.generation.Modules(), s.generation.ID, deleted)
	return err
}

// resume checks that the generation in the target is unchanged since the last clean stop.
func (s *stream) resume(ctx context.Context) error {
	return s.shared.failures.retry(ctx, taskRounds, func(ctx context.Context) error {
		g, err := readUsableGeneration(ctx, s.shared.Target, s.generation.ID)
		if g == nil {
			return cmp.Or[error](err, permanentError{errGenerationDamaged})
		}
		if !slices.Equal(g.RemainingModules(), s.generation.Modules()) {
			return permanentError{errOutdated}
		}
		if err := s.checkLastRound(ctx, g); err != nil {
			return err
		}
		if err := s.detectSharedDisk(ctx); err != nil {
			return err
		}
		s.beganUnixMilli.Store(g.Began.UnixMilli())
		return s.shared.states.update(s.generation.Modules(), func(_ string, state *archive.ModuleState) { state.Closed = "" })
	})
}

// detectSharedDisk records whether the target is a folder on the same disk as the data dir.
func (s *stream) detectSharedDisk(ctx context.Context) error {
	same, err := s.shared.Target.SharesDisk(ctx, s.shared.DataDir)
	s.shared.targetOnDataDisk.Store(same)
	return err
}

// checkLastRound checks that the newest round in the target is the last round that this node has written.
func (s *stream) checkLastRound(ctx context.Context, g *archive.Generation) error {
	span, err := g.Span(ctx)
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

// writeRound reads the changed pages and uploads them. It retries each of the two steps until it succeeds or fails permanently.
func (s *stream) writeRound(ctx context.Context, t task) error {
	replicas, last := s.rounds.snapshot()
	if len(replicas) == 0 {
		return nil
	}
	var backoff time.Duration
	err := s.shared.failures.retry(ctx, t, func(ctx context.Context) error {
		_ = wake.Sleep(ctx, backoff)
		began := time.Now()
		err := s.rounds.spoolChanges(ctx, replicas, last)
		if err != nil && status.From(err).Code == status.Unavailable { // the read was interrupted because a store is closing or reopening
			err = s.rounds.spoolChanges(ctx, replicas, last)
		}
		// the backoff keeps a large read that always fails from using a whole CPU
		if backoff = 10 * time.Since(began); errors.Is(err, storage.ErrChangesLost) {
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
		// Departures are written first. Without them, a restore would stop at the last round of a module that has moved away.
		err := s.moves.writeDepartures(ctx)
		if err == nil {
			err = s.checkTargetSpace(replicas)
		}
		if err == nil {
			err = s.rounds.upload(ctx, replicas)
		}
		for _, m := range replicas {
			if spaceErr := m.spool.checkDiskUse(); err != nil && errors.Is(spaceErr, errNoSpace) {
				return permanentError{errors.Join(err, spaceErr)}
			}
		}
		return err
	})
}

// checkTargetSpace fails if the target is on the data dir's disk, and the spooled round would take space that the modules need.
func (s *stream) checkTargetSpace(replicas []*moduleReplica) error {
	if !s.shared.targetOnDataDisk.Load() {
		return nil
	}
	var size int64
	for _, m := range replicas {
		size += m.spool.fileSize + int64(len(m.spool.buf))
	}
	if errors.Is(replicas[0].spool.checkFreeSpace(size), errNoSpace) {
		return fmt.Errorf("%s is on the disk of the data dir, which is nearly full: free space, or set backup.to to another disk", s.shared.Target)
	}
	return nil
}

// writeLastRound writes the last changes of the closed stores. It then records that round in the state files, so that the next start
// can resume the generation.
func (s *stream) writeLastRound(ctx context.Context) error {
	if err := s.writeRound(ctx, taskRounds); err != nil {
		return err
	}
	_, last := s.rounds.snapshot()
	return s.shared.states.update(s.generation.Modules(), func(module string, state *archive.ModuleState) {
		if m := s.rounds.findReplica(module); m != nil && state.Generation == s.generation.ID {
			state.TXID, state.At, state.Closed = last.TXID, last.At, m.closedState
		}
	})
}

// abandon cancels the stream. For the lag, all commits from since on count as missing.
func (s *stream) abandon(since time.Time) {
	s.rounds.abandon(since)
	s.cancel(errOutdated)
}

// hasAllModules reports whether the generation covers the modules of all given stores.
func (s *stream) hasAllModules(stores map[string]*storage.DB) bool {
	for module := range stores {
		if s.rounds.findReplica(module) == nil {
			return false
		}
	}
	return true
}

// rotationReason returns why a new generation should replace this one, or "" if there is no reason.
func (s *stream) rotationReason() string {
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
		// measured at the last round, so that an idle node keeps its generation
		return "the current generation has reached its maximum age"
	}
	return ""
}

// readUsableGeneration reads a published generation. It returns nil and no error if the generation is missing or unreadable.
func readUsableGeneration(ctx context.Context, root *target.Target, id archive.ID) (*archive.Generation, error) {
	g, err := archive.Read(ctx, root, id)
	if _, unreadable := errors.AsType[*archive.UnreadableError](err); unreadable || errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // callers check for a nil generation
	}
	return g, err
}
