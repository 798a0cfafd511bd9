package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
)

// AdminEndpointRecord is the content of the file node.json. A running node writes that file, so that commands can find its admin port.
type AdminEndpointRecord struct {
	Name      string `json:"name"`
	AdminAddr string `json:"admin"`
	PID       int    `json:"pid"`
}

// NodesDir is the folder in a data dir that has one subfolder per node. The other names are files in such a subfolder.
const (
	NodesDir   = "nodes"
	RecordFile = "node.json"
	TokenFile  = "token"
	LockFile   = "lock"
)

// LocalNodeClients returns a client for each node that has written its address to the data directory, sorted by name. Some of these nodes
// may not be running, because a killed node leaves its file behind.
func LocalNodeClients(p program.Program, dataDir string) ([]Client, error) {
	folders, err := os.ReadDir(filepath.Join(dataDir, NodesDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot list the nodes of the data dir: %w", err)
	}
	var out []Client
	for _, f := range folders {
		path := filepath.Join(dataDir, NodesDir, f.Name())
		raw, err := os.ReadFile(filepath.Join(path, RecordFile))
		var r AdminEndpointRecord
		if err != nil || json.Unmarshal(raw, &r) != nil {
			continue // the node has not started yet, or has stopped
		}
		token, err := os.ReadFile(filepath.Join(path, TokenFile))
		if err != nil {
			continue
		}
		out = append(out, Client{Name: r.Name, AdminAddr: r.AdminAddr, Token: string(token), PID: r.PID, UserAgent: UserAgent(p), nodeDir: path})
	}
	return out, nil
}

// RespondingNodes returns the nodes that respond to /livez with their own name.
func RespondingNodes(ctx context.Context, nodes []Client) []Client {
	ctx, cancel := context.WithTimeout(ctx, livenessTimeout)
	defer cancel()
	responding := make([]Client, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			var l LivenessReply
			if n.Get(ctx, "/livez", &l) == nil && l.Node == n.Name {
				responding[i] = n
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(responding, func(n Client) bool { return n == Client{} })
}

// livenessTimeout is how long RespondingNodes waits for the nodes.
const livenessTimeout = 2 * time.Second

// CheckForHungNodes returns an error if any of these unresponsive nodes still locks its folder, and so is hung or runs in another
// container. The error keeps the operator from starting a second process beside it. It advises a signal only if the recorded
// process ID is the node's here, because each container has its own IDs.
func CheckForHungNodes(nodes []Client) error {
	for _, n := range nodes {
		if !IsNodeDirLocked(n.nodeDir) {
			continue
		}
		if n.isLocalProcess() && sharesNetwork(n.PID) {
			return exit.Errorf("check its log; kill -QUIT ends the process and logs what it was doing",
				"node %s does not answer on %s within %s, and its process %d is still there", n.Name, n.AdminAddr, livenessTimeout, n.PID)
		}
		return exit.Errorf("run the command there, such as with docker exec or kubectl exec; if you are there, check the node's log",
			"node %s runs on host %q, but does not respond on %s from here", n.Name, n.recordedHost(), n.AdminAddr)
	}
	return nil
}

// recordedHost returns the host name in the node's lock file. That file is empty if the disk was full.
func (c Client) recordedHost() string {
	var holder struct{ Host string }
	text, _ := os.ReadFile(filepath.Join(c.nodeDir, LockFile))
	_ = json.Unmarshal(text, &holder)
	return holder.Host
}

// WatchForStop returns a function that reports whether the node has stopped. Call WatchForStop while the node still runs. The result
// is meaningful only for a client from [LocalNodeClients].
//
// If the node's process is visible here, it must have exited. A node in another container must have released its folder.
func (c Client) WatchForStop() (hasStopped func() bool) {
	if c.isLocalProcess() {
		return func() bool { return !ProcessExists(c.PID) }
	}
	return func() bool {
		// A supervisor may have started the node again since the last call. Each start writes a new token.
		token, _ := os.ReadFile(filepath.Join(c.nodeDir, TokenFile)) // a stopped node has none
		return string(token) != c.Token || !IsNodeDirLocked(c.nodeDir)
	}
}

// IsNodeDirLocked reports whether a running node holds the lock of the node folder at path.
func IsNodeDirLocked(path string) bool {
	f, err := os.Open(filepath.Join(path, LockFile))
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // also releases the lock, if Flock got it
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// ProcessExists reports whether a process with this ID exists. An ID that another container has recorded may name any process here.
func ProcessExists(pid int) bool {
	err := syscall.Kill(pid, 0)
	return err == nil || errors.Is(err, syscall.EPERM)
}
