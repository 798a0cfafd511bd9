package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/store"
)

// Suffixes lists the endings of SQLite's journal files: users.db has the journal users.db-wal, for example. A journal is useless
// without its database file.
var Suffixes = [...]string{"-wal", "-shm", "-journal"}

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
func Acquire(path string, owner Owner) (*Lock, error) { return disk.Acquire(path, owner) }

// ThisProcess describes the current process as the owner of a lock that it takes now. node may be empty.
func ThisProcess(node string) Owner { return disk.ThisProcess(node) }

// FileOwnerOf returns the owner of dir if this process runs as root and dir belongs to another user. Otherwise it returns the zero
// FileOwner.
func FileOwnerOf(dir string) (FileOwner, error) { return disk.FileOwnerOf(dir) }

// SyncDir makes the entries of a directory survive a power loss.
func SyncDir(dir string) error { return disk.SyncDir(dir) }

// MkdirAllSynced creates dir and its missing parents, readable only by their owner, and makes them survive a power loss.
func MkdirAllSynced(dir string) error { return disk.MkdirAllSynced(dir) }

// NetworkOf returns the kind of network or FUSE file system that holds dir, such as "NFS". dir need not exist yet. The result is "" for
// a local disk, and on systems other than Linux.
func NetworkOf(dir string) string { return disk.NetworkOf(dir) }

// Free returns how many bytes the disk that holds dir has left for this process.
func Free(dir string) (int64, error) { return disk.Free(dir) }

// MakeReplacedDir creates a new folder in a data dir, into which the caller can move the files that it replaces. It returns the
// folder's name, which contains the current time.
func MakeReplacedDir(dataDir string) (name string, err error) {
	stamp := ReplacedPrefix + time.Now().UTC().Format("20060102T150405Z")
	name = stamp
	for n := 2; ; n++ {
		switch err := disk.MkdirWithParentOwner(filepath.Join(dataDir, name)); {
		case err == nil:
			return name, SyncDir(dataDir)
		case !errors.Is(err, fs.ErrExist):
			return "", fmt.Errorf("create a folder for the replaced files: %w", err)
		}
		name = fmt.Sprint(stamp, "-", n)
	}
}

// RecordStore tells a data dir to use an SQLite file that an operator has installed, for example by a restore. It durably saves the
// file's ID, storeID. After the next Open, [DB.Placed] is true.
//
// The database file must already be on disk, because a saved ID without its file prevents the module from opening. The caller holds
// the module's lock.
func RecordStore(dataDir, module, storeID string) error {
	return store.SaveRecord(dataDir, store.Record{Module: module, StoreID: storeID, Placed: true})
}

// RecordServerStore records in the data dir that the module's data has moved from its SQLite file to PostgreSQL. server is the address
// of the PostgreSQL database. The caller holds the module's lock.
func RecordServerStore(dataDir, module, storeID, server string) error {
	return store.SaveRecord(dataDir, store.Record{Module: module, StoreID: storeID, Server: server})
}

// RecordedStoreID returns the database ID that a data dir has saved for a module, or "" if it has saved none.
func RecordedStoreID(dataDir, module string) (storeID string, err error) {
	storeID, _, err = RecordedStore(dataDir, module)
	return storeID, err
}

// RecordedStore returns the database ID that a data dir has saved for a module, and the address of its PostgreSQL database. The
// address is "" for SQLite, and both are "" if nothing is saved.
func RecordedStore(dataDir, module string) (storeID, server string, err error) {
	record, err := store.ReadRecord(dataDir, module)
	if record == nil || err != nil {
		return "", "", err
	}
	return record.StoreID, record.Server, nil
}

// RecordFileOf returns the name of the file in which a data dir saves the ID of a module's database.
func RecordFileOf(module string) string { return store.RecordFileOf(module) }

// FileOf returns the name of a module's SQLite file in the data dir. The names of its journal files add one of [Suffixes].
func FileOf(module string) string { return store.FileOf(module) }

// LockFile returns the path of a module's lock. A process holds this lock while it uses the module's SQLite file.
func LockFile(dataDir, module string) string { return store.LockFile(dataDir, module) }

// IsModule reports whether name is a valid module name. It accepts every name that contract.IsModuleName accepts, and also any
// snake_case name of up to 63 characters.
func IsModule(name string) bool { return store.IsModule(name) }

// ReplacedPrefix begins the name of each folder that [MakeReplacedDir] creates.
const ReplacedPrefix = store.ReplacedPrefix

// Swap is the content of swap.json, a marker file that shows that a restore is replacing database files. The restore writes the marker
// before it replaces the first file, and removes it after the last. Meanwhile the listed modules have a mix of old and restored files,
// and must not be opened.
//
// Its fields are Mark, From, Modules and Replaced.
type Swap = store.Swap

// SwapFormat is the format version of swap.json, the marker file of a running restore. This release writes this version, and rejects
// later versions.
const SwapFormat = store.SwapFormat

// RestoreDir returns the working folder of a restore in a data dir.
func RestoreDir(dataDir string) string { return store.RestoreDir(dataDir) }

// SwapFile returns the path of the marker file that exists while a restore replaces database files. The file holds a [Swap] as JSON.
func SwapFile(dataDir string) string { return store.SwapFile(dataDir) }
