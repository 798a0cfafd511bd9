package continuous

import (
	"cmp"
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
	"holon/transport/runtime/wake"
)

// compactionLevel configures one step of merging small backup files into larger files. Level 0 holds the unmerged files, and needs no
// compactionLevel.
type compactionLevel struct {
	// roundsPerFile is how many rounds (batches of changed pages) are merged into each file of this level. It is a multiple of
	// roundsPerFile of the level below.
	roundsPerFile ltx.TXID
	// keepSourceRounds delays the deletion of merged source files by this many rounds (uploads of changes). While those files exist, a
	// restore can choose among more points in time.
	keepSourceRounds ltx.TXID
}

// roundDownToFileBoundary rounds a transaction ID down to the end of a merged file of this level. With 60 transactions in a file,
// files end at 61, 121 and so on, because transaction 1 is the full copy and is never merged.
func (l compactionLevel) roundDownToFileBoundary(id ltx.TXID) ltx.TXID {
	return (id-1)/l.roundsPerFile*l.roundsPerFile + 1
}

// compactor merges small backup files into larger files, while new changes are still being uploaded. It works on one generation (a
// full copy plus later changes), and also checks that this generation has not been deleted.
//
// The range of transactions in a file depends only on its level. So all modules have the same ranges, even after a crash. Source files
// are deleted only when every module has the merged files that replace them.
type compactor struct {
	shared       *writerDependencies
	generation   *archive.Generation
	rounds       *changeUploader
	cancelWriter context.CancelCauseFunc

	// mergedUpTo holds, for each compaction level, the last transaction that is merged for all modules. It starts at zero in each
	// process.
	mergedUpTo [2]ltx.TXID
}

// run merges backup files until ctx ends. It also checks periodically that the backup has not been deleted. It checks early if any
// backup task has failed since the last check, which was at checkedAt.
//
// If files are damaged, or another node writes to the same folder, run cancels the generationWriter.
func (c *compactor) run(ctx context.Context, checkedAt time.Time) {
	defer c.shared.failures.recordResult(taskCompaction, nil)
	limits, checkedTXID := c.shared.limits, ltx.TXID(0)
	for pause := limits.pollInterval; wake.Sleep(ctx, pause) == nil; {
		modules, last := c.rounds.snapshot()
		if c.shared.Replaced() || len(modules) == 0 {
			return
		}
		err := c.compact(ctx, modules, last.TXID)
		failed := c.shared.failures.failedSince(checkedAt) // the target may be empty after an outage
		if age := time.Since(checkedAt); err == nil && (failed || age > limits.idleCheckInterval || age > limits.checkInterval && last.TXID != checkedTXID) {
			err = c.shared.failures.retry(ctx, taskCompaction, func(ctx context.Context) error {
				checkedTXID, checkedAt = last.TXID, time.Now()
				return c.checkGenerationExists(ctx, modules)
			})
		}
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, errGenerationDamaged), errors.Is(err, errConflictingWriter):
			c.cancelWriter(err)
			return
		case err != nil:
			pause = limits.checkInterval
		default:
			pause = limits.pollInterval
		}
		c.shared.failures.recordResult(taskCompaction, err)
	}
}

// checkGenerationExists fails if generation.json or a module's full copy is missing. A person or a lifecycle rule of the bucket may
// have deleted them, and uploads would still succeed.
func (c *compactor) checkGenerationExists(ctx context.Context, modules []*moduleBackup) error {
	entries, err := c.shared.Target.List(ctx, string(c.generation.ID))
	if err != nil || !archive.HasGenerationFile(entries) {
		return cmp.Or[error](err, permanentError{errGenerationDamaged})
	}
	for _, m := range modules {
		if files, err := listLTXFiles(ctx, m.client, litestream.SnapshotLevel, 0, 1); err != nil || len(files) == 0 {
			return cmp.Or[error](err, permanentError{errGenerationDamaged})
		}
	}
	return nil
}

// compact merges the backup files up to the given transaction, at every level. It then deletes the merged source files that are old
// enough.
func (c *compactor) compact(ctx context.Context, modules []*moduleBackup, last ltx.TXID) error {
	for i, l := range c.shared.limits.compactionLevels {
		if last = l.roundDownToFileBoundary(last); last <= max(c.mergedUpTo[i], 1) {
			continue
		}
		for _, m := range modules {
			if err := c.writeMergedFiles(ctx, m, i+1, last); err != nil {
				return fmt.Errorf("compact the backup of module %s: %w", m.module, err)
			}
		}
		for _, m := range modules {
			if last <= l.keepSourceRounds {
				break
			}
			old, err := listLTXFiles(ctx, m.client, i, 0, l.roundDownToFileBoundary(last-l.keepSourceRounds))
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

// writeMergedFiles writes a module's missing merged files at one compaction level, up to the transaction upTo.
func (c *compactor) writeMergedFiles(ctx context.Context, m *moduleBackup, level int, upTo ltx.TXID) error {
	done := max(c.mergedUpTo[level-1], 1)
	existing, err := listLTXFiles(ctx, m.client, level, done+1, upTo)
	if err != nil {
		return err
	}
	if len(existing) > 0 { // files are written in order, and the earliest may already be merged and deleted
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

// listLTXFiles returns the files of a level whose transactions all lie between first and last.
func listLTXFiles(ctx context.Context, replica litestream.ReplicaClient, level int, first, last ltx.TXID) ([]*ltx.FileInfo, error) {
	found, err := replica.LTXFiles(ctx, level, first, false)
	if err != nil {
		return nil, err
	}
	files, err := ltx.SliceFileIterator(found)
	return slices.DeleteFunc(files, func(f *ltx.FileInfo) bool { return f.MaxTXID > last }), err
}

// mergeLTXFiles merges the transactions from first to last into one file of the given level. It reads them from the level below.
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
	client := &compactionClient{ReplicaClient: replica, sources: sources}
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

// compactionClient makes Litestream's compactor write exactly one merged file. It lists only the sources of that file, because the
// compactor merges every file that it finds.
//
// It also records whether reading or merging failed. If merging failed although every source could be read, a source is damaged.
type compactionClient struct {
	litestream.ReplicaClient

	sources                 []*ltx.FileInfo
	readFailed, mergeFailed atomic.Bool
}

func (c *compactionClient) LTXFiles(context.Context, int, ltx.TXID, bool) (ltx.FileIterator, error) {
	return ltx.NewFileInfoSliceIterator(c.sources), nil
}

func (c *compactionClient) OpenLTXFile(ctx context.Context, level int, first, last ltx.TXID, offset, size int64) (io.ReadCloser, error) {
	r, err := c.ReplicaClient.OpenLTXFile(ctx, level, first, last, offset, size)
	if err != nil {
		return nil, err
	}
	return archive.WithReadErrorCallback(r, func(error) { c.readFailed.Store(true) }), nil
}

func (c *compactionClient) WriteLTXFile(ctx context.Context, level int, first, last ltx.TXID, r io.Reader) (*ltx.FileInfo, error) {
	return c.ReplicaClient.WriteLTXFile(ctx, level, first, last, archive.WithReadErrorCallback(io.NopCloser(r), func(error) { c.mergeFailed.Store(true) }))
}
