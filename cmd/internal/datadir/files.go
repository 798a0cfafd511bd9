package datadir

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"holon/modules/runtime/db/disk"
	"holon/transport/runtime/formats"
)

// WriteIfAbsent writes a file unless it exists already, and returns the file's content. If several processes call it at once, one
// wins, because creating a hard link is atomic. An empty file, which a power failure can leave, counts as absent.
func WriteIfAbsent(path string, content []byte) (stored []byte, err error) {
	if stored, err = ReadIfExists(path); len(stored) > 0 || err != nil {
		return stored, err
	}
	temp := path + "." + rand.Text()
	err = CreateSyncedFile(temp, content)
	if err == nil && os.Link(temp, path) != nil { // the file exists, or the file system has no hard links
		if stored, _ := ReadIfExists(path); len(stored) == 0 {
			err = os.Rename(temp, path)
		}
	}
	if removeErr := os.Remove(temp); err == nil && !errors.Is(removeErr, fs.ErrNotExist) {
		err = removeErr
	}
	if err == nil {
		err = disk.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

// ReadIfExists is like os.ReadFile, but returns no content and no error for a missing file.
func ReadIfExists(path string) ([]byte, error) {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return raw, err
}

// CreateSyncedFile creates a file and syncs its content. It fails if the file exists.
func CreateSyncedFile(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// ReplaceFileAsDirOwner replaces a file atomically and durably. If root writes the file, it gives the file to the owner of the folder.
func ReplaceFileAsDirOwner(path string, content []byte) error {
	owner, err := disk.FileOwnerOf(filepath.Dir(path))
	if err == nil {
		err = formats.Replace(path, content)
	}
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	return errors.Join(owner.Give(f), f.Close(), disk.SyncDir(filepath.Dir(path)))
}
