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

// demonstration is holon demo as a process.
type demonstration struct {
	*process
	keys io.WriteCloser
	// tmp is where it makes its folder, pids are those of every node that was seen.
	tmp  string
	pids map[int]bool
}

// newDemonstration starts a demo and waits until its customers come. run starts the command, and returns its keyboard too.
func newDemonstration(t *testing.T, run func(*exec.Cmd) (*process, io.WriteCloser), flags ...string) *demonstration {
	t.Helper()
	d := &demonstration{tmp: t.TempDir(), pids: make(map[int]bool)}
	demo := nodetest.Program{Path: binary, Env: []string{"TMPDIR=" + d.tmp, "DISPLAY=", "WAYLAND_DISPLAY=", "SSH_CONNECTION=there"}}
	d.process, d.keys = run(demo.Command(append([]string{"demo"}, flags...)...))
	d.AwaitOutput("customers make 40 requests a second", "Ctrl-C")
	return d
}

// piped is a demo whose output is read by a program.
func piped(t *testing.T, flags ...string) *demonstration {
	t.Helper()
	return newDemonstration(t, func(c *exec.Cmd) (*process, io.WriteCloser) {
		keys, err := c.StdinPipe()
		require.NoError(t, err)
		return spawn(t, c), keys
	}, flags...)
}

func (d *demonstration) press(key string) {
	d.t.Helper()
	_, err := io.WriteString(d.keys, key)
	require.NoError(d.t, err)
}

// dir is the folder of the demo.
func (d *demonstration) dir() string {
	d.t.Helper()
	found, err := filepath.Glob(filepath.Join(d.tmp, "holon-demo-*"))
	require.NoError(d.t, err)
	require.Len(d.t, found, 1)
	return found[0]
}

// console is the page that the demo opens, with the right to change things.
func (d *demonstration) console() *person {
	d.t.Helper()
	_, after, _ := strings.Cut(d.AwaitOutput("console, good for"), "console, good for")
	address := addressOf(d.t, after)
	in, err := url.ParseQuery(address.Fragment)
	require.NoError(d.t, err)
	page := &person{t: d.t, url: "http://" + address.Host}
	page.token = page.ask(200, "POST", "/console/key", `{"code":"`+in.Get("code")+`"}`, "Sec-Fetch-Site", "same-origin").field(d.t, "key")
	return page
}

// nodes returns the process ids of the nodes that run, by name.
func (d *demonstration) nodes() map[string]int {
	d.t.Helper()
	out := make(map[string]int)
	for _, own := range []string{"", "a", "b", "c"} { // the nodes of --split have a data dir each
		recorded, err := admin.LocalNodeClients(tested, filepath.Join(d.dir(), own))
		require.NoError(d.t, err)
		for _, n := range recorded {
			out[n.Name], d.pids[n.PID] = n.PID, true
		}
	}
	return out
}

// noNodes waits until no node runs that was seen.
func (d *demonstration) noNodes() {
	d.t.Helper()
	for pid := range d.pids {
		require.Eventually(d.t, func() bool { return !admin.ProcessExists(pid) }, 30*time.Second, 10*time.Millisecond, "process %d is left", pid)
	}
}

// nothingLeft holds that the demo has left neither a process nor a file.
func (d *demonstration) nothingLeft() {
	d.t.Helper()
	d.Wait()
	for pid := range d.pids {
		require.False(d.t, admin.ProcessExists(pid), "process %d is left", pid)
	}
	left, err := os.ReadDir(d.tmp)
	require.NoError(d.t, err)
	require.Empty(d.t, left)
}
