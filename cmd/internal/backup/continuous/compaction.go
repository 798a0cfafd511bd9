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

// compactionLevel is a level of compaction above the single rounds.
type compactionLevel struct {
	// roundsPerFile is how many a file of the level holds. It is a multiple of the level below.
	roundsPerFile ltx.TXID
	// keepSourceRounds is for how many merged rounds the files of the level below stay, so that a restore can go to their instants.
	keepSourceRounds ltx.TXID
}

// lastFullFileEnd returns the last transaction of the level's last file that transactions up to id fill. Transaction 1 is in no level.
func (l compactionLevel) lastFullFileEnd(id ltx.TXID) ltx.TXID {
	return (id-1)/l.roundsPerFile*l.roundsPerFile + 1
}

// compactor merges the rounds of a stream, beside it. The bounds of each file follow from its level, so they are the same for all
// modules, whenever the node is killed. Files are deleted only when every module has the files that replace them.
type compactor struct {
	shared       *sharedState
	generation   *archive.Generation
	rounds       *roundWriter
	cancelStream context.CancelCauseFunc

	// mergedUpTo is how far all members have each level, as far as this run knows.
	mergedUpTo [2]ltx.TXID
}

// run compacts the generation and checks that the target still has it, until ctx ends. A failure after checkedAt causes a check.
func (c *compactor) run(ctx context.Context, checkedAt time.Time) {
	defer c.shared.failures.report(taskCompaction, nil)
	limits, checkedTXID := c.shared.limits, ltx.TXID(0)
	for pause := limits.pollInterval; wake.Sleep(ctx, pause) == nil; {
		replicas, last := c.rounds.snapshot()
		if c.shared.Replaced() || len(replicas) == 0 {
			return
		}
		err := c.compact(ctx, replicas, last.TXID)
		failed := c.shared.failures.failedSince(checkedAt) // the target may come back empty
		if age := time.Since(checkedAt); err == nil && (failed || age > limits.idleCheckInterval || age > limits.checkInterval && last.TXID != checkedTXID) {
			err = c.shared.failures.retry(ctx, taskCompaction, func(ctx context.Context) error {
				checkedTXID, checkedAt = last.TXID, time.Now()
				return c.checkGenerationExists(ctx, replicas)
			})
		}
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, errGenerationDamaged), errors.Is(err, errConflictingWriter):
			c.cancelStream(err)
			return
		case err != nil:
			pause = limits.checkInterval
		default:
			pause = limits.pollInterval
		}
		c.shared.failures.report(taskCompaction, err)
	}
}

// checkGenerationExists notices that somebody has deleted the generation, or a rule of the bucket has. Uploads would go on succeeding.
func (c *compactor) checkGenerationExists(ctx context.Context, replicas []*moduleReplica) error {
	entries, err := c.shared.Target.List(ctx, string(c.generation.ID))
	if err != nil {
		return err
	}
	if !archive.HasGenerationFile(entries) {
		return permanentError{errGenerationDamaged}
	}
	for _, m := range replicas {
		if files, err := listLTXFiles(ctx, m.client, litestream.SnapshotLevel, 0, 1); err != nil {
			return err
		} else if len(files) == 0 {
			return permanentError{errGenerationDamaged}
		}
	}
	return nil
}

func (c *compactor) compact(ctx context.Context, replicas []*moduleReplica, last ltx.TXID) error {
	for i, l := range c.shared.limits.compactionLevels {
		if last = l.lastFullFileEnd(last); last <= max(c.mergedUpTo[i], 1) {
			continue
		}
		for _, m := range replicas {
			if err := c.writeLevel(ctx, m, i+1, last); err != nil {
				return fmt.Errorf("compact the backup of module %s: %w", m.module, err)
			}
		}
		for _, m := range replicas {
			if last <= l.keepSourceRounds {
				break
			}
			old, err := listLTXFiles(ctx, m.client, i, 0, l.lastFullFileEnd(last-l.keepSourceRounds))
			if err == nil && len(old) > 0 {
				err = m.client.DeleteLTXFiles(ctx, old)
			}
			if err != nil {
				return fmt.Errorf("delete compacted files of module %s: %w", m.module, err)
			}
		}
		c.mergedUpTo[i] = last
	}
	return nil
}

// writeLevel writes the files of a level that a module lacks, up to a transaction.
func (c *compactor) writeLevel(ctx context.Context, m *moduleReplica, level int, upTo ltx.TXID) error {
	done := max(c.mergedUpTo[level-1], 1)
	existing, err := listLTXFiles(ctx, m.client, level, done+1, upTo)
	if err != nil {
		return err
	}
	if len(existing) > 0 { // they are written in order, and the first ones may be merged and deleted
		done = existing[len(existing)-1].MaxTXID
	}
	for size := c.shared.limits.compactionLevels[level-1].roundsPerFile; done < upTo; done += size {
		file, err := mergeLTXFiles(ctx, m.client, level, done+1, done+size)
		if err != nil {
			return err
		}
		c.shared.writtenBytes.Add(float64(file.Size))
	}
	return nil
}

// listLTXFiles returns the files of a level that lie within two transactions.
func listLTXFiles(ctx context.Context, replica litestream.ReplicaClient, level int, first, last ltx.TXID) ([]*ltx.FileInfo, error) {
	found, err := replica.LTXFiles(ctx, level, first, false)
	if err != nil {
		return nil, err
	}
	files, err := ltx.SliceFileIterator(found)
	return slices.DeleteFunc(files, func(f *ltx.FileInfo) bool { return f.MaxTXID > last }), err
}

// mergeLTXFiles writes one file of a level from the files below it.
func mergeLTXFiles(ctx context.Context, replica litestream.ReplicaClient, level int, first, last ltx.TXID) (*ltx.FileInfo, error) {
	sources, err := listLTXFiles(ctx, replica, level-1, first, last)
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
		return nil, fmt.Errorf("%w: transaction %s", errGenerationDamaged, next)
	}
	client := &mergeClient{ReplicaClient: replica, sources: sources}
	compactor := litestream.NewCompactor(client, slog.New(slog.DiscardHandler))
	compactor.CacheGetter = func(int) (*ltx.FileInfo, bool) { return &ltx.FileInfo{MaxTXID: first - 1}, true }
	file, err := compactor.Compact(ctx, level)
	switch {
	case errors.Is(err, target.ErrExists):
		return nil, errConflictingWriter
	case err != nil && ctx.Err() == nil && (errors.Is(err, fs.ErrNotExist) || client.mergeFailed.Load() && !client.readFailed.Load()):
		return nil, fmt.Errorf("%w: %w", errGenerationDamaged, err)
	}
	return file, err
}

// mergeClient shows Litestream's compactor only the sources of one file, since it merges all that it finds. It also tells a damaged source
// from a target that fails.
type mergeClient struct {
	litestream.ReplicaClient

	sources                 []*ltx.FileInfo
	readFailed, mergeFailed atomic.Bool
}

func (c *mergeClient) LTXFiles(context.Context, int, ltx.TXID, bool) (ltx.FileIterator, error) {
	return ltx.NewFileInfoSliceIterator(c.sources), nil
}

func (c *mergeClient) OpenLTXFile(ctx context.Context, level int, first, last ltx.TXID, offset, size int64) (io.ReadCloser, error) {
	r, err := c.ReplicaClient.OpenLTXFile(ctx, level, first, last, offset, size)
	if err != nil {
		return nil, err
	}
	return archive.WatchReads(r, func(error) { c.readFailed.Store(true) }), nil
}

func (c *mergeClient) WriteLTXFile(ctx context.Context, level int, first, last ltx.TXID, r io.Reader) (*ltx.FileInfo, error) {
	return c.ReplicaClient.WriteLTXFile(ctx, level, first, last, archive.WatchReads(io.NopCloser(r), func(error) { c.mergeFailed.Store(true) }))
}
