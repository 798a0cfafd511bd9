package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/benbjohnson/litestream"

	"holon/transport/runtime/wake"
)

// markerFile is an empty file that the first write creates at the top of the folder. If it disappears while a node runs, the disk is
// probably unmounted. Writes then fail, so that they do not fill the disk that holds the mount point.
const markerFile = ".holon-backup"

// folderBackend is the backend for a folder on a disk or a network share.
type folderBackend struct {
	root      string
	abandoned wake.InFlight
	// markerSeen is true once this process has found or created markerFile, the empty file that shows that the disk is mounted.
	markerSeen atomic.Bool
	// lastSweepUnix is when leftover temporary files were last removed, in Unix seconds.
	lastSweepUnix atomic.Int64
	link          func(oldname, newname string) error
}

func newFolderBackend(root string) *folderBackend { return &folderBackend{root: root, link: os.Link} }

func (f *folderBackend) address(name string) string {
	return filepath.Join(f.root, filepath.FromSlash(name))
}
func (f *folderBackend) levelDir(level int) string { return litestream.LTXLevelDir("", level) }

func (f *folderBackend) litestreamURL(name string) string {
	return (&url.URL{Scheme: "file", Path: f.address(name)}).String()
}

// checkMounted fails if the folder's disk seems to be unmounted: the folder is missing, or its marker file has disappeared. The error
// is never fs.ErrNotExist, which callers take to mean that a single file is missing.
func (f *folderBackend) checkMounted() error {
	markerSeen := f.markerSeen.Load() // load before the Stat, because a concurrent write may create the marker
	_, err := os.Stat(f.address(markerFile))
	switch {
	case err == nil:
		f.markerSeen.Store(true)
		return nil
	case errors.Is(err, syscall.ENOTDIR):
		return fmt.Errorf("%s is not a folder: name a folder", f.root)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if _, err := os.Stat(f.root); err != nil {
		return fmt.Errorf("the folder %s does not exist: mount its disk, or create it with mkdir", f.root)
	}
	if markerSeen {
		return fmt.Errorf("the file %s has disappeared, so the disk may no longer be mounted: mount it again; if the folder was emptied on purpose, "+
			"create that file with touch", f.address(markerFile))
	}
	return nil
}

func (f *folderBackend) sharesDisk(ctx context.Context, dir string) (bool, error) {
	var own, other syscall.Stat_t
	err := f.runOperation(ctx, func() error {
		if err := f.checkMounted(); err != nil {
			return err
		}
		for syscall.Stat(dir, &other) != nil && dir != filepath.Dir(dir) {
			dir = filepath.Dir(dir)
		}
		return syscall.Stat(f.root, &own)
	})
	return err == nil && own.Dev == other.Dev, explainDiskError(err)
}

func (f *folderBackend) list(ctx context.Context, dir, after string) ([]DirEntry, error) {
	var entries []DirEntry
	err := f.runOperation(ctx, func() error {
		found, err := os.ReadDir(f.address(dir))
		if mountErr := f.checkMounted(); mountErr != nil {
			return mountErr
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, e := range found {
			if e.Name() <= after {
				continue
			}
			switch info, err := os.Stat(filepath.Join(f.address(dir), e.Name())); {
			case errors.Is(err, fs.ErrNotExist): // deleted since ReadDir
			case err != nil:
				return err
			case info.IsDir():
				entries = append(entries, DirEntry{Name: e.Name(), Dir: true})
			default:
				entries = append(entries, DirEntry{Name: e.Name(), Size: info.Size(), Time: info.ModTime()})
			}
		}
		return nil
	})
	if err != nil {
		return nil, explainDiskError(err)
	}
	return entries, nil
}

// readChunkSize limits the bytes that one system call reads. Compaction needs a buffer of this size for each source file.
const readChunkSize = 64 << 10

func (f *folderBackend) read(ctx context.Context, name string, offset, size int64) (io.ReadCloser, error) {
	r := &fileReader{operation: f.beginOperation(ctx)}
	err := r.operation.runStep(func() (err error) {
		if r.file, err = os.Open(f.address(name)); err != nil {
			if mountErr := f.checkMounted(); mountErr != nil {
				return mountErr
			}
		}
		return err
	})
	if err != nil {
		_ = r.Close() // nothing was written
		return nil, explainDiskError(err)
	}
	if size <= 0 {
		size = math.MaxInt64 - offset
	}
	r.section = io.NewSectionReader(r.file, offset, size)
	r.chunk = make([]byte, min(size, readChunkSize))
	return r, nil
}

// fileReader reads a file with timeouts. It reads into its own buffer, because an abandoned system call may still write to the buffer
// later.
type fileReader struct {
	operation     *diskOperation
	file          *os.File
	section       io.Reader
	chunk, unread []byte
	closed        bool
}

func (r *fileReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 {
		var n int
		err := r.operation.runStep(func() (err error) {
			if n, err = r.section.Read(r.chunk); n > 0 {
				return nil
			}
			return err
		})
		if err != nil {
			return 0, err
		}
		r.unread = r.chunk[:n]
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *fileReader) Close() error {
	if !r.closed {
		r.closed = true
		r.operation.end(func() { _ = r.file.Close() }) // nothing was written
	}
	return nil
}

// removeBatchSize is the number of file removals that share one timeout.
const removeBatchSize = 100

func (f *folderBackend) remove(ctx context.Context, names []string) error {
	for batch := range slices.Chunk(names, removeBatchSize) {
		err := f.runOperation(ctx, func() error {
			for _, name := range batch {
				if err := os.Remove(f.address(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
					return err
				}
			}
			return f.checkMounted()
		})
		if err != nil {
			return explainDiskError(err)
		}
	}
	return nil
}

func (f *folderBackend) removeAll(ctx context.Context, dir string) error {
	return explainDiskError(f.runOperation(ctx, func() error {
		if err := f.checkMounted(); err != nil {
			return err
		}
		return os.RemoveAll(f.address(dir))
	}))
}

// explainDiskError adds advice for the operator to common file system errors.
func explainDiskError(err error) error {
	errno, ok := errors.AsType[syscall.Errno](err)
	if !ok {
		return err
	}
	switch errno {
	case syscall.ENOENT:
		return errno
	case syscall.ENOSPC, syscall.EDQUOT:
		return fmt.Errorf("the disk is full (%w): free space on it, or lower backup.keep", errno)
	case syscall.EACCES, syscall.EPERM:
		return fmt.Errorf("%w: give user %d access to the folder", errno, os.Geteuid())
	case syscall.EROFS:
		return fmt.Errorf("%w: mount it for writing; under systemd, add the folder to ReadWritePaths", errno)
	default:
		return err
	}
}
