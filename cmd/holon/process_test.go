package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/exit"
)

// process is the real binary running as a node of its own.
type process struct {
	t       testing.TB
	dir     string
	name    string
	cmd     *exec.Cmd
	output  *lockedBuffer
	done    chan struct{}
	exitErr error
	// URL and Admin are where it listens.
	URL, Admin string
}

// lockedBuffer may be read while the process still writes.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// start runs the binary on free ports and waits until it is ready.
func start(t testing.TB, dir string, args ...string) *process {
	t.Helper()
	return startBinary(t, binary, dir, args...)
}

// startBinary is start for another program or release.
func startBinary(t testing.TB, path, dir string, args ...string) *process {
	t.Helper()
	p := launchWith(t, dir, func(c *exec.Cmd) { c.Path, c.Args[0] = path, path },
		append([]string{"--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0"}, args...)...)
	p.await()
	return p
}

// startGroups starts a node for each list of modules, all in one data dir.
func startGroups(t *testing.T, path string, groups []string, args ...string) (nodes []*process) {
	t.Helper()
	dir := t.TempDir()
	for i, modules := range groups {
		own := append([]string{"--name", fmt.Sprint("n", i+1), "-m", modules}, args...)
		if i > 0 {
			own = append(own, "--join", nodes[0].gossip())
		}
		nodes = append(nodes, startBinary(t, path, dir, own...))
	}
	return nodes
}

// launch runs the binary and waits for nothing.
func launch(t testing.TB, dir string, args ...string) *process {
	t.Helper()
	return launchWith(t, dir, func(*exec.Cmd) {}, args...)
}

// launchWith is launch with a change to the command before it runs.
func launchWith(t testing.TB, dir string, change func(*exec.Cmd), args ...string) *process {
	t.Helper()
	p := &process{t: t, dir: dir, name: "n1", output: &lockedBuffer{}, done: make(chan struct{})}
	if i := slices.Index(args, "--name"); i >= 0 {
		p.name = args[i+1]
	}
	p.cmd = exec.Command(binary, append([]string{"run", "--config", "none", "--log-format", "text", "--data-dir", dir, "--name", p.name}, spread(args)...)...)
	p.cmd.Stderr = p.output
	p.cmd.Stdout = p.output
	p.cmd.Dir = t.TempDir()
	p.cmd.Env = append(cleanEnv(), "GORACE=halt_on_error=1 atexit_sleep_ms=0")
	change(p.cmd)
	require.NoError(t, p.cmd.Start())
	go func() {
		defer close(p.done)
		p.exitErr = p.cmd.Wait()
	}()
	t.Cleanup(p.kill)
	return p
}

// spread has a node take free ports for all that a test does not name.
func spread(args []string) []string {
	out := slices.Clone(args)
	for _, flag := range []string{"--node-addr", "--gossip-addr"} {
		if !slices.Contains(args, flag) {
			out = append(out, flag, "127.0.0.1:0")
		}
	}
	return out
}

// cleanEnv is the environment without what a developer has set for nodes of their own.
func cleanEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "HOLON_") })
}

// await returns when the node says that it is ready. On a busy machine its migrations can take much of a minute.
func (p *process) await() {
	p.t.Helper()
	var r admin.Record
	require.Eventually(p.t, func() bool {
		raw, err := os.ReadFile(filepath.Join(p.dir, admin.NodesDir, p.name, admin.RecordFile))
		if err != nil || json.Unmarshal(raw, &r) != nil || r.PID != p.cmd.Process.Pid {
			return false
		}
		var s admin.NodeStatus
		n := admin.Target{Name: p.name, Admin: r.Admin}
		if n.Look(p.t.Context(), "/status", &s) != nil || !s.Started() {
			return false
		}
		p.Admin, p.URL = r.Admin, "http://"+s.Addresses["http"]
		return true
	}, time.Minute, 10*time.Millisecond, "not ready: %s", p.output)
}

// settled returns when every event has had its effect. A parked one fails the test.
func (p *process) settled() {
	p.t.Helper()
	n := admin.Target{Name: p.name, Admin: p.Admin}
	require.Eventually(p.t, func() bool {
		var backlog admin.BacklogList
		require.NoError(p.t, n.Look(p.t.Context(), "/events/backlog", &backlog))
		for _, b := range backlog.Items {
			require.Zero(p.t, b.Parked, "events of %s are parked for %s", b.Module, b.Subscriber)
		}
		return !slices.ContainsFunc(backlog.Items, func(b admin.BacklogStatus) bool { return b.Open > 0 })
	}, 30*time.Second, 10*time.Millisecond, "events wait for ever")
}

// command runs a command of the node's own binary against the node.
func (p *process) command(args ...string) {
	p.t.Helper()
	runBinary(p.t, p.cmd.Path, append(args, "--config", "none", "--data-dir", p.dir, "--node", p.name)...)
}

// runBinary runs a command that must succeed, and returns its standard output.
func runBinary(t testing.TB, path string, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	c := exec.CommandContext(t.Context(), path, args...)
	c.Env, c.Stderr = cleanEnv(), &stderr
	out, err := c.Output()
	require.NoError(t, err, "%v: %s%s", args, out, &stderr)
	return out
}

// kill is kill -9.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have ended already
	<-p.done
}

// freeze is SIGSTOP, and returns when all threads stand still. On a busy machine they go on for a while after the signal.
func (p *process) freeze() error {
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	_, err := syscall.Wait4(p.cmd.Process.Pid, nil, syscall.WUNTRACED, nil)
	return err
}

// stop is SIGTERM, and a clean end.
func (p *process) stop() {
	p.t.Helper()
	require.NoError(p.t, p.cmd.Process.Signal(syscall.SIGTERM))
	require.Equal(p.t, exit.OK, p.wait(), "%s", p.output)
}

// wait returns the exit code of a process that ends by itself or by a signal sent before.
func (p *process) wait() int {
	p.t.Helper()
	select {
	case <-p.done:
	case <-time.After(30 * time.Second):
		require.FailNow(p.t, "still running", p.output.String())
	}
	return p.cmd.ProcessState.ExitCode()
}

// nodeAddr is where other nodes call it.
func (p *process) nodeAddr() string { return p.address("node") }

// gossip is where others join it.
func (p *process) gossip() string { return p.address("gossip") }

func (p *process) address(port string) string {
	p.t.Helper()
	var s admin.NodeStatus
	require.NoError(p.t, admin.Target{Admin: p.Admin}.Look(p.t.Context(), "/status", &s))
	return s.Addresses[port]
}

// told counts the lines of the log that have a text.
func (p *process) told(text string) int { return strings.Count(p.output.String(), text) }
