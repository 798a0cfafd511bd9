package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/benbjohnson/litestream"
	"golang.org/x/sync/errgroup"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/work/eventlog"
)

// maxParallelDownloads limits how many modules are downloaded at once, because each download keeps all its files open.
//
// Parallel downloads open the newest files sooner, before a running node merges and deletes them. An open file stays readable.
const maxParallelDownloads = 4

// ProgressFunc receives the number of bytes downloaded so far, and the total. It is never called concurrently.
type ProgressFunc func(done, total int64)

// Fetch downloads the databases into dir, and checks them completely. Only the current user can read the files. progress may be nil.
//
// A running node may meanwhile merge files, so that the chosen point in time is no longer available. Fetch then chooses another point
// and updates p.
//
// The error is a *DamagedError, a *backup.NoSpaceError, an error of [History.FindRestorePoint], or a failure of the backup storage or
// the file system.
func (p *RestorePoint) Fetch(ctx context.Context, dir string, progress ProgressFunc) (backup.Manifest, error) {
	for attempt := 1; ; {
		err := p.download(ctx, dir, progress)
		if err == nil {
			return p.buildManifest(ctx, dir)
		}
		if _, local := errors.AsType[*backup.NoSpaceError](err); local || ctx.Err() != nil || isFileErrorInDir(err, dir) {
			return backup.Manifest{}, errors.Join(err, ctx.Err())
		}
		if !isFileDeletedError(err) {
			err = p.skipDamagedFiles(ctx, err)
		}
		if isFileDeletedError(err) && attempt < maxReadAttempts {
			attempt, err = attempt+1, p.relistFiles(ctx)
		}
		if err != nil {
			return backup.Manifest{}, err
		}
	}
}

// isFileErrorInDir reports whether err is a file system error about a path in dir.
func isFileErrorInDir(err error, dir string) bool {
	e, ok := errors.AsType[*fs.PathError](err)
	return ok && strings.HasPrefix(e.Path, dir)
}

// skipDamagedFiles finds the damaged files that made a download fail, and excludes them. It returns nil if the same point in time can
// be restored from other files.
func (p *RestorePoint) skipDamagedFiles(ctx context.Context, failure error) error {
	problems, err := p.index.dropDamagedFiles(ctx, p.Instant.TXID, map[string]bool{})
	switch {
	case isFileDeletedError(err):
		return err
	case err != nil || len(problems) == 0:
		return failure
	case !slices.Contains(p.index.restorableTXIDs(), p.Instant.TXID):
		return p.newDamagedError(ctx, strings.Join(problems, "; "))
	}
	p.SkippedFiles = append(p.SkippedFiles, problems...)
	return nil
}

// relistFiles lists the backup files again. If the chosen point in time is no longer available, it chooses a new point.
func (p *RestorePoint) relistFiles(ctx context.Context) error {
	if err := p.index.listAll(ctx); err != nil || slices.Contains(p.index.restorableTXIDs(), p.Instant.TXID) {
		return err
	}
	return p.choosePointInTime(ctx)
}

// download restores each module with Litestream.
func (p *RestorePoint) download(ctx context.Context, dir string, progress ProgressFunc) error {
	for _, module := range p.Modules {
		if err := os.Remove(filepath.Join(dir, store.FileOf(module))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	total, err := p.planDownload(ctx, dir)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	var done int64
	onRead := func(n int) {
		mu.Lock()
		defer mu.Unlock()
		if done += int64(n); progress != nil {
			progress(min(done, total), total)
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelDownloads)
	for _, module := range p.Modules {
		group.Go(func() error {
			path := filepath.Join(dir, store.FileOf(module))
			err := litestream.NewReplicaWithClient(nil, p.index.replicaClient(module, onRead)).Restore(ctx, litestream.RestoreOptions{OutputPath: path, TXID: p.Instant.TXID})
			if err != nil {
				return fmt.Errorf("restore module %s from %s: %w", module, p.Generation.Address(), err)
			}
			return os.Chmod(path, 0o600)
		})
	}
	return group.Wait()
}

// planDownload returns the number of bytes to download, and checks that dir has enough free space for the databases.
func (p *RestorePoint) planDownload(ctx context.Context, dir string) (total int64, err error) {
	for _, module := range p.Modules {
		plan, err := litestream.CalcRestorePlan(ctx, p.index.replicaClient(module, func(int) {}), p.Instant.TXID, time.Time{}, slog.New(slog.DiscardHandler))
		if err != nil {
			return 0, err
		}
		for _, f := range plan {
			total += f.Size
		}
	}
	need, err := p.index.totalDatabaseSizeAt(ctx, p.Instant.TXID)
	if err != nil {
		return 0, err
	}
	return total, backup.CheckFreeSpace(dir, need, 0)
}

// buildManifest checks the downloaded databases and returns their manifest.
func (p *RestorePoint) buildManifest(ctx context.Context, dir string) (backup.Manifest, error) {
	g := p.Generation
	m := backup.Manifest{Format: backup.Format, Holon: g.Release, Node: g.ID.Node(), TakenAt: p.Instant.At}
	for _, module := range p.Modules {
		s, err := backup.DescribeStore(ctx, dir, module, eventlog.Summary)
		if err == nil && s.StoreID != g.Stores[module] {
			err = &backup.DamagedError{Dir: g.Address(), Err: fmt.Errorf("the database of module %s has store id %s, but %s lists %s", module, s.StoreID, GenerationFile, g.Stores[module])}
		}
		if errors.Is(err, store.ErrCorrupt) {
			err = &backup.DamagedError{Dir: g.Address(), Err: fmt.Errorf("its files pass their checksums, but the database as of %s is damaged: %w", formatTime(p.Instant.At), err)}
		}
		if err != nil {
			return backup.Manifest{}, err
		}
		m.Stores = append(m.Stores, s)
	}
	return m, nil
}
