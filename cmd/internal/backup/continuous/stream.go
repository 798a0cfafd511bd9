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
	// errGenerationDamaged says that the generation cannot be restored.
	errGenerationDamaged = errors.New("files of the generation are missing or damaged in the target")
	// errOutdated ends a stream that has done nothing wrong.
	errOutdated = errors.New("the generation does not fit the node's modules any more")
	errReplaced = errors.New("another node has taken the place of this one")
)

// maxCatchUpRounds is after how many rounds a generation is published although they are still slow.
const maxCatchUpRounds = 8

// stream writes one generation.
type stream struct {
	shared      *sharedState
	moves       *moveRecorder
	retention   *retention
	onPublished func(*stream)

	generation *archive.Generation
	rounds     *roundWriter
	// cancel ends the stream, for a reason.
	cancel context.CancelCauseFunc
	// beganUnixMilli is in Unix milliseconds, 0 until it is known.
	beganUnixMilli atomic.Int64
	// mayBePublished says that a restore may choose the generation.
	mayBePublished atomic.Bool
}

// run returns nil when it has written all that there is to write: the node stops, or all modules have left.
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
	compaction.Go(func() {
		(&compactor{shared: s.shared, generation: s.generation, rounds: s.rounds, cancelStream: s.cancel}).run(ctx, startedAt)
	})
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

// writeFullCopy writes the first rounds of a new generation, and publishes it.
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

// prepareFullCopy makes room for the first copy. It fails while the target is away, so that no copy waits on the local disk meanwhile.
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

// resume checks that the target has the generation as the last clean stop left it.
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

func (s *stream) detectSharedDisk(ctx context.Context) error {
	same, err := s.shared.Target.SharesDisk(ctx, s.shared.DataDir)
	s.shared.targetOnDataDisk.Store(same)
	return err
}

// checkLastRound checks that the newest instant at the target is the last round.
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

// writeRound reads the changes and uploads them, however long that takes.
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
		if err != nil && status.From(err).Code == status.Unavailable { // it has given way to a store that closes or starts
			err = s.rounds.spoolChanges(ctx, replicas, last)
		}
		if backoff = 10 * time.Since(began); errors.Is(err, storage.ErrChangesLost) { // a large read that fails must not take all the CPU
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
		// Without the mark of a module that has left, a restore would not go beyond that module's last round.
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

// checkTargetSpace keeps a folder on the disk of the data dir from taking the room that the modules need.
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

// writeLastRound writes the last pages of the closed stores, and notes where the next start goes on.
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

// abandon ends the stream, and has its lag count from that time on at least.
func (s *stream) abandon(since time.Time) {
	s.rounds.abandon(since)
	s.cancel(errOutdated)
}

// hasAllModules reports whether the generation has all these modules.
func (s *stream) hasAllModules(stores map[string]*storage.DB) bool {
	for module := range stores {
		if s.rounds.findReplica(module) == nil {
			return false
		}
	}
	return true
}

// rotationReason returns why the generation should be followed by a new one, "" if it should not.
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
	case last.At.Sub(time.UnixMilli(began)) > s.shared.limits.maxGenerationAge: // so an idle node keeps its generation
		return "the current generation has reached its maximum age"
	}
	return ""
}

// readUsableGeneration returns nil, and no error, for a generation that a restore cannot use.
func readUsableGeneration(ctx context.Context, root *target.Target, id archive.ID) (*archive.Generation, error) {
	g, err := archive.Read(ctx, root, id)
	if _, unreadable := errors.AsType[*archive.UnreadableError](err); unreadable || errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // as the comment says
	}
	return g, err
}
