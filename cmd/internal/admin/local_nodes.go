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

// NodeRecord is what a folder says of the node that holds it.
type NodeRecord struct {
	Name      string `json:"name"`
	AdminAddr string `json:"admin"`
	PID       int    `json:"pid"`
}

// NodesDir is the folder of a data dir that has one for each of its nodes, with these files in it.
const (
	NodesDir   = "nodes"
	RecordFile = "node.json"
	TokenFile  = "token"
)

// RecordedNodes are the nodes that say they run in a data dir, sorted by name. Some may have been killed.
func RecordedNodes(p program.Program, dataDir string) ([]Client, error) {
	folders, err := os.ReadDir(filepath.Join(dataDir, NodesDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot list the nodes of the data dir: %w", err)
	}
	var out []Client
	for _, f := range folders {
		path := filepath.Join(dataDir, NodesDir, f.Name())
		raw, err := os.ReadFile(filepath.Join(path, RecordFile))
		var r NodeRecord
		if err != nil || json.Unmarshal(raw, &r) != nil {
			continue // not started, or stopped meanwhile
		}
		token, err := os.ReadFile(filepath.Join(path, TokenFile))
		if err != nil {
			continue
		}
		out = append(out, Client{Name: r.Name, AdminAddr: r.AdminAddr, Token: string(token), PID: r.PID, UserAgent: UserAgent(p)})
	}
	return out, nil
}

// RespondingNodes are those of the nodes that answer under their own name.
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

// livenessTimeout is how long a node has to say that it lives.
const livenessTimeout = 2 * time.Second

// UnresponsiveError says that a node which answers nobody has not ended either, nil where none is like that. A process that stands
// still is no reason to start another in its place.
func UnresponsiveError(recorded []Client) error {
	for _, n := range recorded {
		if n.PID > 0 && n.PID != os.Getpid() && ProcessExists(n.PID) {
			return exit.Errorf("check its log; kill -QUIT ends the process and logs what it was doing",
				"node %s does not answer on %s within %s, and its process %d is still there", n.Name, n.AdminAddr, livenessTimeout, n.PID)
		}
	}
	return nil
}

// ProcessExists reports whether there is a process with this id.
func ProcessExists(pid int) bool {
	err := syscall.Kill(pid, 0)
	return err == nil || errors.Is(err, syscall.EPERM)
}
