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

	"holon/modules/storage"
)

// targetDir is the folder that becomes the backup. Until it is whole it has another name beside its own.
type targetDir struct {
	dir, partialDir string
	lock            *storage.Lock
}

const (
	partialSuffix = ".partial"
	// lockFileName may be in a backup too, for a moment or after a crash. It is no part of it.
	lockFileName = "lock"
)

// createTarget makes the folder under its other name, for this process alone, and takes away what a crash left in it.
func createTarget(to string, p Params) (_ *targetDir, err error) {
	dir, err := filepath.Abs(to)
	if err != nil {
		return nil, fmt.Errorf("find the folder for the backup: %w", err)
	}
	defer func() { err = explainDenied(dir, err) }()
	if err := checkTarget(dir, p.Stores); err != nil {
		return nil, err
	}
	t := &targetDir{dir: dir, partialDir: dir + partialSuffix}
	if err := t.createAndLock(p.Node); err != nil {
		return nil, err
	}
	// Another that had it until now may have made its backup meanwhile.
	if err := checkTarget(dir, p.Stores); err != nil {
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

// createAndLock makes the folder, or takes that of a crash, and locks it. Between the two another that is done may take its own
// away, name and all.
func (t *targetDir) createAndLock(node string) (err error) {
	for range 3 {
		if err = os.Mkdir(t.partialDir, 0o700); errors.Is(err, fs.ErrExist) {
			err = t.checkPartial()
		}
		if err == nil {
			t.lock, err = storage.Acquire(filepath.Join(t.partialDir, lockFileName), storage.ThisProcess(node))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if isLockUnsupported(err) {
		// Two backups of one name at the same time are then for whoever asks for them to avoid.
		t.lock, err = &storage.Lock{}, nil
	}
	if err != nil {
		return fmt.Errorf("create the folder for the backup: %w", err)
	}
	return nil
}

// publish gives the folder its name, for good. The lock keeps its name in the folder until then: another backup of this
// name would take one without for what a crash has left. From the rename on the backup is there, whatever else fails.
func (t *targetDir) publish(p Params) error {
	if err := storage.SyncDir(t.partialDir); err != nil {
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
	err := errors.Join(storage.SyncDir(filepath.Dir(t.dir)),
		os.Remove(filepath.Join(t.dir, lockFileName)), storage.SyncDir(t.dir), t.lock.Release())
	if err != nil {
		p.Log.Warn("the backup is complete, but the cleanup or the final sync failed", "dir", t.dir, "err", err)
	}
	return nil
}

// setOwner hands the copies and their folder over to the heir.
func (t *targetDir) setOwner(m Manifest, owner storage.FileOwner) error {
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

// discard removes what there is.
func (t *targetDir) discard() error {
	err := t.removeContents()
	if err := errors.Join(err, t.unlock()); err != nil {
		return err
	}
	// Between the two another may have come, and the folder is his.
	if err := os.Remove(t.partialDir); err != nil && !errors.Is(err, syscall.ENOTEMPTY) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeContents removes what a backup consists of, and nothing else: the name may be that of somebody's folder.
func (t *targetDir) removeContents() error {
	unknownFile, err := removeKnownFiles(t.partialDir, func(name string) bool { return isStoreFile(name) || name == manifestFile }, lockFileName)
	switch {
	case err != nil:
		return fmt.Errorf("remove the files of an unfinished backup: %w", err)
	case unknownFile != "":
		return &TargetError{Dir: t.dir, Reason: fmt.Sprintf("%s holds %s, which is not part of a backup", t.partialDir, unknownFile)}
	}
	return nil
}

// unlock takes the lock out of the folder and gives it back. Whoever waits for it by then finds that it has no name any
// more, and makes his own.
func (t *targetDir) unlock() error {
	err := os.Remove(filepath.Join(t.partialDir, lockFileName))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, t.lock.Release())
}

// checkPartial refuses a folder that cannot be what a crash of ours left: its content is going to be removed.
func (t *targetDir) checkPartial() error {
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

// isLockUnsupported reports whether a folder is on a share that has no locks.
func isLockUnsupported(err error) bool {
	return errors.Is(err, syscall.ENOLCK) || errors.Is(err, syscall.ENOSYS) || errors.Is(err, syscall.EOPNOTSUPP)
}

// checkTarget refuses a folder with something in it, and names that mean something else.
func checkTarget(dir string, stores []*storage.DB) error {
	parent, err := os.Stat(filepath.Dir(dir))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &TargetError{Dir: dir, Reason: "its parent folder does not exist"}
	case err != nil && !isDenied(err):
		return &TargetError{Dir: dir, Reason: fmt.Sprintf("its parent folder cannot be used: %v", err), Err: err}
	case err != nil:
		return fmt.Errorf("check the parent folder: %w", err)
	case strings.HasSuffix(dir, partialSuffix):
		return &TargetError{Dir: dir, Reason: "names that end in " + partialSuffix + " are reserved for unfinished backups"}
	}
	for _, s := range stores {
		inside, err := isInside(filepath.Dir(dir), storage.RestoreDir(s.Dir()))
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
	// The folder is going to be replaced, which cannot be done with the root of a disk.
	if mounted, err := isMountPoint(dir); err != nil || mounted {
		return errors.Join(err, &TargetError{Dir: dir, Reason: "a disk is mounted there; name a folder in it"})
	}
	return nil
}

// isReservedName reports whether a name in a data dir is, or may become, that of something else than a backup.
func isReservedName(name string) bool {
	module, _, dotted := strings.Cut(name, ".")
	if strings.Contains(module, "-") { // only a module's own files have such names, and a backup may be called before-v1.2
		dotted = slices.ContainsFunc([]string{storage.FileOf(module), storage.RecordFileOf(module), storage.LockFile("", module)},
			func(file string) bool { return strings.HasPrefix(name, file) })
	}
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, storage.ReplacedPrefix) ||
		dotted && storage.IsModule(module) || slices.Contains([]string{"nodes", "acme", filepath.Base(storage.RestoreDir(""))}, name)
}

// isMountPoint reports whether dir is on another disk than the folder it is in.
func isMountPoint(dir string) (bool, error) {
	var own, parent syscall.Stat_t
	if err := errors.Join(syscall.Stat(dir, &own), syscall.Stat(filepath.Dir(dir), &parent)); err != nil {
		return false, fmt.Errorf("check the folder for the backup: %w", err)
	}
	return own.Dev != parent.Dev, nil
}

// isDenied reports whether the system does not let this process write, or look, where it should.
func isDenied(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// explainDenied says of such an error who was not allowed: whoever asks for a backup is somebody else, who may well write there.
func explainDenied(dir string, err error) error {
	if _, isTargetError := errors.AsType[*TargetError](err); isTargetError || !isDenied(err) {
		return err
	}
	return &TargetError{Dir: dir, Reason: fmt.Sprintf("%v; the node writes it itself, as %s", err, currentUserName()), Err: err}
}

// currentUserName names the user that this process runs as.
func currentUserName() string {
	uid := strconv.Itoa(os.Geteuid())
	u, err := user.LookupId(uid)
	if err != nil {
		return "uid " + uid // an image need not know the names of its users
	}
	return fmt.Sprintf("user %s (uid %s)", u.Username, uid)
}
