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

// NodesDir is the folder in a data dir that has one subfolder per node. RecordFile and TokenFile are files in such a subfolder.
const (
	NodesDir   = "nodes"
	RecordFile = "node.json"
	TokenFile  = "token"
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
		out = append(out, Client{Name: r.Name, AdminAddr: r.AdminAddr, Token: string(token), PID: r.PID, UserAgent: UserAgent(p)})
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

// CheckForHungNodes returns an error if any of these unresponsive nodes still has a process, and so is hung rather than stopped. The
// error keeps the operator from starting a second process beside the hung process.
func CheckForHungNodes(nodes []Client) error {
	for _, n := range nodes {
		if n.PID > 0 && n.PID != os.Getpid() && ProcessExists(n.PID) {
			return exit.Errorf("check its log; kill -QUIT ends the process and logs what it was doing",
				"node %s does not answer on %s within %s, and its process %d is still there", n.Name, n.AdminAddr, livenessTimeout, n.PID)
		}
	}
	return nil
}

// ProcessExists reports whether a process with this ID exists.
func ProcessExists(pid int) bool {
	err := syscall.Kill(pid, 0)
	return err == nil || errors.Is(err, syscall.EPERM)
}
