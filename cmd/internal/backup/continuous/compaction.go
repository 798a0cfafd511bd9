package continuous

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/superfly/ltx"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/transport/wake"
)

// level is a level of compaction above the single rounds.
type level struct {
	// rounds is how many a file of the level holds. It is a multiple of the level below.
	rounds ltx.TXID
	// keepBelow is for how many merged rounds the files of the level below stay, so that a restore can go to their instants.
	keepBelow ltx.TXID
}

// end returns the last transaction of the level's last file that transactions up to id fill. Transaction 1 is in no level.
func (l level) end(id ltx.TXID) ltx.TXID { return (id-1)/l.rounds*l.rounds + 1 }

// compactor merges the rounds of a stream, beside it. The bounds of each file follow from its level, so they are the same for all
// modules, whenever the node is killed. Files are deleted only when every module has the files that replace them.
type compactor struct {
	shared *shared
	g      *archive.Generation
	rounds *rounds
	cancel context.CancelCauseFunc

	// merged is how far all members have each level, as far as this run knows.
	merged [2]ltx.TXID
}

// run compacts the generation and checks that the target still has it, until ctx ends. A failure after checkedAt causes a check.
func (c *compactor) run(ctx context.Context, checkedAt time.Time) {
	defer c.shared.faults.report(taskCompaction, nil)
	limits, checked := c.shared.limits, ltx.TXID(0)
	for pause := limits.look; wake.Sleep(ctx, pause) == nil; {
		members, last := c.rounds.state()
		if c.shared.Replaced() || len(members) == 0 {
			return
		}
		err := c.compact(ctx, members, last.TXID)
		failed := c.shared.faults.failedSince(checkedAt) // the target may come back empty
		if age := time.Since(checkedAt); err == nil && (failed || age > limits.checkIdle || age > limits.check && last.TXID != checked) {
			err = c.shared.faults.retry(ctx, taskCompaction, func(ctx context.Context) error {
				checked, checkedAt = last.TXID, time.Now()
				return c.check(ctx, members)
			})
		}
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, errLost), errors.Is(err, errRival):
			c.cancel(err)
			return
		case err != nil:
			pause = limits.check
		default:
			pause = limits.look
		}
		c.shared.faults.report(taskCompaction, err)
	}
}

// check notices that somebody has deleted the generation, or a rule of the bucket has. Uploads would go on succeeding.
func (c *compactor) check(ctx context.Context, members []*member) error {
	entries, err := c.shared.Target.List(ctx, string(c.g.ID))
	if err != nil {
		return err
	}
	if !archive.HasGenerationFile(entries) {
		return finalError{errLost}
	}
	for _, m := range members {
		if files, err := list(ctx, m.replica, litestream.SnapshotLevel, 0, 1); err != nil {
			return err
		} else if len(files) == 0 {
			return finalError{errLost}
		}
	}
	return nil
}

func (c *compactor) compact(ctx context.Context, members []*member, last ltx.TXID) error {
	for i, l := range c.shared.limits.levels {
		if last = l.end(last); last <= max(c.merged[i], 1) {
			continue
		}
		for _, m := range members {
			if err := c.fill(ctx, m, i+1, last); err != nil {
				return fmt.Errorf("compact the backup of module %s: %w", m.module, err)
			}
		}
		for _, m := range members {
			if last <= l.keepBelow {
				break
			}
			old, err := list(ctx, m.replica, i, 0, l.end(last-l.keepBelow))
			if err == nil && len(old) > 0 {
				err = m.replica.DeleteLTXFiles(ctx, old)
			}
			if err != nil {
				return fmt.Errorf("delete compacted files of module %s: %w", m.module, err)
			}
		}
		c.merged[i] = last
	}
	return nil
}

// fill writes the files of a level that a module lacks, up to a transaction.
func (c *compactor) fill(ctx context.Context, m *member, level int, upTo ltx.TXID) error {
	done := max(c.merged[level-1], 1)
	have, err := list(ctx, m.replica, level, done+1, upTo)
	if err != nil {
		return err
	}
	if len(have) > 0 { // they are written in order, and the first ones may be merged and deleted
		done = have[len(have)-1].MaxTXID
	}
	for size := c.shared.limits.levels[level-1].rounds; done < upTo; done += size {
		file, err := merge(ctx, m.replica, level, done+1, done+size)
		if err != nil {
			return err
		}
		c.shared.written.Add(float64(file.Size))
	}
	return nil
}

// list returns the files of a level that lie within two transactions.
func list(ctx context.Context, replica litestream.ReplicaClient, level int, first, last ltx.TXID) ([]*ltx.FileInfo, error) {
	found, err := replica.LTXFiles(ctx, level, first, false)
	if err != nil {
		return nil, err
	}
	files, err := ltx.SliceFileIterator(found)
	return slices.DeleteFunc(files, func(f *ltx.FileInfo) bool { return f.MaxTXID > last }), err
}

// merge writes one file of a level from the files below it.
func merge(ctx context.Context, replica litestream.ReplicaClient, level int, first, last ltx.TXID) (*ltx.FileInfo, error) {
	sources, err := list(ctx, replica, level-1, first, last)
	if err != nil {
		return nil, err
	}
	next := first
	for _, f := range sources {
		if f.MinTXID == next {
			next = f.MaxTXID + 1
		}
	}
	if next != last+1 {
		return nil, fmt.Errorf("%w: transaction %s", errLost, next)
	}
	view := &window{ReplicaClient: replica, sources: sources}
	compactor := litestream.NewCompactor(view, slog.New(slog.DiscardHandler))
	compactor.CacheGetter = func(int) (*ltx.FileInfo, bool) { return &ltx.FileInfo{MaxTXID: first - 1}, true }
	file, err := compactor.Compact(ctx, level)
	switch {
	case errors.Is(err, target.ErrExists):
		return nil, errRival
	case err != nil && ctx.Err() == nil && (errors.Is(err, fs.ErrNotExist) || view.mergeFailed.Load() && !view.readFailed.Load()):
		return nil, fmt.Errorf("%w: %w", errLost, err)
	}
	return file, err
}

// window shows Litestream's compactor only the sources of one file, since it merges all that it finds. It also tells a damaged source
// from a target that fails.
type window struct {
	litestream.ReplicaClient

	sources                 []*ltx.FileInfo
	readFailed, mergeFailed atomic.Bool
}

func (w *window) LTXFiles(context.Context, int, ltx.TXID, bool) (ltx.FileIterator, error) {
	return ltx.NewFileInfoSliceIterator(w.sources), nil
}

func (w *window) OpenLTXFile(ctx context.Context, level int, first, last ltx.TXID, offset, size int64) (io.ReadCloser, error) {
	r, err := w.ReplicaClient.OpenLTXFile(ctx, level, first, last, offset, size)
	if err != nil {
		return nil, err
	}
	return archive.WatchReads(r, func(error) { w.readFailed.Store(true) }), nil
}

func (w *window) WriteLTXFile(ctx context.Context, level int, first, last ltx.TXID, r io.Reader) (*ltx.FileInfo, error) {
	return w.ReplicaClient.WriteLTXFile(ctx, level, first, last, archive.WatchReads(io.NopCloser(r), func(error) { w.mergeFailed.Store(true) }))
}
