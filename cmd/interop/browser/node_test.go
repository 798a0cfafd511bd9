package browser

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// node is a real process. Its ports are free ones.
type node struct {
	cmd  *exec.Cmd
	out  bytes.Buffer
	dir  string
	name string
	// admin and api are addresses with a scheme, gossip is where others join.
	admin, api, gossip string
}

// common is a node that tests only look at, or whose answers they replace.
var common *node

// startNode runs one in a data dir until the test ends.
func startNode(t *testing.T, dir, name string, args ...string) *node {
	t.Helper()
	n, err := launch(dir, name, args...)
	require.NoError(t, err)
	t.Cleanup(n.kill)
	return n
}

// launch runs one and waits until it is ready.
func launch(dir, name string, args ...string) (*node, error) {
	n := &node{dir: dir, name: name}
	n.cmd = exec.Command(holon, append([]string{"run", "--config", "none", "--data-dir", dir, "--name", name, "--http-addr", "127.0.0.1:0",
		"--admin-addr", "127.0.0.1:0", "--node-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0"}, args...)...)
	n.cmd.Env = slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "HOLON_") })
	n.cmd.Dir, n.cmd.Stderr = dir, &n.out
	if err := n.cmd.Start(); err != nil {
		return nil, err
	}
	for until := time.Now().Add(patience); !n.ready(); <-time.After(20 * time.Millisecond) {
		if time.Now().After(until) {
			n.kill()
			return nil, fmt.Errorf("node %s is not ready: %s", name, n.out.String())
		}
	}
	return n, nil
}

// ready reports whether it says so, and where it is.
func (n *node) ready() bool {
	var record struct {
		Admin string
		PID   int
	}
	raw, err := os.ReadFile(filepath.Join(n.dir, "nodes", n.name, "node.json"))
	if err != nil || json.Unmarshal(raw, &record) != nil || record.PID != n.cmd.Process.Pid {
		return false
	}
	ask, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+record.Admin+"/status", nil)
	if err != nil {
		return false
	}
	answer, err := http.DefaultClient.Do(ask)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	var status struct {
		Ready     bool
		Addresses map[string]string
	}
	if json.NewDecoder(answer.Body).Decode(&status) != nil || !status.Ready {
		return false
	}
	n.admin, n.api, n.gossip = "http://"+record.Admin, "http://"+status.Addresses["http"], status.Addresses["gossip"]
	return true
}

// kill is kill -9.
func (n *node) kill() {
	_ = n.cmd.Process.Kill() // it may have ended already
	_ = n.cmd.Wait()
}

// verb runs a command of the operator on the node's machine.
func (n *node) verb(t *testing.T, args ...string) string {
	t.Helper()
	c := exec.Command(holon, append(args, "--data-dir", n.dir, "--node", n.name)...)
	c.Env = append(slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "HOLON_") }), "HOLON_CONFIG=none", "DISPLAY=", "WAYLAND_DISPLAY=")
	out, err := c.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// post sends JSON to the public API and reads the answer.
func (n *node) post(t *testing.T, path, token, body string) map[string]any {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.api+path, strings.NewReader(body))
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/json")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer answer.Body.Close()
	out := map[string]any{"status": answer.StatusCode}
	require.NoError(t, json.NewDecoder(answer.Body).Decode(&out))
	return out
}
