package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// FileOwner is the user who must own the files that are created in a data dir. When root restores data for a node that runs as another
// user, the node must be able to open the files. The zero FileOwner changes nothing.
type FileOwner struct {
	isSet    bool
	uid, gid int
}

// FileOwnerOf returns the owner of dir if this process runs as root and dir belongs to another user. Otherwise it returns the zero
// FileOwner. Only root can change the owner of a file.
func FileOwnerOf(dir string) (FileOwner, error) {
	var s syscall.Stat_t
	if err := syscall.Stat(dir, &s); err != nil {
		return FileOwner{}, fmt.Errorf("read the owner of %s: %w", dir, err)
	}
	if os.Geteuid() != 0 || s.Uid == 0 {
		return FileOwner{}, nil
	}
	return FileOwner{isSet: true, uid: int(s.Uid), gid: int(s.Gid)}, nil
}

// Give makes o the owner of a file that this process has created.
func (o FileOwner) Give(f *os.File) error {
	if !o.isSet {
		return nil
	}
	if err := f.Chown(o.uid, o.gid); err != nil {
		return fmt.Errorf("give %s to the owner of its folder: %w", f.Name(), err)
	}
	return nil
}

// GiveDir makes o the owner of a folder that this process has created. It fails if a symbolic link has replaced the folder since.
func (o FileOwner) GiveDir(dir string) error {
	if !o.isSet {
		return nil
	}
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return fmt.Errorf("give %s to the owner of its folder: %w", dir, err)
	}
	return errors.Join(o.Give(f), f.Close())
}

// MkdirWithParentOwner creates dir, readable only by its owner. If this process runs as root, dir gets the owner of its parent.
func MkdirWithParentOwner(dir string) error {
	owner, err := FileOwnerOf(filepath.Dir(dir))
	if err == nil {
		err = os.Mkdir(dir, 0o700)
	}
	if err != nil {
		return err
	}
	return owner.GiveDir(dir)
}
