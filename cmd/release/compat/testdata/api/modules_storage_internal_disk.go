package disk

import "os"
import "time"

type FileOwner struct {
}

func (FileOwner) Give(f *os.File) error
func (FileOwner) GiveDir(dir string) error

type Lock struct {
}

func (*Lock) Release() error

type LockedError struct {
	Path  string
	Owner Owner
}

func (*LockedError) Error() string

type Owner struct {
	PID     int
	Host    string
	Node    string
	Started time.Time
}
