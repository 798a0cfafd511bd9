package datadir

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/modules/storage"
	"holon/transport/formats"
)

// NodeDir is a node's own place in the data dir: its lock, the token of its admin port, and where that port is.
type NodeDir struct {
	Name, Path, Token string
	lock              *storage.Lock
}

const (
	lockFile = "lock"
	// maxTwins bounds the search for a free default name on one machine.
	maxTwins = 100
)

// LockNodeDir takes the folder of the given name, or of the first free default name when none was given. The prefix of a
// group goes before either, and tells enough of the modules.
func LockNodeDir(dataDir, prefix, name string, placed []string, everything bool) (*NodeDir, error) {
	if name != "" {
		return LockNamedNodeDir(dataDir, prefix+name)
	}
	base, err := UsualName(dataDir, placed, everything || prefix != "")
	if err != nil {
		return nil, err
	}
	for twin := 1; ; twin++ {
		name := prefix + base
		if twin > 1 {
			name += "-" + strconv.Itoa(twin)
		}
		f, err := LockNamedNodeDir(dataDir, name)
		if _, locked := errors.AsType[*storage.LockedError](err); locked && twin < maxTwins {
			continue
		}
		return f, err
	}
}

// LockNamedNodeDir locks the folder of a name and writes a new admin token. It returns a *storage.LockedError if a running node has the name.
func LockNamedNodeDir(dataDir, name string) (*NodeDir, error) {
	f := &NodeDir{Name: name, Path: filepath.Join(dataDir, admin.NodesDir, name), Token: rand.Text()}
	if err := os.MkdirAll(f.Path, 0o700); err != nil {
		return nil, ExplainFolder(fmt.Errorf("make the node's folder: %w", err), dataDir)
	}
	var err error
	if f.lock, err = storage.Acquire(filepath.Join(f.Path, lockFile), storage.ThisProcess(name)); err != nil {
		return nil, ExplainFolder(fmt.Errorf("claim the name %q: %w", name, err), dataDir)
	}
	// The record of a node that was killed goes first: with it, verbs would send the new token to whoever has the old
	// port now. The token is new at every start; whoever read an old one has no use for it.
	if err = f.removeRecord(); err == nil {
		err = f.Write(admin.TokenFile, []byte(f.Token))
	}
	if err != nil {
		return nil, errors.Join(err, f.lock.Release())
	}
	return f, nil
}

// InUse reports whether a running node has the folder at a path.
func InUse(path string) bool {
	f, err := os.Open(filepath.Join(path, lockFile))
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // which gives back the lock that it may have got
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// OtherFolders are those of the other nodes that have used the data dir, whether they run or not.
func OtherFolders(n modules.Node) (paths []string) {
	entries, _ := os.ReadDir(filepath.Dir(n.Dir)) // a folder that cannot be read counts as empty
	for _, e := range entries {
		if path := filepath.Join(filepath.Dir(n.Dir), e.Name()); e.IsDir() && path != filepath.Clean(n.Dir) {
			paths = append(paths, path)
		}
	}
	return paths
}

// Announce writes where the node's admin port is.
func (f *NodeDir) Announce(addr string) error {
	raw, err := json.Marshal(admin.NodeRecord{Name: f.Name, AdminAddr: addr, PID: os.Getpid()})
	if err != nil {
		return err
	}
	return f.Write(admin.RecordFile, raw)
}

// Write replaces a file of the folder.
func (f *NodeDir) Write(name string, content []byte) error {
	if err := formats.Replace(filepath.Join(f.Path, name), content); err != nil {
		return fmt.Errorf("write the node's %s: %w", name, err)
	}
	return nil
}

func (f *NodeDir) removeRecord() error {
	if err := os.Remove(filepath.Join(f.Path, admin.RecordFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the node's record: %w", err)
	}
	return nil
}

// Release gives the folder back. The record goes first: a folder without one has no node.
func (f *NodeDir) Release() error {
	return errors.Join(f.removeRecord(), os.Remove(filepath.Join(f.Path, admin.TokenFile)), f.lock.Release())
}

// The authority of the cluster, in the data dir where it was started. Whoever can read it can make itself any node, and read the
// data anyway. Elsewhere the file has the certificate without the key.
const (
	AuthorityDir  = "cluster"
	AuthorityFile = "authority.pem"
)
