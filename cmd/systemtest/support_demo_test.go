package systemtest

import (
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
)

// demoProcess is a process of holon demo or holon chaos.
type demoProcess struct {
	*process
	keys io.WriteCloser
	// tmp is its temporary directory. pids has every process id that the test has seen.
	tmp  string
	pids map[int]bool
}

// startDemo starts a demo and waits until its load runs. run starts the command, and returns the process and its keyboard input.
func startDemo(t *testing.T, run func(*exec.Cmd) (*process, io.WriteCloser), flags ...string) *demoProcess {
	t.Helper()
	d := &demoProcess{tmp: t.TempDir(), pids: make(map[int]bool)}
	demo := nodetest.Program{Path: binary, Env: []string{"TMPDIR=" + d.tmp, "DISPLAY=", "WAYLAND_DISPLAY=", "SSH_CONNECTION=there"}}
	d.process, d.keys = run(demo.Command(append([]string{"demo"}, flags...)...))
	d.AwaitOutput("customers make 40 requests a second", "Ctrl-C")
	return d
}

// startPipedDemo starts a demo with pipes in place of a terminal.
func startPipedDemo(t *testing.T, flags ...string) *demoProcess {
	t.Helper()
	return startDemo(t, func(c *exec.Cmd) (*process, io.WriteCloser) {
		keys, err := c.StdinPipe()
		require.NoError(t, err)
		return spawn(t, c), keys
	}, flags...)
}

func (d *demoProcess) press(key string) {
	d.t.Helper()
	_, err := io.WriteString(d.keys, key)
	require.NoError(d.t, err)
}

// dir is the folder of the demo.
func (d *demoProcess) dir() string {
	d.t.Helper()
	found, err := filepath.Glob(filepath.Join(d.tmp, "holon-demo-*"))
	require.NoError(d.t, err)
	require.Len(d.t, found, 1)
	return found[0]
}

// console returns a client of the demo's console that may send commands.
func (d *demoProcess) console() *apiClient {
	d.t.Helper()
	_, after, _ := strings.Cut(d.AwaitOutput("console, valid for"), "console, valid for")
	address := parseConsoleURL(d.t, after)
	in, err := url.ParseQuery(address.Fragment)
	require.NoError(d.t, err)
	page := &apiClient{t: d.t, url: "http://" + address.Host}
	page.token = page.expect(200, "POST", "/console/key", `{"code":"`+in.Get("code")+`"}`, "Sec-Fetch-Site", "same-origin").field(d.t, "key")
	return page
}

// nodes returns the process ids of the nodes that run, by name.
func (d *demoProcess) nodes() map[string]int {
	d.t.Helper()
	out := make(map[string]int)
	for _, own := range []string{"", "a", "b", "c"} { // the nodes of --split have a data dir each
		recorded, err := admin.LocalNodeClients(testedProgram, filepath.Join(d.dir(), own))
		require.NoError(d.t, err)
		for _, n := range recorded {
			out[n.Name], d.pids[n.PID] = n.PID, true
		}
	}
	return out
}

// awaitNodesGone waits until all processes in pids have ended.
func (d *demoProcess) awaitNodesGone() {
	d.t.Helper()
	for pid := range d.pids {
		require.Eventually(d.t, func() bool { return !admin.ProcessExists(pid) }, time.Minute, 10*time.Millisecond, "process %d is left", pid)
	}
}

// requireCleanedUp waits for the demo to exit, and requires that it has left neither a process nor a file.
func (d *demoProcess) requireCleanedUp() {
	d.t.Helper()
	d.Wait()
	for pid := range d.pids {
		require.False(d.t, admin.ProcessExists(pid), "process %d is left", pid)
	}
	left, err := os.ReadDir(d.tmp)
	require.NoError(d.t, err)
	require.Empty(d.t, left)
}
