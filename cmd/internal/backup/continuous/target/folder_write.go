package target

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"holon/modules/storage"
)

const (
	// tempFilePrefix begins the names of files that are being written. They are at the top of the folder, where any node finds what a crash left.
	tempFilePrefix = ".holon-draft-"
	// leftoverAge is how long a draft or a lock has not changed when it counts as left by a crash.
	leftoverAge    = 10 * time.Minute
	writeChunkSize = 256 << 10
	// syncIntervalBytes keeps each sync of a large file far below stallTimeout.
	syncIntervalBytes = 16 << 20
)

var writeChunkPool = sync.Pool{New: func() any { return new([writeChunkSize]byte) }}

func (f *folder) create(ctx context.Context, name string, r io.Reader, at time.Time) error {
	op, temp, chunk := f.beginOperation(ctx), &tempFile{folder: f}, writeChunkPool.Get().(*[writeChunkSize]byte)
	defer op.end(func() {
		temp.discard()
		writeChunkPool.Put(chunk)
	})
	for {
		n, err := readFull(r, chunk[:])
		if err != nil {
			return err
		}
		last := n < writeChunkSize
		err = op.runStep(func() error {
			if err := temp.write(chunk[:n]); err != nil || !last {
				return err
			}
			return temp.publish(f.address(name), at)
		})
		if err != nil || last {
			return explainDiskError(err)
		}
	}
}

// readFull reads until p is full or r ends. Unlike io.ReadFull, it does not take a source that was cut off (io.ErrUnexpectedEOF) for a short one.
func readFull(r io.Reader, p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = r.Read(p[n:])
		n += more
	}
	if err == io.EOF { // a wrapped EOF is a failure of the source
		err = nil
	}
	return n, err
}

// tempFile is a file that does not have its name yet.
type tempFile struct {
	folder        *folder
	file          *os.File
	unsyncedBytes int
}

func (t *tempFile) open() (err error) {
	f := t.folder
	if err := f.checkMounted(); err != nil {
		return err
	}
	if !f.markerSeen.Load() {
		if err := os.WriteFile(f.address(markerFile), nil, 0o600); err != nil {
			return err
		}
		f.markerSeen.Store(true)
	}
	if now := time.Now(); now.Sub(time.Unix(f.lastSweepUnix.Load(), 0)) > leftoverAge {
		f.lastSweepUnix.Store(now.Unix())
		removeLeftovers(f.root)
	}
	t.file, err = os.OpenFile(f.address(tempFilePrefix+rand.Text()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	return err
}

// removeLeftovers ignores errors: the next sweep tries again. If it removes a draft that is in use, that write fails and is repeated.
func removeLeftovers(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), tempFilePrefix) {
			removeIfOld(filepath.Join(dir, e.Name()))
		}
	}
}

func removeIfOld(path string) {
	if info, err := os.Lstat(path); err == nil && time.Since(info.ModTime()) > leftoverAge {
		_ = os.Remove(path)
	}
}

func (t *tempFile) write(p []byte) error {
	if t.file == nil {
		if err := t.open(); err != nil {
			return err
		}
	}
	if _, err := t.file.Write(p); err != nil {
		return err
	}
	if t.unsyncedBytes += len(p); t.unsyncedBytes < syncIntervalBytes {
		return nil
	}
	t.unsyncedBytes = 0
	return t.file.Sync()
}

func (t *tempFile) discard() {
	if t.file != nil {
		_ = t.file.Close()           // publish has closed it, unless it failed
		_ = os.Remove(t.file.Name()) // or else removeLeftovers will
	}
}

// publish gives the draft its name, durably.
func (t *tempFile) publish(path string, at time.Time) error {
	if err := errors.Join(t.file.Sync(), t.file.Close()); err != nil {
		return err
	}
	// After the sync, since NFS sets the time when it flushes. Some shares refuse this; holon's restore reads the time from the content.
	_ = os.Chtimes(t.file.Name(), at, at)
	err := t.linkTo(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err = t.makeDir(filepath.Dir(path)); err == nil {
			err = t.linkTo(path)
		}
	}
	if errors.Is(err, fs.ErrExist) {
		err = checkSameContent(t.file.Name(), path)
	}
	if err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// linkTo fails with fs.ErrExist if the path is taken.
func (t *tempFile) linkTo(path string) error {
	err := t.folder.link(t.file.Name(), path)
	if !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EPERM) {
		return err
	}
	// The file system has no hard links. A rename would overwrite, so writers of one name take turns.
	lock := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".lock")
	removeIfOld(lock)
	if err := os.Mkdir(lock, 0o700); errors.Is(err, fs.ErrExist) {
		return errors.New("another process is writing this file: try again")
	} else if err != nil {
		return err
	}
	defer func() { _ = os.Remove(lock) }() // one that stays is removed when it is old
	if _, err := os.Lstat(path); err == nil {
		return fs.ErrExist
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(t.file.Name(), path)
}

// makeDir creates a folder and its parents, durably, but only below a root that is present.
func (t *tempFile) makeDir(dir string) error {
	if len(dir) <= len(t.folder.root) {
		return t.folder.checkMounted()
	}
	if err := t.makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(filepath.Dir(dir))
}

func syncDir(path string) error {
	if err := storage.SyncDir(path); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) { // some shares cannot sync a folder
		return err
	}
	return nil
}

// checkSameContent returns ErrExists if two files differ.
func checkSameContent(a, b string) error {
	var sums [2][]byte
	for i, path := range []string{a, b} {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		sum := sha256.New()
		_, err = io.Copy(sum, file)
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
		sums[i] = sum.Sum(nil)
	}
	if !bytes.Equal(sums[0], sums[1]) {
		return ErrExists
	}
	return nil
}
