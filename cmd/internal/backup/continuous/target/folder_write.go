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

	"holon/modules/runtime/db/disk"
)

const (
	// tempFilePrefix starts the name of a file that is still being written. Such files are at the top of the folder, so that any node
	// can remove them after a crash.
	tempFilePrefix = ".holon-draft-"
	// leftoverAge is the time without change after which a temporary file or a lock counts as left over from a crash.
	leftoverAge    = 10 * time.Minute
	writeChunkSize = 256 << 10
	// syncIntervalBytes is how much of a large file is written between two syncs, so that no sync comes close to stallTimeout.
	syncIntervalBytes = 16 << 20
)

var writeChunkPool = sync.Pool{New: func() any { return new([writeChunkSize]byte) }}

// create writes r to a temporary file, and then gives that file its final name. So the file appears complete or not at all.
func (f *folderBackend) create(ctx context.Context, name string, r io.Reader, at time.Time) error {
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
			return temp.moveIntoPlace(f.address(name), at)
		})
		if err != nil || last {
			return explainDiskError(err)
		}
	}
}

// readFull reads until p is full or r ends. Unlike io.ReadFull, it returns nil at the end of r. So io.ErrUnexpectedEOF always means
// that the source was truncated.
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

// tempFile is a file that is being written, and does not have its final name yet.
type tempFile struct {
	folder        *folderBackend
	file          *os.File
	unsyncedBytes int
}

// open creates the temporary file. It also creates the folder's marker file if necessary, and occasionally removes temporary files
// that a crash has left.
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
		removeOldTempFiles(f.root)
	}
	t.file, err = os.OpenFile(f.address(tempFilePrefix+rand.Text()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	return err
}

// removeOldTempFiles removes old temporary files. It ignores errors, because the next sweep tries again. If it removes a file that is
// still in use, that write fails and is retried.
func removeOldTempFiles(dir string) {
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
		_ = t.file.Close()           // already closed, unless moveIntoPlace failed or was not called
		_ = os.Remove(t.file.Name()) // after a failure, removeOldTempFiles removes the file
	}
}

// moveIntoPlace durably gives the temporary file its final path. If a file with other content is there already, the error is ErrExists.
func (t *tempFile) moveIntoPlace(path string, modTime time.Time) error {
	if err := errors.Join(t.file.Sync(), t.file.Close()); err != nil {
		return err
	}
	// Set the time after the sync, because NFS overwrites it when it flushes. Some shares refuse this call, which is harmless: a
	// restore reads the time from the file's header.
	_ = os.Chtimes(t.file.Name(), modTime, modTime)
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

// linkTo makes the file appear at path. It fails with fs.ErrExist if path exists.
func (t *tempFile) linkTo(path string) error {
	err := t.folder.link(t.file.Name(), path)
	if !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EPERM) {
		return err
	}
	// The file system has no hard links. A rename would overwrite an existing file, so writers of the same name take a lock.
	lock := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".lock")
	removeIfOld(lock)
	if err := os.Mkdir(lock, 0o700); errors.Is(err, fs.ErrExist) {
		return errors.New("another process is writing this file: try again")
	} else if err != nil {
		return err
	}
	defer func() { _ = os.Remove(lock) }() // a lock that remains is removed after leftoverAge
	if _, err := os.Lstat(path); err == nil {
		return fs.ErrExist
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(t.file.Name(), path)
}

// makeDir durably creates a folder and its parents. It never creates the backup's root folder.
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
	if err := disk.SyncDir(path); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) { // some shares cannot sync a folder
		return err
	}
	return nil
}

// checkSameContent returns ErrExists if two files differ.
func checkSameContent(pathA, pathB string) error {
	var sums [2][]byte
	for i, path := range []string{pathA, pathB} {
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
