package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
)

// targetDir is the folder that a backup is written to. The files go into partialDir, which is renamed to dir when the backup is
// complete.
type targetDir struct {
	dir, partialDir string
	lock            *disk.Lock
}

const (
	partialSuffix = ".partial"
	// lockFileName is the lock file in the folder of a backup that is being written. A finished backup may still contain it, briefly
	// or after a crash.
	lockFileName = "lock"
)

// createTargetDir creates and locks <p.To>.partial, the temporary folder for a backup. It removes the files that a crashed backup has
// left there.
func createTargetDir(p Params) (_ *targetDir, err error) {
	dir, err := filepath.Abs(p.To)
	if err != nil {
		return nil, fmt.Errorf("find the folder for the backup: %w", err)
	}
	defer func() { err = explainPermissionError(dir, err) }()
	if err := checkTargetDir(dir, p.Stores); err != nil {
		return nil, err
	}
	t := &targetDir{dir: dir, partialDir: dir + partialSuffix}
	if err := t.createAndLock(p.Node); err != nil {
		return nil, err
	}
	// Check again: the previous holder of the lock may have finished a backup of this name.
	if err := checkTargetDir(dir, p.Stores); err != nil {
		return nil, errors.Join(err, t.discard())
	}
	if err = t.removeContents(); err == nil {
		err = os.Chmod(t.partialDir, 0o700)
	}
	if err != nil {
		return nil, errors.Join(err, t.unlock())
	}
	return t, nil
}

// createAndLock creates and locks the backup's temporary folder, <name>.partial. It reuses a folder that a crash has left. A
// concurrent backup may rename or remove the folder before it is locked, so createAndLock retries.
func (t *targetDir) createAndLock(node string) (err error) {
	for range 3 {
		if err = os.Mkdir(t.partialDir, 0o700); errors.Is(err, fs.ErrExist) {
			err = t.checkExistingPartialDir()
		}
		if err == nil {
			t.lock, err = disk.Acquire(filepath.Join(t.partialDir, lockFileName), disk.ThisProcess(node))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if isLockUnsupported(err) {
		// The file system has no locks, so continue without one. The operator must then avoid two simultaneous backups with the same
		// name.
		t.lock, err = &disk.Lock{}, nil
	}
	if err != nil {
		return fmt.Errorf("create the folder for the backup: %w", err)
	}
	return nil
}

// renameToFinalName completes the backup by renaming its temporary folder, <name>.partial. Errors after the rename are only logged.
//
// The folder stays locked until after the rename. Otherwise another backup with this name would treat the folder as left by a crash.
func (t *targetDir) renameToFinalName(p Params) error {
	if err := disk.SyncDir(t.partialDir); err != nil {
		return err
	}
	if p.onPublish != nil {
		p.onPublish(false)
	}
	if err := os.Remove(t.dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("replace the empty folder: %w", err)
	}
	if err := os.Rename(t.partialDir, t.dir); err != nil {
		return fmt.Errorf("finish the backup: %w", err)
	}
	if p.onPublish != nil {
		p.onPublish(true)
	}
	err := errors.Join(disk.SyncDir(filepath.Dir(t.dir)),
		os.Remove(filepath.Join(t.dir, lockFileName)), disk.SyncDir(t.dir), t.lock.Release())
	if err != nil {
		p.Log.Warn("the backup is complete, but the cleanup or the final sync failed", "dir", t.dir, "err", err)
	}
	return nil
}

// setOwner changes the owner of the backup's folder and of the database files in it.
func (t *targetDir) setOwner(m Manifest, owner disk.FileOwner) error {
	for _, s := range m.Stores {
		f, err := os.OpenFile(filepath.Join(t.partialDir, s.File), os.O_RDONLY|syscall.O_NOFOLLOW, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(owner.Give(f), f.Close()); err != nil {
			return err
		}
	}
	return owner.GiveDir(t.partialDir)
}

// discard removes the temporary folder of a failed backup, with its files.
func (t *targetDir) discard() error {
	err := t.removeContents()
	if err := errors.Join(err, t.unlock()); err != nil {
		return err
	}
	// Another backup may have started to use the folder since it was unlocked. In that case the folder is not empty, and stays.
	if err := os.Remove(t.partialDir); err != nil && !errors.Is(err, syscall.ENOTEMPTY) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeContents removes the files of a backup from the temporary folder <name>.partial. If the folder holds any other file, it fails
// and removes nothing, because the folder may be a user's own.
func (t *targetDir) removeContents() error {
	unknownFile, err := removeKnownFiles(t.partialDir, func(name string) bool { return isDatabaseFile(name) || name == manifestFile }, lockFileName)
	switch {
	case err != nil:
		return fmt.Errorf("remove the files of an unfinished backup: %w", err)
	case unknownFile != "":
		return &TargetError{Dir: t.dir, Reason: fmt.Sprintf("%s holds %s, which is not part of a backup", t.partialDir, unknownFile)}
	}
	return nil
}

// unlock removes the lock file and releases the lock. A process that has just opened the file then finds it deleted, and creates a new
// one.
func (t *targetDir) unlock() error {
	err := os.Remove(filepath.Join(t.partialDir, lockFileName))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, t.lock.Release())
}

// checkExistingPartialDir checks that an existing <name>.partial is a folder that belongs to this user. Its contents are about to be
// deleted, which is safe only if a crashed backup can have left them.
func (t *targetDir) checkExistingPartialDir() error {
	info, err := os.Lstat(t.partialDir)
	switch {
	case err != nil:
		return err
	case !info.IsDir():
		return &TargetError{Dir: t.dir, Reason: t.partialDir + " exists and is not a folder"}
	}
	if s, ok := info.Sys().(*syscall.Stat_t); !ok || int(s.Uid) != os.Geteuid() {
		return &TargetError{Dir: t.dir, Reason: t.partialDir + " exists and belongs to another user"}
	}
	return nil
}

// isLockUnsupported reports whether err means that the file system has no locks, as on some network shares.
func isLockUnsupported(err error) bool {
	return errors.Is(err, syscall.ENOLCK) || errors.Is(err, syscall.ENOSYS) || errors.Is(err, syscall.EOPNOTSUPP)
}

// checkTargetDir returns a *TargetError if dir cannot become a backup, for example because it is not empty or its name is reserved.
func checkTargetDir(dir string, stores []*moduledb.DB) error {
	parent, err := os.Stat(filepath.Dir(dir))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &TargetError{Dir: dir, Reason: "folder " + filepath.Dir(dir) + " does not exist"}
	case err != nil && !isPermissionError(err):
		return &TargetError{Dir: dir, Reason: fmt.Sprintf("its parent folder cannot be used: %v", err), Err: err}
	case err != nil:
		return fmt.Errorf("check the parent folder: %w", err)
	case strings.HasSuffix(dir, partialSuffix):
		return &TargetError{Dir: dir, Reason: "names that end in " + partialSuffix + " are reserved for unfinished backups"}
	}
	for _, s := range stores {
		inside, err := isInside(filepath.Dir(dir), store.RestoreDir(s.Dir()))
		if err != nil {
			return err
		}
		if inside {
			return &TargetError{Dir: dir, Reason: "it is in the staging folder of a restore, which a restore removes"}
		}
		if data, err := os.Stat(s.Dir()); err == nil && os.SameFile(parent, data) && isReservedName(filepath.Base(dir)) {
			return &TargetError{Dir: dir, Reason: "the data dir uses this name for something else"}
		}
	}
	switch entries, err := os.ReadDir(dir); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, syscall.ENOTDIR):
		return &TargetError{Dir: dir, Reason: "it is not a folder"}
	case err != nil:
		return fmt.Errorf("check the folder for the backup: %w", err)
	case len(entries) > 0:
		return &TargetError{Dir: dir, Reason: "it is not empty; a backup needs a folder of its own"}
	}
	// The finished backup is renamed to dir, which is impossible if dir is a mount point.
	if mounted, err := isMountPoint(dir); err != nil || mounted {
		return errors.Join(err, &TargetError{Dir: dir, Reason: "a disk is mounted there; name a folder in it"})
	}
	return nil
}

// isReservedName reports whether a data dir uses this name, or may use it later, for something other than a backup.
func isReservedName(name string) bool {
	module, _, dotted := strings.Cut(name, ".")
	if strings.Contains(module, "-") { // with a dash, reserve only the names of a module's files, so that before-v1.2 is allowed
		dotted = slices.ContainsFunc([]string{store.FileOf(module), store.RecordFileOf(module), store.LockFile("", module)},
			func(file string) bool { return strings.HasPrefix(name, file) })
	}
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, store.ReplacedPrefix) ||
		dotted && store.IsModule(module) || slices.Contains([]string{"nodes", "acme", filepath.Base(store.RestoreDir(""))}, name)
}

// isMountPoint reports whether dir is on another device than its parent.
func isMountPoint(dir string) (bool, error) {
	var own, parent syscall.Stat_t
	if err := errors.Join(syscall.Stat(dir, &own), syscall.Stat(filepath.Dir(dir), &parent)); err != nil {
		return false, fmt.Errorf("check the folder for the backup: %w", err)
	}
	return own.Dev != parent.Dev, nil
}

// isPermissionError reports whether err is a permission error, or comes from a read-only file system.
func isPermissionError(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// explainPermissionError turns a permission error into a *TargetError that names the node's user. The operator who requests a backup is
// often another user, who may be allowed to write to the folder.
func explainPermissionError(dir string, err error) error {
	if _, isTargetError := errors.AsType[*TargetError](err); isTargetError || !isPermissionError(err) {
		return err
	}
	return &TargetError{Dir: dir, Reason: fmt.Sprintf("%v; the node writes it itself, as %s", err, currentUserName()), Err: err}
}

// currentUserName describes the user that this process runs as, for error messages.
func currentUserName() string {
	uid := strconv.Itoa(os.Geteuid())
	u, err := user.LookupId(uid)
	if err != nil {
		return "uid " + uid // a container image may have no names for its users
	}
	return fmt.Sprintf("user %s (uid %s)", u.Username, uid)
}
