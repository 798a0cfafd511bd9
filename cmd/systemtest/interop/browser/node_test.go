package browser

import (
	"encoding/json"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// node is a process of the real binary. It runs until the test ends.
type node struct {
	*nodetest.Node
	// admin is the base URL of the admin port.
	admin string
}

// holonProgram returns the binary with the display variables cleared, so that its commands print the console's address and open no
// browser.
func holonProgram(t testing.TB) nodetest.Program {
	p := nodetest.HolonProgram(t)
	p.Env = []string{"DISPLAY=", "WAYLAND_DISPLAY="}
	return p
}

// startNode starts a node, and waits until it is ready. Relative paths in its settings are relative to dir.
func startNode(t testing.TB, dir, name string, args ...string) *node {
	t.Helper()
	p := holonProgram(t)
	p.Prepare = func(cmd *exec.Cmd) { cmd.Dir = dir }
	n := p.StartWithoutWaiting(t, dir, append([]string{"--name", name}, args...)...)
	n.AwaitReady()
	return &node{Node: n, admin: "http://" + n.Admin}
}

// startPlainNode starts a node with default settings.
func startPlainNode(t testing.TB) *node { return startNode(t, t.TempDir(), "plain") }

// post sends JSON to the public API, and returns the decoded response. The key "status" has the HTTP status, unless the body has that
// key too.
func (n *node) post(t *testing.T, path, token, body string) map[string]any {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL+path, strings.NewReader(body))
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/json")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer response.Body.Close()
	out := map[string]any{"status": response.StatusCode}
	require.NoError(t, json.NewDecoder(response.Body).Decode(&out))
	return out
}
