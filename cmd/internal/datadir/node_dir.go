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
	// maxNameNumber bounds the search for a free default name on one machine.
	maxNameNumber = 100
)

// LockNodeDir takes the folder of the given name, or of the first free default name when none was given. The prefix of a
// group goes before either, and tells enough of the modules.
func LockNodeDir(dataDir, prefix, name string, placed []string, runsAllModules bool) (*NodeDir, error) {
	if name != "" {
		return LockNamedNodeDir(dataDir, prefix+name)
	}
	base, err := DefaultNodeName(dataDir, placed, runsAllModules || prefix != "")
	if err != nil {
		return nil, err
	}
	for number := 1; ; number++ {
		name := prefix + base
		if number > 1 {
			name += "-" + strconv.Itoa(number)
		}
		dir, err := LockNamedNodeDir(dataDir, name)
		if _, locked := errors.AsType[*storage.LockedError](err); locked && number < maxNameNumber {
			continue
		}
		return dir, err
	}
}

// LockNamedNodeDir locks the folder of a name and writes a new admin token. It returns a *storage.LockedError if a running node has the name.
func LockNamedNodeDir(dataDir, name string) (*NodeDir, error) {
	dir := &NodeDir{Name: name, Path: filepath.Join(dataDir, admin.NodesDir, name), Token: rand.Text()}
	if err := os.MkdirAll(dir.Path, 0o700); err != nil {
		return nil, ExplainDirError(fmt.Errorf("cannot create the node's folder: %w", err), dataDir)
	}
	var err error
	if dir.lock, err = storage.Acquire(filepath.Join(dir.Path, lockFile), storage.ThisProcess(name)); err != nil {
		return nil, ExplainDirError(fmt.Errorf("cannot lock the node name %q: %w", name, err), dataDir)
	}
	// The record of a node that was killed goes first: with it, verbs would send the new token to whoever has the old
	// port now. The token is new at every start; whoever read an old one has no use for it.
	if err = dir.removeAdminAddr(); err == nil {
		err = dir.WriteFile(admin.TokenFile, []byte(dir.Token))
	}
	if err != nil {
		return nil, errors.Join(err, dir.lock.Release())
	}
	return dir, nil
}

// IsNodeDirLocked reports whether a running node has the folder at a path.
func IsNodeDirLocked(path string) bool {
	f, err := os.Open(filepath.Join(path, lockFile))
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // which gives back the lock that it may have got
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// OtherNodeDirs are those of the other nodes that have used the data dir, whether they run or not.
func OtherNodeDirs(n modules.Node) (paths []string) {
	entries, _ := os.ReadDir(filepath.Dir(n.Dir)) // a folder that cannot be read counts as empty
	for _, e := range entries {
		if path := filepath.Join(filepath.Dir(n.Dir), e.Name()); e.IsDir() && path != filepath.Clean(n.Dir) {
			paths = append(paths, path)
		}
	}
	return paths
}

// WriteAdminAddr writes where the node's admin port is.
func (d *NodeDir) WriteAdminAddr(addr string) error {
	raw, err := json.Marshal(admin.NodeRecord{Name: d.Name, AdminAddr: addr, PID: os.Getpid()})
	if err != nil {
		return err
	}
	return d.WriteFile(admin.RecordFile, raw)
}

// WriteFile replaces a file of the folder.
func (d *NodeDir) WriteFile(name string, content []byte) error {
	if err := formats.Replace(filepath.Join(d.Path, name), content); err != nil {
		return fmt.Errorf("cannot write %s in the node's folder: %w", name, err)
	}
	return nil
}

func (d *NodeDir) removeAdminAddr() error {
	if err := os.Remove(filepath.Join(d.Path, admin.RecordFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cannot remove the file with the node's admin address: %w", err)
	}
	return nil
}

// Release gives the folder back. The record goes first: a folder without one has no node.
func (d *NodeDir) Release() error {
	return errors.Join(d.removeAdminAddr(), os.Remove(filepath.Join(d.Path, admin.TokenFile)), d.lock.Release())
}

// The authority of the cluster, in the data dir where it was started. Whoever can read it can make itself any node, and read the
// data anyway. Elsewhere the file has the certificate without the key.
const (
	AuthorityDir  = "cluster"
	AuthorityFile = "authority.pem"
)
