package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"holon/modules/storage/internal/disk"
	"holon/transport/contract"
	"holon/transport/formats"
)

// FileOf returns the name of a module's SQLite file in the data dir. The names of its journal files add one of [Suffixes].
func FileOf(module string) string { return module + ".db" }

func databasePath(dataDir, module string) string { return filepath.Join(dataDir, FileOf(module)) }

// Suffixes lists the endings of SQLite's journal files: users.db has the journal users.db-wal, for example. A journal is useless
// without its database file.
var Suffixes = [...]string{"-wal", "-shm", "-journal"}

// LockFile returns the path of a module's lock. A process holds this lock while it uses the module's SQLite file.
func LockFile(dataDir, module string) string { return filepath.Join(dataDir, module+".lock") }

// IsModule reports whether name is a valid module name. It accepts every name that contract.IsModuleName accepts, and also any
// snake_case name of up to 63 characters.
func IsModule(name string) bool {
	return contract.IsModuleName(name) || snakeCasePattern.MatchString(name)
}

var snakeCasePattern = regexp.MustCompile(`^[a-z][a-z0-9_]{0,62}$`)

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

// ReplacedPrefix begins the name of each folder that [MakeReplacedDir] creates.
const ReplacedPrefix = "replaced-"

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

// Swap is the content of swap.json, a marker file that shows that a restore is replacing database files. The restore writes the marker
// before it replaces the first file, and removes it after the last. Meanwhile the listed modules have a mix of old and restored files,
// and must not be opened.
type Swap struct {
	formats.Mark
	// From names the backup that is being restored.
	From    string   `json:"from"`
	Modules []string `json:"modules"`
	// Replaced is the folder to which the restore moves the old database files. It is empty if there were no old files.
	Replaced string `json:"replaced,omitempty"`
}

// SwapFormat is the format version of swap.json, the marker file of a running restore. This release writes this version, and rejects
// later versions.
const SwapFormat = 1

// RestoreDir returns the working folder of a restore in a data dir.
func RestoreDir(dataDir string) string { return filepath.Join(dataDir, "restoring") }

// SwapFile returns the path of the marker file that exists while a restore replaces database files. The file holds a [Swap] as JSON.
func SwapFile(dataDir string) string { return filepath.Join(RestoreDir(dataDir), "swap.json") }

// UnfinishedRestoreError reports that a restore from a backup was interrupted while it replaced the database files. Running the
// restore again finishes it.
type UnfinishedRestoreError struct {
	Dir string
	Swap
}

// Error names the affected modules, the backup and the folder with the old files.
func (e *UnfinishedRestoreError) Error() string {
	text := fmt.Sprintf("restore of %s in %s from the backup %s was interrupted while it exchanged files",
		strings.Join(e.Modules, ", "), e.Dir, e.From)
	if e.Replaced != "" {
		text += "; what was there before is in " + e.Replaced
	}
	return text
}
