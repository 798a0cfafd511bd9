package archive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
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

	"holon/modules/storage"
	"holon/modules/storage/backup"
	"holon/modules/storage/eventlog"
)

// parallelModules are fetched at a time. Each has a stream open for every file that it needs. They are not fetched one by one,
// because a running node soon deletes the newest files, and does not disturb a reader that has them open.
const parallelModules = 4

// Progress is told how many bytes of the backup have been read. Calls do not overlap.
type Progress func(done, total int64)

// Fetch writes the databases of the instant into dir, which only this user may read, and checks them in full. If a running node
// compacts the instant away meanwhile, Fetch chooses again and changes c. progress may be nil.
//
// Errors: *DamagedError, *backup.NoSpaceError, those of Choose, of the target and of the file system.
func (c *Choice) Fetch(ctx context.Context, dir string, progress Progress) (backup.Manifest, error) {
	for lost := 1; ; {
		err := c.download(ctx, dir, progress)
		if err == nil {
			return c.describe(ctx, dir)
		}
		if _, local := errors.AsType[*backup.NoSpaceError](err); local || ctx.Err() != nil || isBelow(err, dir) {
			return backup.Manifest{}, errors.Join(err, ctx.Err())
		}
		if !gone(err) {
			err = c.avoidDamage(ctx, err)
		}
		if gone(err) && lost < attempts {
			lost, err = lost+1, c.chooseAgain(ctx)
		}
		if err != nil {
			return backup.Manifest{}, err
		}
	}
}

// isBelow reports an error of the file system in dir.
func isBelow(err error, dir string) bool {
	e, ok := errors.AsType[*fs.PathError](err)
	return ok && strings.HasPrefix(e.Path, dir)
}

// avoidDamage looks for the files that made a download fail. It returns nil if other files lead to the same instant.
func (c *Choice) avoidDamage(ctx context.Context, failure error) error {
	found, err := c.index.sift(ctx, c.Instant.TXID, map[string]bool{})
	switch {
	case gone(err):
		return err
	case err != nil || len(found) == 0:
		return failure
	case !slices.Contains(c.index.common(), c.Instant.TXID):
		return c.damaged(ctx, strings.Join(found, "; "))
	}
	c.Skipped = append(c.Skipped, found...)
	return nil
}

// chooseAgain lists the files again, and keeps the instant if they still have it.
func (c *Choice) chooseAgain(ctx context.Context) error {
	if err := c.index.listAll(ctx); err != nil || slices.Contains(c.index.common(), c.Instant.TXID) {
		return err
	}
	return c.find(ctx)
}

// download restores each module with Litestream.
func (c *Choice) download(ctx context.Context, dir string, progress Progress) error {
	for _, module := range c.Modules {
		if err := os.Remove(filepath.Join(dir, storage.FileOf(module))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	total, err := c.measure(ctx, dir)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	var done int64
	read := func(n int) {
		mu.Lock()
		defer mu.Unlock()
		if done += int64(n); progress != nil {
			progress(min(done, total), total)
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelModules)
	for _, module := range c.Modules {
		group.Go(func() error {
			path := filepath.Join(dir, storage.FileOf(module))
			err := litestream.NewReplicaWithClient(nil, c.index.replica(module, read)).Restore(ctx, litestream.RestoreOptions{OutputPath: path, TXID: c.Instant.TXID})
			if err != nil {
				return fmt.Errorf("restore module %s from %s: %w", module, c.Generation.Address(), err)
			}
			return os.Chmod(path, 0o600)
		})
	}
	return group.Wait()
}

// spare is the room that a restore needs beside the databases and 1/64 of them, for journals and the file system.
const spare = 1 << 20

// measure returns how many bytes are to be read, and checks that dir has room for the databases.
func (c *Choice) measure(ctx context.Context, dir string) (total int64, err error) {
	for _, module := range c.Modules {
		plan, err := litestream.CalcRestorePlan(ctx, c.index.replica(module, nil), c.Instant.TXID, time.Time{}, slog.New(slog.DiscardHandler))
		if err != nil {
			return 0, err
		}
		for _, f := range plan {
			total += f.Size
		}
	}
	need, err := c.index.size(ctx, c.Instant.TXID)
	if err != nil {
		return 0, err
	}
	free, err := storage.Free(dir)
	if need += need/64 + spare; err == nil && free < need {
		err = &backup.NoSpaceError{Dir: dir, Need: need, Free: free}
	}
	return total, err
}

// describe checks the databases and says what they hold.
func (c *Choice) describe(ctx context.Context, dir string) (backup.Manifest, error) {
	g := c.Generation
	m := backup.Manifest{Format: backup.Format, Holon: g.Release, Node: g.ID.Node(), TakenAt: c.Instant.At}
	for _, module := range c.Modules {
		s, err := examine(ctx, dir, module)
		if err == nil && s.StoreID != g.Stores[module] {
			err = &backup.DamagedError{Dir: g.Address(), Err: fmt.Errorf("module %s is store %s, but %s says %s", module, s.StoreID, GenerationFile, g.Stores[module])}
		}
		if errors.Is(err, storage.ErrCorrupt) {
			err = &backup.DamagedError{Dir: g.Address(), Err: fmt.Errorf("its files are whole, but give a damaged database at %s: %w", stamp(c.Instant.At), err)}
		}
		if err != nil {
			return backup.Manifest{}, err
		}
		m.Stores = append(m.Stores, s)
	}
	return m, nil
}

func examine(ctx context.Context, dir, module string) (backup.Store, error) {
	path := filepath.Join(dir, storage.FileOf(module))
	has, err := storage.Examine(ctx, path, module)
	if err != nil {
		return backup.Store{}, err
	}
	s := backup.Store{Module: module, File: storage.FileOf(module), StoreID: has.StoreID, Schema: has.Schema, Rows: has.Rows}
	err = storage.View(ctx, path, module, func(ctx context.Context, db storage.DBTX) (err error) {
		s.Summary, err = eventlog.Summary(ctx, db)
		return err
	})
	if err != nil {
		return backup.Store{}, err
	}
	f, err := os.Open(path)
	if err != nil {
		return backup.Store{}, err
	}
	defer func() { _ = f.Close() }() // it is only read
	sum := sha256.New()
	s.Bytes, err = io.Copy(sum, f)
	s.SHA256 = hex.EncodeToString(sum.Sum(nil))
	return s, err
}
