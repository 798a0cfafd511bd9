package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// FileOwner is to whom files belong that are made in a data dir. When root restores for a node that runs as somebody else,
// the node has to open them. The zero Heir leaves all as it is.
type FileOwner struct {
	isSet    bool
	uid, gid int
}

// FileOwnerOf returns the heir of what this process makes in dir: its owner when this is root, else nobody, as only root can
// give files away.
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

// Give gives a file that this process has made.
func (o FileOwner) Give(f *os.File) error {
	if !o.isSet {
		return nil
	}
	if err := f.Chown(o.uid, o.gid); err != nil {
		return fmt.Errorf("give %s to the owner of its folder: %w", f.Name(), err)
	}
	return nil
}

// GiveDir gives a folder that this process has made. It goes through no link that was put there since.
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

// MkdirForOwner creates dir, readable only by its owner. If this process runs as root, dir gets the owner of its parent.
func MkdirForOwner(dir string) error {
	owner, err := FileOwnerOf(filepath.Dir(dir))
	if err == nil {
		err = os.Mkdir(dir, 0o700)
	}
	if err != nil {
		return err
	}
	return owner.GiveDir(dir)
}
