package nodetest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process"
)

// waitTimeout limits every wait. On a busy machine, the migrations of a new node can take most of a minute.
const waitTimeout = time.Minute

// Node is a child process that a test has started. Node's own methods fail the test on any error. The methods of the embedded Child
// leave errors to the caller. Formatting a Node with %s prints the process's output.
type Node struct {
	*process.Child
	// Name is the node's name, and Dir its data directory.
	Name, Dir string
	// URL is the base URL of the public API, and Admin the address of the admin port. AwaitStarted sets them.
	URL, Admin string

	t       testing.TB
	program Program
	output  outputBuffer
}

// StartProcess starts any command, not necessarily a holon node, and captures its output. A stdout or stderr that cmd already sets is not
// captured. The returned Node supports only the methods for signals and output. If the test fails, the end of the output is logged.
func StartProcess(t testing.TB, cmd *exec.Cmd) *Node {
	t.Helper()
	n := &Node{t: t}
	if cmd.Stdout == nil {
		cmd.Stdout = &n.output
	}
	if cmd.Stderr == nil {
		cmd.Stderr = &n.output
	}
	var err error
	n.Child, err = process.Start(cmd, func(bool) {})
	require.NoError(t, err)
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
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	require.NoError(n.t, n.Await(ctx, check), "%s", n)
}

// AwaitStarted waits until the node has finished its own start-up. The node is then either ready, or is only waiting for other nodes.
func (n *Node) AwaitStarted() {
	n.t.Helper()
	n.awaitStatus(process.NodeStatus.Started)
}

// AwaitReady waits until the node is ready.
func (n *Node) AwaitReady() {
	n.t.Helper()
	n.awaitStatus(func(s process.NodeStatus) bool { return s.Ready })
}

// awaitStatus polls the node's status until wanted returns true, and then sets the fields Admin and URL.
func (n *Node) awaitStatus(wanted func(process.NodeStatus) bool) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	status, err := n.AwaitNodeStatus(ctx, n.Dir, wanted)
	require.NoError(n.t, err, "node %s:\n%s", n.Name, n)
	if n.Admin == "" { // other goroutines may read the fields by the time of a second call
		n.Admin, n.URL = status.Admin, "http://"+status.Addresses["http"]
	}
}

// awaitReadyMembers waits until the node's member list shows count ready nodes, itself included. The list lags behind the peers' own
// status, because it is updated by gossip.
func (n *Node) awaitReadyMembers(count int) {
	n.t.Helper()
	type member struct{ Node, State string }
	n.await(func() error {
		var members struct{ Nodes []member }
		n.GetAdminJSON("/members", &members)
		if len(members.Nodes) < count || slices.ContainsFunc(members.Nodes, func(m member) bool { return m.State != "ready" }) {
			return fmt.Errorf("node %s does not see %d ready nodes: %v", n.Name, count, members.Nodes)
		}
		return nil
	})
}

// AwaitEventsDelivered waits until the node has delivered all of its events. The test fails if the node has given up on (parked) an event.
func (n *Node) AwaitEventsDelivered() {
	n.t.Helper()
	n.await(func() (err error) {
		var backlog struct {
			Items []struct {
				Module, Subscriber string
				Open, Parked       int
			}
		}
		n.GetAdminJSON("/events/backlog", &backlog)
		for _, b := range backlog.Items {
			require.Zero(n.t, b.Parked, "events of %s are parked for %s", b.Module, b.Subscriber)
			if b.Open > 0 {
				err = fmt.Errorf("%d events of %s wait for %s", b.Open, b.Module, b.Subscriber)
			}
		}
		return err
	})
}

// GetAdminJSON sends a GET request to the node's admin port, and decodes the JSON response into out.
func (n *Node) GetAdminJSON(path string, out any) {
	n.t.Helper()
	require.NoError(n.t, process.GetAdminJSON(context.Background(), n.Admin, path, out))
}

// Addr returns the address of a port, such as "http" or "health". It is empty if the node has no such port.
func (n *Node) Addr(portName string) string {
	n.t.Helper()
	var s process.NodeStatus
	n.GetAdminJSON("/status", &s)
	return s.Addresses[portName]
}

// HTTPAddr returns the address of the node's public API, as host:port.
func (n *Node) HTTPAddr() string { return strings.TrimPrefix(n.URL, "http://") }

// GossipAddr returns the node's gossip address, which other nodes pass to --join.
func (n *Node) GossipAddr() string { return n.Addr("gossip") }

// RPCAddr returns the address at which this node receives calls from other nodes.
func (n *Node) RPCAddr() string { return n.Addr("node") }

// RunCommand runs a CLI command, such as "status", against this node, and returns its standard output. The test fails if the command fails.
func (n *Node) RunCommand(args ...string) []byte {
	n.t.Helper()
	return n.program.Run(n.t, append(args, "--config", "none", "--data-dir", n.Dir, "--node", n.Name)...)
}

// Signal sends a signal, and does not wait for its effect.
func (n *Node) Signal(signal os.Signal) {
	n.t.Helper()
	require.NoError(n.t, n.Cmd.Process.Signal(signal))
}

// Stop sends SIGTERM, and requires the exit code 0.
func (n *Node) Stop() {
	n.t.Helper()
	require.True(n.t, n.Running(), "the process has exited already:\n%s", n)
	require.NoError(n.t, n.Child.Stop(context.Background(), waitTimeout), "%s", n)
	require.Zero(n.t, n.Wait(), "%s", n)
}

// Kill sends SIGKILL, and waits until the process has exited.
func (n *Node) Kill() { n.Child.Kill() }

// Wait waits until the process exits, and returns its exit code.
func (n *Node) Wait() int {
	n.t.Helper()
	select {
	case <-n.Done():
	case <-time.After(waitTimeout):
		require.FailNow(n.t, "the process is still running", "%s", n)
	}
	return n.Cmd.ProcessState.ExitCode()
}
