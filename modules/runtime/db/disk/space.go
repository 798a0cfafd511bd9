// Package disk has the file system tools of package moduledb: a lock that one process holds at a time ([Acquire]), directory changes that
// survive a power loss ([SyncDir]), the ownership of files that root creates ([FileOwner]), and free space ([FreeAndTotalBytes], [IsFull]).
package disk

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// Free returns how many bytes the disk that holds dir has left for this process.
func Free(dir string) (int64, error) {
	free, _, err := FreeAndTotalBytes(dir)
	return free, err
}

// FreeAndTotalBytes returns how many bytes the disk that holds dir has left for this process, and its whole size.
func FreeAndTotalBytes(dir string) (free, size int64, err error) {
	s, err := statfs(dir)
	return freeBytes(s), int64(s.Blocks) * int64(s.Bsize), err //nolint:unconvert // the types differ between systems
}

// fullThreshold is the free space in bytes below which IsFull treats a disk as full.
const fullThreshold = 1 << 20

// IsFull reports whether the disk that holds dir has no more space or no more inodes for this user. The free space does not show a
// quota, so IsFull also writes a temporary file, whose name begins with tempPrefix.
func IsFull(dir, tempPrefix string) bool {
	s, err := statfs(dir)
	if err != nil {
		return false
	}
	if freeBytes(s) < fullThreshold || s.Files > 0 && s.Ffree == 0 {
		return true
	}
	trial, err := os.CreateTemp(dir, tempPrefix+"*")
	if err == nil {
		err = os.Remove(trial.Name()) // unlink first, so that even a crash leaves nothing behind
		_, writeErr := trial.Write(make([]byte, fullThreshold))
		// A network share may report the quota only at the sync or the close.
		err = errors.Join(err, writeErr, trial.Sync(), trial.Close())
	}
	return IsFullError(err)
}

// IsFullError reports whether err means that the disk is full or the user's quota is used up.
func IsFullError(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

func freeBytes(s syscall.Statfs_t) int64 {
	return int64(s.Bavail) * int64(s.Bsize) //nolint:unconvert // its type differs between systems
}

func statfs(dir string) (s syscall.Statfs_t, err error) {
	if err := syscall.Statfs(dir, &s); err != nil {
		return s, fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	return s, nil
}
