package formats

import (
	"errors"
	"os"
	"path/filepath"
)

// Replace writes a file atomically, so that a crash leaves either the old or the new content. Only the file's owner can read it.
func Replace(path string, content []byte) error {
	temp, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = temp.Write(content)
	if err == nil {
		err = temp.Sync() // the content must reach the disk before the rename
	}
	err = errors.Join(err, temp.Close())
	if err == nil {
		err = os.Rename(temp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return nil
}
