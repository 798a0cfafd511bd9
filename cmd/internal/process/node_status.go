package process

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

// adminTimeout limits one request to an admin port.
const adminTimeout = 30 * time.Second

// NodeStatus is the part of the admin port's /status that shows whether a node has started, and at which addresses.
type NodeStatus struct {
	// Admin is the address of the node's admin port. It is read from the file node.json, which the node writes to the data dir.
	Admin string `json:"-"`
	// Ready is true if the node and all of its modules can serve. Faults is then empty.
	Ready bool
	// Faults are the reasons why the node is not ready, by module. The key "node" means that the node is starting, draining,
	// stopping, or waiting for other nodes.
	Faults map[string]string
	// WaitsFor describes what the node needs from other nodes before it becomes ready. It is empty if the node is not waiting.
	WaitsFor string `json:"waits_for"`
	// Addresses maps the name of each of the node's ports, such as "http" or "gossip", to its address.
	Addresses map[string]string
}

// Started reports whether the node has finished its own start-up. Such a node is either ready, or is only waiting for other nodes.
func (s NodeStatus) Started() bool { return s.Ready || s.WaitsFor != "" && len(s.Faults) == 1 }

// AwaitNodeStatus polls the status of the node in the child process, until wanted returns true for it. dataDir is the node's data dir. It
// returns an error if the process exits or ctx ends first.
func (c *Child) AwaitNodeStatus(ctx context.Context, dataDir string, wanted func(NodeStatus) bool) (status NodeStatus, err error) {
	err = c.Await(ctx, func() (err error) {
		if status, err = c.nodeStatus(ctx, dataDir); err == nil && !wanted(status) {
			err = fmt.Errorf("the node is not ready: %v", status.Faults)
		}
		return err
	})
	return status, err
}

// nodeStatus requests the status from the node in the child process. It finds the node's admin port in the node.json file in dataDir
// that has the child's process ID.
func (c *Child) nodeStatus(ctx context.Context, dataDir string) (NodeStatus, error) {
	err := fmt.Errorf("the node has not recorded its admin port in %s", dataDir)
	folders, _ := os.ReadDir(filepath.Join(dataDir, "nodes")) // the folder may not exist yet
	for _, folder := range folders {
		var record struct {
			Admin string
			PID   int
		}
		raw, _ := os.ReadFile(filepath.Join(dataDir, "nodes", folder.Name(), "node.json")) // a stopped node has no record
		if json.Unmarshal(raw, &record) != nil || record.PID != c.PID() {
			continue
		}
		// If the request fails, try the other folders: a killed node may have left a node.json with the same process ID.
		status := NodeStatus{Admin: record.Admin}
		if err = GetAdminJSON(ctx, record.Admin, "/status", &status); err == nil {
			return status, nil
		}
	}
	return NodeStatus{}, err
}

// GetAdminJSON sends a GET request to a node's admin port, and decodes the JSON response into out. addr is host:port, or the path of a
// Unix socket.
func GetAdminJSON(ctx context.Context, addr, path string, out any) error {
	network, host := "tcp", addr
	if filepath.IsAbs(addr) {
		network, host = "unix", "localhost"
	}
	client := http.Client{Timeout: adminTimeout, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, addr)
		}}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+path, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }() // it was only read
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(out)
}
