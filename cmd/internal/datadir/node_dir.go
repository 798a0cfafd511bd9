package datadir

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/modules/runtime/db/disk"
	"holon/transport/runtime/formats"
)

// NodeDir is a node's own folder in the data dir, locked while the node runs. It holds the token and the address of the node's admin
// port.
type NodeDir struct {
	Name, Path, Token string
	// PreviousRunCrashed is true if the last process with this folder ended without an orderly stop.
	PreviousRunCrashed bool
	lock               *disk.Lock
}

// maxNameNumber is the highest number that is appended to a default name to find a free one.
const maxNameNumber = 100

// LockNodeDir locks the folder of the node with the given name. If the name is empty, it uses the first default name that no running
// node has.
//
// The prefix is put before the name. It is set if several replicas share one certificate. A default name normally lists the node's
// modules. With a prefix it does not, because the prefix already identifies them.
func LockNodeDir(dataDir, prefix, name string, nodeModules []string, runsAllModules bool) (*NodeDir, error) {
	if name != "" {
		return LockNamedNodeDir(dataDir, prefix+name)
	}
	base, err := DefaultNodeName(dataDir, nodeModules, runsAllModules || prefix != "")
	if err != nil {
		return nil, err
	}
	for number := 1; ; number++ {
		name := prefix + base
		if number > 1 {
			name += "-" + strconv.Itoa(number)
		}
		dir, err := LockNamedNodeDir(dataDir, name)
		if _, locked := errors.AsType[*disk.LockedError](err); locked && number < maxNameNumber {
			continue
		}
		return dir, err
	}
}

// LockNamedNodeDir creates and locks a node's folder, and writes a new admin token there. It returns a *disk.LockedError if a
// running node has that name.
func LockNamedNodeDir(dataDir, name string) (*NodeDir, error) {
	dir := &NodeDir{Name: name, Path: filepath.Join(dataDir, admin.NodesDir, name), Token: rand.Text()}
	if err := os.MkdirAll(dir.Path, 0o700); err != nil {
		return nil, AddAdviceForUnwritableDir(fmt.Errorf("cannot create the node's folder: %w", err), dataDir)
	}
	var err error
	if dir.lock, err = disk.Acquire(filepath.Join(dir.Path, admin.LockFile), disk.ThisProcess(name)); err != nil {
		return nil, AddAdviceForUnwritableDir(fmt.Errorf("cannot lock the node name %q: %w", name, err), dataDir)
	}
	_, err = os.Stat(filepath.Join(dir.Path, admin.RecordFile)) // an orderly stop removes this file
	dir.PreviousRunCrashed = err == nil
	// Remove the admin address that a killed node may have left. Otherwise commands would send the new token to whichever process has
	// the old port now.
	//
	// Each start creates a new token, so that a leaked old token is useless.
	if err = dir.removeAdminAddr(); err == nil {
		err = dir.WriteFile(admin.TokenFile, []byte(dir.Token))
	}
	if err != nil {
		return nil, errors.Join(err, dir.lock.Release())
	}
	return dir, nil
}

// OtherNodeDirs returns the folders of all other nodes that have used the data dir, whether they are running or not.
func OtherNodeDirs(n modules.Node) (paths []string) {
	entries, _ := os.ReadDir(filepath.Dir(n.Dir)) // a folder that cannot be read counts as empty
	for _, e := range entries {
		if path := filepath.Join(filepath.Dir(n.Dir), e.Name()); e.IsDir() && path != filepath.Clean(n.Dir) {
			paths = append(paths, path)
		}
	}
	return paths
}

// WriteAdminAddr writes the file from which commands read the node's admin address and process ID. pid is 0 for a node inside
// another application, whose process may outlive the node.
func (d *NodeDir) WriteAdminAddr(addr string, pid int) error {
	raw, err := json.Marshal(admin.AdminEndpointRecord{Name: d.Name, AdminAddr: addr, PID: pid})
	if err != nil {
		return err
	}
	return d.WriteFile(admin.RecordFile, raw)
}

// WriteFile atomically replaces a file in the node's folder.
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

// Release unlocks the node's folder. It removes the admin address first, because commands take that file to mean that the node runs.
func (d *NodeDir) Release() error {
	return errors.Join(d.removeAdminAddr(), os.Remove(filepath.Join(d.Path, admin.TokenFile)), d.lock.Release())
}

// AuthorityFile, in the folder AuthorityDir, holds the cluster's certificate authority. It includes the private key only in the data
// dir where the cluster was started. That key lets its reader impersonate any node, but such a reader already has access to the data
// dir.
const (
	AuthorityDir  = "cluster"
	AuthorityFile = "authority.pem"
)
