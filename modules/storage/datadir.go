package storage

import "holon/modules/storage/internal/disk"

type (
	// Lock is an exclusive lock on a file. The process holds it until it calls the method Release, or ends in any way.
	Lock = disk.Lock
	// Owner describes the process that holds a [Lock], for error messages. Its fields are PID, Host, Node and Started.
	Owner = disk.Owner
	// LockedError reports that the lock at its Path is already held by its Owner, which may be this process.
	LockedError = disk.LockedError
	// FileOwner is the user who must own the files that are created in a data dir. Its methods Give and GiveDir change the owner of a file
	// and of a folder, so that a node can open what root has restored for it. The zero FileOwner changes nothing.
	FileOwner = disk.FileOwner
)

// Acquire takes the lock at path without waiting, and creates the lock file if necessary. It returns a *LockedError if the lock is held.
func Acquire(path string, o Owner) (*Lock, error) { return disk.Acquire(path, o) }

// ThisProcess describes the current process as the owner of a lock that it takes now. node may be empty.
func ThisProcess(node string) Owner { return disk.ThisProcess(node) }

// FileOwnerOf returns the owner of dir if this process runs as root. Otherwise it returns the zero FileOwner.
func FileOwnerOf(dir string) (FileOwner, error) { return disk.FileOwnerOf(dir) }

// SyncDir makes the entries of a directory survive a power loss.
func SyncDir(dir string) error { return disk.SyncDir(dir) }

// MkdirAllSynced creates dir and its missing parents, readable only by their owner, and makes them survive a power loss.
func MkdirAllSynced(dir string) error { return disk.MkdirAllSynced(dir) }

// NetworkOf returns the kind of network or FUSE file system that holds dir, such as "NFS". dir need not exist yet. The result is "" for
// a local disk, and on systems other than Linux.
func NetworkOf(dir string) string { return disk.NetworkOf(dir) }

// Free returns how many bytes the disk that holds dir has left for this process.
func Free(dir string) (int64, error) {
	free, _, err := disk.Space(dir)
	return free, err
}
