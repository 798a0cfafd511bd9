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
	// draftPrefix begins the names of files that are being written. They are at the top of the folder, where any node finds what a crash left.
	draftPrefix = ".holon-draft-"
	// leftoverAge is how long a draft or a lock has not changed when it counts as left by a crash.
	leftoverAge = 10 * time.Minute
	writeChunk  = 256 << 10
	// syncEvery keeps each sync of a large file far below stallLimit.
	syncEvery = 16 << 20
)

var writeChunks = sync.Pool{New: func() any { return new([writeChunk]byte) }}

func (f *folder) create(ctx context.Context, name string, r io.Reader, at time.Time) error {
	j, d, chunk := f.begin(ctx), &draft{folder: f}, writeChunks.Get().(*[writeChunk]byte)
	defer j.end(func() {
		d.discard()
		writeChunks.Put(chunk)
	})
	for {
		n, err := fill(r, chunk[:])
		if err != nil {
			return err
		}
		last := n < writeChunk
		err = j.step(func() error {
			if err := d.write(chunk[:n]); err != nil || !last {
				return err
			}
			return d.publish(f.address(name), at)
		})
		if err != nil || last {
			return explainDisk(err)
		}
	}
}

// fill reads until p is full or r ends. Unlike io.ReadFull, it does not take a source that was cut off (io.ErrUnexpectedEOF) for a short one.
func fill(r io.Reader, p []byte) (n int, err error) {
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

// draft is a file that does not have its name yet.
type draft struct {
	folder   *folder
	file     *os.File
	unsynced int
}

func (d *draft) open() (err error) {
	f := d.folder
	if err := f.present(); err != nil {
		return err
	}
	if !f.marked.Load() {
		if err := os.WriteFile(f.address(markerName), nil, 0o600); err != nil {
			return err
		}
		f.marked.Store(true)
	}
	if now := time.Now(); now.Sub(time.Unix(f.swept.Load(), 0)) > leftoverAge {
		f.swept.Store(now.Unix())
		removeLeftovers(f.root)
	}
	d.file, err = os.OpenFile(f.address(draftPrefix+rand.Text()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	return err
}

// removeLeftovers ignores errors: the next sweep tries again. If it removes a draft that is in use, that write fails and is repeated.
func removeLeftovers(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), draftPrefix) {
			removeIfOld(filepath.Join(dir, e.Name()))
		}
	}
}

func removeIfOld(path string) {
	if info, err := os.Lstat(path); err == nil && time.Since(info.ModTime()) > leftoverAge {
		_ = os.Remove(path)
	}
}

func (d *draft) write(p []byte) error {
	if d.file == nil {
		if err := d.open(); err != nil {
			return err
		}
	}
	if _, err := d.file.Write(p); err != nil {
		return err
	}
	if d.unsynced += len(p); d.unsynced < syncEvery {
		return nil
	}
	d.unsynced = 0
	return d.file.Sync()
}

func (d *draft) discard() {
	if d.file != nil {
		_ = d.file.Close()           // publish has closed it, unless it failed
		_ = os.Remove(d.file.Name()) // or else removeLeftovers will
	}
}

// publish gives the draft its name, durably.
func (d *draft) publish(path string, at time.Time) error {
	if err := errors.Join(d.file.Sync(), d.file.Close()); err != nil {
		return err
	}
	// After the sync, since NFS sets the time when it flushes. Some shares refuse this; holon's restore reads the time from the content.
	_ = os.Chtimes(d.file.Name(), at, at)
	err := d.name(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err = d.makeDir(filepath.Dir(path)); err == nil {
			err = d.name(path)
		}
	}
	if errors.Is(err, fs.ErrExist) {
		err = sameContent(d.file.Name(), path)
	}
	if err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// name fails with fs.ErrExist if the path is taken.
func (d *draft) name(path string) error {
	err := d.folder.link(d.file.Name(), path)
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
	return os.Rename(d.file.Name(), path)
}

// makeDir creates a folder and its parents, durably, but only below a root that is present.
func (d *draft) makeDir(dir string) error {
	if len(dir) <= len(d.folder.root) {
		return d.folder.present()
	}
	if err := d.makeDir(filepath.Dir(dir)); err != nil {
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

// sameContent returns ErrExists if two files differ.
func sameContent(a, b string) error {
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
