package nodetest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// timeout limits every wait. On a busy machine, the migrations of a new node can take most of a minute.
const timeout = time.Minute

// Node is a running or exited process. Its methods fail the test that started it. To show its output in a failure message, format
// the Node with %s.
type Node struct {
	// Name is the node's name, and Dir its data directory.
	Name, Dir string
	// URL is the base URL of the public API, and Admin the address of the admin port. AwaitStarted sets them.
	URL, Admin string
	Cmd        *exec.Cmd

	t       testing.TB
	program Program
	output  output
	done    chan struct{}
}

// Spawn starts any command, and captures those of its output streams that are not set. Only the methods for signals and output work
// on the result. If the test fails, the end of the output is logged.
func Spawn(t testing.TB, cmd *exec.Cmd) *Node {
	t.Helper()
	n := &Node{Cmd: cmd, t: t, done: make(chan struct{})}
	if cmd.Stdout == nil {
		cmd.Stdout = &n.output
	}
	if cmd.Stderr == nil {
		cmd.Stderr = &n.output
	}
	require.NoError(t, cmd.Start())
	go func() {
		defer close(n.done)
		_ = cmd.Wait() // Node.Wait returns the exit code
	}()
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			out := n.output.String()
			t.Logf("the output of %s ends with:\n%s", cmd, out[max(0, len(out)-4000):])
		}
	})
	return n
}

// await polls until check returns nil. It fails the test after the timeout, or as soon as the process has exited.
func (n *Node) await(check func() error) {
	n.t.Helper()
	for deadline := time.Now().Add(timeout); ; <-time.After(5 * time.Millisecond) {
		exited := n.Exited() // before the check, which then sees all of the output
		err := check()
		if err == nil {
			return
		}
		require.False(n.t, exited, "the process has exited: %v\n%s", err, n)
		require.False(n.t, time.Now().After(deadline), "after %s: %v\n%s", timeout, err, n)
	}
}

// status is the part of the admin port's /status that this package needs.
type status struct {
	Ready     bool
	Faults    map[string]string
	WaitsFor  string `json:"waits_for"`
	Addresses map[string]string
}

// AwaitStarted waits until the node is ready, or needs only other nodes to become ready.
func (n *Node) AwaitStarted() {
	n.t.Helper()
	n.awaitStatus(func(s status) bool { return s.Ready || s.WaitsFor != "" && len(s.Faults) == 1 })
}

// AwaitReady waits until the node is ready.
func (n *Node) AwaitReady() {
	n.t.Helper()
	n.awaitStatus(func(s status) bool { return s.Ready })
}

func (n *Node) awaitStatus(wanted func(status) bool) {
	n.t.Helper()
	n.await(func() error {
		var record struct {
			Admin string
			PID   int
		}
		raw, err := os.ReadFile(filepath.Join(n.Dir, "nodes", n.Name, "node.json"))
		if err != nil || json.Unmarshal(raw, &record) != nil || record.PID != n.PID() {
			return fmt.Errorf("node %s has not recorded its admin port", n.Name)
		}
		var s status
		if err := get(record.Admin, "/status", &s); err != nil {
			return err
		}
		if !wanted(s) {
			return fmt.Errorf("node %s is not ready: %v", n.Name, s.Faults)
		}
		if n.Admin == "" { // other goroutines may read them by the time of a second call
			n.Admin, n.URL = record.Admin, "http://"+s.Addresses["http"]
		}
		return nil
	})
}

// awaitReadyMembers waits until the node sees count ready nodes, itself included. Gossip reports a peer as ready only some time after
// the peer's own status does.
func (n *Node) awaitReadyMembers(count int) {
	n.t.Helper()
	type member struct{ Node, State string }
	n.await(func() error {
		var members struct{ Nodes []member }
		n.Get("/members", &members)
		if len(members.Nodes) < count || slices.ContainsFunc(members.Nodes, func(m member) bool { return m.State != "ready" }) {
			return fmt.Errorf("node %s does not see %d ready nodes: %v", n.Name, count, members.Nodes)
		}
		return nil
	})
}

// AwaitDelivered waits until the node has delivered all of its events. A parked event fails the test.
func (n *Node) AwaitDelivered() {
	n.t.Helper()
	n.await(func() (err error) {
		var backlog struct {
			Items []struct {
				Module, Subscriber string
				Open, Parked       int
			}
		}
		n.Get("/events/backlog", &backlog)
		for _, b := range backlog.Items {
			require.Zero(n.t, b.Parked, "events of %s are parked for %s", b.Module, b.Subscriber)
			if b.Open > 0 {
				err = fmt.Errorf("%d events of %s wait for %s", b.Open, b.Module, b.Subscriber)
			}
		}
		return err
	})
}

// Get decodes a JSON page of the admin port into out.
func (n *Node) Get(path string, out any) {
	n.t.Helper()
	require.NoError(n.t, get(n.Admin, path, out))
}

// get requests a page from an admin port, whose address is a host and port or the path of a Unix socket.
func get(addr, path string, out any) error {
	network, host := "tcp", addr
	if filepath.IsAbs(addr) {
		network, host = "unix", "localhost"
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, addr)
		}}}
	ctx, cancel := context.WithTimeout(context.Background(), timeout/2)
	defer cancel()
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

// Addr returns the address of a port, such as "http" or "health". It is empty if the node has no such port.
func (n *Node) Addr(port string) string {
	n.t.Helper()
	var s status
	n.Get("/status", &s)
	return s.Addresses[port]
}

// HTTPAddr returns the host and port of URL.
func (n *Node) HTTPAddr() string { return strings.TrimPrefix(n.URL, "http://") }

// GossipAddr returns the address at which other nodes join this one.
func (n *Node) GossipAddr() string { return n.Addr("gossip") }

// NodeAddr returns the address at which other nodes call this one.
func (n *Node) NodeAddr() string { return n.Addr("node") }

// Run runs a command of the node's program against the node, and returns its standard output. The command must succeed.
func (n *Node) Run(args ...string) []byte {
	n.t.Helper()
	return n.program.Run(n.t, append(args, "--config", "none", "--data-dir", n.Dir, "--node", n.Name)...)
}

// PID returns the process ID.
func (n *Node) PID() int { return n.Cmd.Process.Pid }

// Signal sends a signal, and does not wait for its effect.
func (n *Node) Signal(signal os.Signal) {
	n.t.Helper()
	require.NoError(n.t, n.Cmd.Process.Signal(signal))
}

// Stop sends SIGTERM, and requires the exit code 0.
func (n *Node) Stop() {
	n.t.Helper()
	n.Signal(syscall.SIGTERM)
	require.Zero(n.t, n.Wait(), "%s", n)
}

// Kill sends SIGKILL, and waits until the process has exited.
func (n *Node) Kill() {
	_ = n.Cmd.Process.Kill() // it may have exited already
	<-n.done
}

// Freeze sends SIGSTOP, and waits until all threads have stopped: on a busy machine they run on for a while. SIGCONT resumes them.
func (n *Node) Freeze() error {
	if err := n.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	_, err := syscall.Wait4(n.PID(), nil, syscall.WUNTRACED, nil)
	return err
}

// Wait waits until the process exits, and returns its exit code.
func (n *Node) Wait() int {
	n.t.Helper()
	select {
	case <-n.done:
	case <-time.After(timeout / 2):
		require.FailNow(n.t, "the process is still running", "%s", n)
	}
	return n.Cmd.ProcessState.ExitCode()
}

// Done returns a channel that is closed when the process has exited and its output is complete.
func (n *Node) Done() <-chan struct{} { return n.done }

// Exited reports whether Done is closed.
func (n *Node) Exited() bool {
	select {
	case <-n.done:
		return true
	default:
		return false
	}
}
