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
	// errLost says that the generation cannot be restored.
	errLost = errors.New("files of the generation are missing or damaged in the target")
	// errOutdated ends a stream that has done nothing wrong.
	errOutdated = errors.New("the generation does not fit the node's modules any more")
	errReplaced = errors.New("another node has taken the place of this one")
)

// maxCatchUp is after how many rounds a generation is published although they are still slow.
const maxCatchUp = 8

// stream writes one generation.
type stream struct {
	shared      *shared
	moves       *moveRecorder
	retention   *retention
	onPublished func(*stream)

	g      *archive.Generation
	rounds *rounds
	// cancel ends the stream, for a reason.
	cancel context.CancelCauseFunc
	// began is in Unix milliseconds, 0 until it is known.
	began atomic.Int64
	// visible says that a restore may choose the generation.
	visible atomic.Bool
}

// run returns nil when it has written all that there is to write: the node stops, or all modules have left.
func (s *stream) run(ctx context.Context) error {
	start, startedAt := s.copyAll, time.Now()
	if s.visible.Load() {
		start = s.resume
	}
	if err := start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var upkeep sync.WaitGroup
	defer upkeep.Wait()
	defer cancel()
	upkeep.Go(func() { (&compactor{shared: s.shared, g: s.g, rounds: s.rounds, cancel: s.cancel}).run(ctx, startedAt) })
	tick := time.NewTicker(s.shared.Every)
	defer tick.Stop()
	for {
		if !s.rounds.lacking().IsZero() {
			if err := s.round(ctx, taskRounds); err != nil {
				return err
			}
		}
		s.shared.faults.report(taskRounds, nil)
		if s.rounds.dropLeft(); len(s.rounds.members) == 0 {
			return nil
		}
		select {
		case <-tick.C:
		case <-s.shared.stopping:
			return s.finish(ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// copyAll writes the first rounds of a new generation, and publishes it.
func (s *stream) copyAll(ctx context.Context) error {
	if err := s.shared.faults.retry(ctx, taskCopy, s.prepare); err != nil {
		return err
	}
	for range maxCatchUp {
		began := time.Now()
		if err := s.round(ctx, taskCopy); err != nil {
			return err
		}
		if time.Since(began) < s.shared.Every {
			break
		}
	}
	err := s.shared.faults.retry(ctx, taskCopy, func(ctx context.Context) error {
		if err := s.compare(ctx, s.g); err != nil {
			return err
		}
		if s.shared.Replaced() {
			return finalError{errReplaced}
		}
		s.visible.Store(true)
		return s.g.Publish(ctx)
	})
	if err != nil {
		return err
	}
	s.onPublished(s)
	return nil
}

// prepare makes room for the first copy. It fails while the target is away, so that no copy waits on the local disk meanwhile.
func (s *stream) prepare(ctx context.Context) error {
	if s.shared.Replaced() {
		return finalError{errReplaced}
	}
	if _, err := s.shared.Target.List(ctx, string(s.g.ID)); err != nil {
		return err
	}
	if err := s.lookAtDisk(ctx); err != nil {
		return err
	}
	deleted, err := s.retention.deleteUnfinished(ctx)
	if err != nil {
		return err
	}
	s.g.Began, s.g.Cluster, s.g.Moves, s.g.Topology = time.Now().UTC(), s.shared.Cluster(), s.shared.Moves().Records, s.shared.Topology()
	s.began.Store(s.g.Began.UnixMilli())
	s.g.Follows, err = s.shared.notes.begin(s.g.Modules(), s.g.ID, deleted)
	return err
}

// resume checks that the target has the generation as the last clean stop left it.
func (s *stream) resume(ctx context.Context) error {
	return s.shared.faults.retry(ctx, taskRounds, func(ctx context.Context) error {
		g, err := find(ctx, s.shared.Target, s.g.ID)
		if g == nil {
			return cmp.Or[error](err, finalError{errLost})
		}
		if !slices.Equal(g.Staying(), s.g.Modules()) {
			return finalError{errOutdated}
		}
		if err := s.compare(ctx, g); err != nil {
			return err
		}
		if err := s.lookAtDisk(ctx); err != nil {
			return err
		}
		s.began.Store(g.Began.UnixMilli())
		return s.shared.notes.update(s.g.Modules(), func(_ string, note *archive.Note) { note.Closed = "" })
	})
}

func (s *stream) lookAtDisk(ctx context.Context) error {
	same, err := s.shared.Target.SharesDisk(ctx, s.shared.DataDir)
	s.shared.sameDisk.Store(same)
	return err
}

// compare checks that the newest instant at the target is the last round.
func (s *stream) compare(ctx context.Context, g *archive.Generation) error {
	span, err := g.Span(ctx)
	switch _, last := s.rounds.state(); {
	case err != nil:
		return err
	case span.Last.TXID > last.TXID:
		return finalError{errRival}
	case span.Last.TXID < last.TXID:
		return finalError{errLost}
	}
	return nil
}

// round reads the changes and uploads them, however long that takes.
func (s *stream) round(ctx context.Context, t task) error {
	members, last := s.rounds.state()
	if len(members) == 0 {
		return nil
	}
	var rest time.Duration
	err := s.shared.faults.retry(ctx, t, func(ctx context.Context) error {
		_ = wake.Sleep(ctx, rest)
		began := time.Now()
		err := s.rounds.read(ctx, members, last)
		if err != nil && status.From(err).Code == status.Unavailable { // it has given way to a store that closes or starts
			err = s.rounds.read(ctx, members, last)
		}
		if rest = 10 * time.Since(began); errors.Is(err, storage.ErrChangesLost) { // a large read that fails must not take all the CPU
			return finalError{err}
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.shared.faults.retry(ctx, t, func(ctx context.Context) error {
		if s.shared.Replaced() {
			return finalError{errReplaced}
		}
		// Without the mark of a module that has left, a restore would not go beyond that module's last round.
		err := s.moves.writeMarks(ctx)
		if err == nil {
			err = s.checkTargetDisk(members)
		}
		if err == nil {
			err = s.rounds.upload(ctx, members)
		}
		for _, m := range members {
			if full := m.spool.inTheWay(); err != nil && errors.Is(full, errNoRoom) {
				return finalError{errors.Join(err, full)}
			}
		}
		return err
	})
}

// checkTargetDisk keeps a folder on the disk of the data dir from taking the room that the modules need.
func (s *stream) checkTargetDisk(members []*member) error {
	if !s.shared.sameDisk.Load() {
		return nil
	}
	var size int64
	for _, m := range members {
		size += m.spool.flushed + int64(len(m.spool.buf))
	}
	if errors.Is(members[0].spool.checkRoom(size), errNoRoom) {
		return fmt.Errorf("%s is on the disk of the data dir, which is nearly full: free space, or set backup.to to another disk", s.shared.Target)
	}
	return nil
}

// finish writes the last pages of the closed stores, and notes where the next start goes on.
func (s *stream) finish(ctx context.Context) error {
	if err := s.round(ctx, taskRounds); err != nil {
		return err
	}
	_, last := s.rounds.state()
	return s.shared.notes.update(s.g.Modules(), func(module string, note *archive.Note) {
		if m := s.rounds.member(module); m != nil && note.Generation == s.g.ID {
			note.TXID, note.At, note.Closed = last.TXID, last.At, m.closed
		}
	})
}

// abandon ends the stream, and has its lag count from that time on at least.
func (s *stream) abandon(since time.Time) {
	s.rounds.abandon(since)
	s.cancel(errOutdated)
}

// covers reports whether the generation has all these modules.
func (s *stream) covers(stores map[string]*storage.DB) bool {
	for module := range stores {
		if s.rounds.member(module) == nil {
			return false
		}
	}
	return true
}

// worn returns why the generation should be followed by a new one, "" if it should not.
func (s *stream) worn() string {
	_, last := s.rounds.state()
	now, began := time.Now(), s.began.Load()
	switch {
	case began == 0:
		return ""
	case last.At.Sub(now) > s.shared.limits.clockStep:
		return "the clock was set back"
	case last.TXID > s.shared.limits.rounds:
		return fmt.Sprintf("the last one has more than %d rounds", s.shared.limits.rounds)
	case last.At.Sub(time.UnixMilli(began)) > s.shared.limits.age: // so an idle node keeps its generation
		return "the last one is old"
	}
	return ""
}

// find returns nil, and no error, for a generation that a restore cannot use.
func find(ctx context.Context, root *target.Target, id archive.ID) (*archive.Generation, error) {
	g, err := archive.Read(ctx, root, id)
	if _, unreadable := errors.AsType[*archive.UnreadableError](err); unreadable || errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // as the comment says
	}
	return g, err
}
