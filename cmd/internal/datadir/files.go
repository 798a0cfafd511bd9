package datadir

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"holon/modules/storage"
	"holon/transport/formats"
)

// WriteIfAbsent writes a file unless there is one with something in it, and returns what it has. Of several processes that do so at
// once one is first: a link is made or it is there already. An empty file, as a power cut may leave one, counts for nothing.
func WriteIfAbsent(path string, content []byte) (stored []byte, err error) {
	if stored, err = ReadIfExists(path); len(stored) > 0 || err != nil {
		return stored, err
	}
	temp := path + "." + rand.Text()
	err = WriteSynced(temp, content)
	if err == nil && os.Link(temp, path) != nil { // there is one, or this disk has no links
		if stored, _ := ReadIfExists(path); len(stored) == 0 {
			err = os.Rename(temp, path)
		}
	}
	if removeErr := os.Remove(temp); err == nil && !errors.Is(removeErr, fs.ErrNotExist) {
		err = removeErr
	}
	if err == nil {
		err = storage.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

// ReadIfExists returns nothing of a file that does not exist.
func ReadIfExists(path string) ([]byte, error) {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return raw, err
}

// WriteSynced makes a file that is on disk when it returns.
func WriteSynced(path string, content []byte) error {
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

// ReplaceForOwner replaces a file in one step, durably. A file that root writes belongs to the owner of its folder.
func ReplaceForOwner(path string, content []byte) error {
	owner, err := storage.FileOwnerOf(filepath.Dir(path))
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
	return errors.Join(owner.Give(f), f.Close(), storage.SyncDir(filepath.Dir(path)))
}
