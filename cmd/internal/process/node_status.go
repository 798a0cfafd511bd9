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
	// Admin is the address of the admin port, from the node's record in the data dir.
	Admin string `json:"-"`
	// Ready is true if the node has no Faults.
	Ready bool
	// Faults are the reasons why the node is not ready, by module. The key "node" means that the node is starting, draining,
	// stopping, or waiting for other nodes.
	Faults map[string]string
	// WaitsFor is what a started node still needs from other nodes.
	WaitsFor string `json:"waits_for"`
	// Addresses are those of the node's ports, by names such as "http" and "gossip".
	Addresses map[string]string
}

// Started reports whether the node is ready, or needs only other nodes to become ready.
func (s NodeStatus) Started() bool { return s.Ready || s.WaitsFor != "" && len(s.Faults) == 1 }

// AwaitNode waits until the child, a node in dataDir, has a status that wanted accepts. It returns that status, or an error as Await
// does.
func (c *Child) AwaitNode(ctx context.Context, dataDir string, wanted func(NodeStatus) bool) (status NodeStatus, err error) {
	err = c.Await(ctx, func() (err error) {
		if status, err = c.nodeStatus(ctx, dataDir); err == nil && !wanted(status) {
			err = fmt.Errorf("the node is not ready: %v", status.Faults)
		}
		return err
	})
	return status, err
}

// nodeStatus finds the child's admin port by the process ID in the records of dataDir, and requests the status from that port.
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
		// A failed request does not end the search: a killed node may have left a record with the same process ID.
		status := NodeStatus{Admin: record.Admin}
		if err = GetAdmin(ctx, record.Admin, "/status", &status); err == nil {
			return status, nil
		}
	}
	return NodeStatus{}, err
}

// GetAdmin decodes a JSON page of an admin port into out. The address is a host and port, or the path of a Unix socket.
func GetAdmin(ctx context.Context, addr, path string, out any) error {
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
