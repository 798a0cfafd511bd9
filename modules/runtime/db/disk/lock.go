package disk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// Owner describes the process that holds a lock. It is written into the lock file only for error messages: the operating system
// decides who holds the lock.
type Owner struct {
	PID     int       `json:"pid"`
	Host    string    `json:"host"`
	Node    string    `json:"node,omitempty"`
	Started time.Time `json:"started"`
}

// ThisProcess describes the current process as the owner of a lock that it takes now. node may be empty.
func ThisProcess(node string) Owner {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return Owner{PID: os.Getpid(), Host: host, Node: node, Started: time.Now().UTC().Truncate(time.Millisecond)}
}

// LockedError reports that a lock is held by another process, or by an earlier Acquire in this one.
type LockedError struct {
	Path string
	// Owner is the holder's description from the lock file. It is zero if the file could not be read.
	Owner Owner
}

// Error names the lock and, if known, its holder.
func (e *LockedError) Error() string {
	who := "another process"
	if o := e.Owner; o.PID != 0 {
		who = fmt.Sprintf("process %d on host %s", o.PID, o.Host)
		if o.Node != "" {
			who += fmt.Sprintf(" (node %s)", o.Node)
		}
		who += " since " + o.Started.Format(time.RFC3339)
	}
	return fmt.Sprintf("%s is locked by %s", e.Path, who)
}

// maxLockFileSize is how many bytes of a lock file are read at most.
const maxLockFileSize = 4096

// Lock is an exclusive lock on a file. The process holds it until Release, or until it ends in any way.
type Lock struct {
	mu sync.Mutex
	f  *os.File
}

// Acquire takes the lock at path without waiting, or returns a *LockedError.
//
// It creates the lock file if necessary. If root creates the file, the owner of the folder becomes the file's owner, so that a node of
// that user can lock it later. The file stays after Release. Only the holder of the lock may remove the file, together with its
// folder.
func Acquire(path string, owner Owner) (*Lock, error) {
	for {
		l, err := tryAcquire(path, owner)
		if err != nil {
			return nil, err
		}
		// The previous holder may have removed or moved the file between the open and the lock. Then the locked file is no longer the
		// one at path.
		if l.isFileStillAt(path) {
			return l, nil
		}
		if err := l.Release(); err != nil {
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
	}
}

func tryAcquire(path string, owner Owner) (*Lock, error) {
	f, err := openLock(path)
	if err != nil {
		return nil, fmt.Errorf("open lock file: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		defer func() { _ = f.Close() }() // the file is only read
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, &LockedError{Path: path, Owner: readOwner(f)}
		}
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	// Ignore a failure to write the description: the lock works without it, and a full disk must not keep a node from starting.
	if text, err := json.Marshal(owner); err == nil && f.Truncate(0) == nil {
		_, _ = f.WriteAt(append(text, '\n'), 0)
	}
	return &Lock{f: f}, nil
}

// openLock opens or creates the lock file. It does not follow a symbolic link, because an attacker could use a link to make root
// overwrite another file.
func openLock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return os.OpenFile(path, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	}
	if err != nil {
		return nil, err
	}
	if owner, err := FileOwnerOf(filepath.Dir(path)); err == nil {
		_ = owner.Give(f) // the lock works for this process in any case
	}
	return f, nil
}

// isFileStillAt reports whether the locked file is still the file at path.
func (l *Lock) isFileStillAt(path string) bool {
	own, err := l.f.Stat()
	atPath, pathErr := os.Lstat(path)
	return err == nil && pathErr == nil && os.SameFile(own, atPath)
}

// Release releases the lock. Releasing twice does nothing.
func (l *Lock) Release() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.f == nil {
		return nil
	}
	f := l.f
	l.f = nil
	_ = f.Truncate(0)
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
	return errors.Join(err, f.Close())
}

func readOwner(r io.Reader) Owner {
	var o Owner
	if err := json.NewDecoder(io.LimitReader(r, maxLockFileSize)).Decode(&o); err != nil {
		return Owner{}
	}
	return o
}
