package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process"
	"holon/cmd/internal/terminal/exit"
)

const (
	// startStopTimeout limits the start and the stop of a node. It is generous, for a busy machine.
	startStopTimeout = time.Minute
	// maxStartAttempts limits the attempts to start a node. A start is retried if the node's data or one of its four ports is in use.
	maxStartAttempts = 5
	// logTailBytes limits how much of a node's log an error or a Crash shows.
	logTailBytes = 2 << 10
)

// Node is one node of a temporary cluster. It keeps its name and its data across restarts. It also keeps its ports, unless another
// process has taken them.
type Node struct {
	Name    string
	Modules []string

	fleet   *Fleet
	dataDir string

	// child is the node's latest process, and nil before the first start. stdin is its standard input.
	child *process.Child
	stdin io.Writer
	// started is true once the node in the current process has completed its start-up.
	started bool
	// addresses are the node's addresses at its latest start, by port name. The map is replaced, never changed.
	addresses map[string]string
	client    admin.Client
}

// Start starts the node unless it is running, and waits until it has started. Start must not be called twice at once.
func (n *Node) Start(ctx context.Context) error {
	if _, ready := n.AdminClient(); ready {
		return nil
	}
	if previous := n.Process(); previous != nil {
		previous.Wait() // the previous process holds the lock on the node's data
	}
	for attempt := 1; ; attempt++ {
		child, err := n.launch()
		if err != nil {
			return fmt.Errorf("start node %s: %w", n.Name, err)
		}
		if n.awaitStarted(ctx, child) {
			return nil
		}
		failure := "is not ready after " + startStopTimeout.String()
		if wasRunning := child.Kill(); !wasRunning {
			failure = "exited during its start (" + child.Wait().String() + ")"
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		inUse := n.forgetTakenAddress() || child.Wait().ExitCode() == exit.InUse
		if !inUse || attempt == maxStartAttempts {
			return exit.Errorf("", "node %s %s; its log ends with:\n%s", n.Name, failure, n.readLogTail())
		}
	}
}

// forgetTakenAddress reports whether a start has failed because another socket took one of the node's ports while the node was down.
// If so, the next start uses a free port in its place. It reads the log, because this failure has no exit code of its own.
func (n *Node) forgetTakenAddress() bool {
	log := n.readLogTail()
	n.fleet.mu.Lock()
	defer n.fleet.mu.Unlock()
	before := n.addresses
	n.addresses = maps.Clone(before)
	maps.DeleteFunc(n.addresses, func(_, addr string) bool { return strings.Contains(log, addr+" is in use") })
	return len(n.addresses) < len(before)
}

// launch starts a new process for the node, and does not wait for the node's start.
func (n *Node) launch() (*process.Child, error) {
	log, err := os.OpenFile(n.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // the child has its own copy of the file
	f := n.fleet
	f.mu.Lock()
	defer f.mu.Unlock()
	cmd := f.group.Command(context.Background(), f.binary, n.args()...) // Fleet.Close ends the process
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = f.Dir, append(process.EnvWithout(f.options.Env, nodeVariablePrefixes...), f.envVariablesForNode(n)...), log, log
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	child, err := process.Start(cmd, func(unexpected bool) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if n.started && unexpected {
			f.crashes = append(f.crashes, Crash{Node: n.Name, ExitStatus: cmd.ProcessState.String(), LogTail: n.readLogTail()})
		}
	})
	if err == nil {
		n.child, n.stdin, n.started = child, stdin, false
		f.sendNetworkFaults()
	}
	return child, err
}

// args returns the command-line arguments for the node's process. The first start uses free ports, and later starts reuse these ports.
// The caller must hold Fleet.mu.
func (n *Node) args() []string {
	o := n.fleet.options
	args := slices.Concat([]string{NodeCommand, fmt.Sprint("--links=", o.LinkFaults)}, o.NodeArgs,
		[]string{"--", "--name=" + n.Name, "--modules=" + strings.Join(n.Modules, ",")})
	for _, port := range []string{"admin", "node", "gossip"} {
		args = append(args, "--"+port+"-addr="+cmp.Or(n.addresses[port], anyPort))
	}
	// Every node gets the gateway's HTTP address, because modules put that address into the links in emails.
	args = append(args, "--http-addr="+cmp.Or(n.fleet.Nodes[0].addresses["http"], o.Settings.httpAddr))
	for _, other := range n.fleet.Nodes {
		if seed := other.addresses["gossip"]; other != n && seed != "" {
			args = append(args, "--join="+seed)
		}
	}
	return args
}

// awaitStarted waits for the start of the node's process, and records its addresses. It returns false if the process has exited, or
// has not started in time.
func (n *Node) awaitStarted(ctx context.Context, child *process.Child) bool {
	ctx, cancel := context.WithTimeout(ctx, startStopTimeout)
	defer cancel()
	f := n.fleet
	status, err := child.AwaitNodeStatus(ctx, n.dataDir, process.NodeStatus.Started)
	recorded, _ := admin.LocalNodeClients(f.options.Program, n.dataDir) // an error leaves the list empty
	at := slices.IndexFunc(recorded, func(t admin.Client) bool { return t.Name == n.Name })
	if err != nil || at < 0 {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	n.client, n.addresses, n.started = recorded[at], status.Addresses, child.Running()
	f.sendNetworkFaults()
	return n.started
}

// LogFile returns the path of the node's log.
func (n *Node) LogFile() string { return filepath.Join(n.fleet.Dir, n.Name+".log") }

func (n *Node) readLogTail() string {
	raw, err := os.ReadFile(n.LogFile())
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(raw[max(0, len(raw)-logTailBytes):]))
}

// AdminClient returns a client for the node's admin port. ready is true if the node has started and its process is still alive, even
// if paused.
func (n *Node) AdminClient() (client admin.Client, ready bool) {
	n.fleet.mu.Lock()
	defer n.fleet.mu.Unlock()
	return n.client, n.started && n.child.Running()
}

// Address returns the address of a port, such as "gossip". It is empty before the first start.
func (n *Node) Address(portName string) string {
	n.fleet.mu.Lock()
	defer n.fleet.mu.Unlock()
	return n.addresses[portName]
}

// Process returns the node's latest process, which may have exited. It is nil before the first start.
func (n *Node) Process() *process.Child {
	n.fleet.mu.Lock()
	defer n.fleet.mu.Unlock()
	return n.child
}

// Kill ends the node as kill -9 does, and waits for the exit. It reports whether the node was running.
func (n *Node) Kill() bool {
	child := n.Process()
	return child != nil && child.Kill()
}

// Stop shuts the node down with SIGTERM, and waits until it has exited. It kills a node that takes longer than startStopTimeout. A
// kill or an exit code other than 0 is an error. Do not call Stop on a node that has never started.
func (n *Node) Stop(ctx context.Context) error {
	child := n.Process()
	if !child.Running() {
		return nil
	}
	err := child.Stop(ctx, startStopTimeout)
	switch state := child.Wait(); {
	case errors.Is(err, process.ErrStopTimeout):
		return exit.Errorf("", "node %s did not stop within %s; its log ends with:\n%s", n.Name, startStopTimeout, n.readLogTail())
	case err == nil && state.ExitCode() != 0:
		return exit.Errorf("", "node %s did not stop cleanly (%s); its log ends with:\n%s", n.Name, state, n.readLogTail())
	}
	return err
}
