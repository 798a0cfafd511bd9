package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal/exit"
)

const (
	// patience is how long a node has to start or stop on a busy machine, and glance how often it is asked whether it has started.
	patience = time.Minute
	glance   = 25 * time.Millisecond
	// starts is how often a node is started if its ports are taken.
	starts = 3
	// logTail is how much of a log is shown, in bytes.
	logTail = 2 << 10
)

// Node is a node of a fleet. It keeps its name, its data and, unless another process takes them, its ports from one start to the next.
type Node struct {
	Name    string
	Modules []string

	fleet   *Fleet
	dataDir string

	// process is the latest one, and nil before the first start.
	process *nodeProcess
	// addresses are those of the latest start, by the name of the port. The map is replaced, never changed.
	addresses map[string]string
	target    admin.Client
}

// nodeProcess is one run of a node.
type nodeProcess struct {
	*exec.Cmd
	stdin io.Writer
	// ended is closed when ProcessState is set.
	ended chan struct{}
	// ready says that it has started, and doomed that it has ended or has been told to.
	ready, doomed bool
}

// Start starts the node, unless it runs, and returns when it is ready. It must not be called twice at once.
func (n *Node) Start(ctx context.Context) error {
	if _, ready := n.Target(); ready {
		return nil
	}
	for attempt := 1; ; attempt++ {
		n.Wait() // for the lock on its data
		p, err := n.launch()
		if err != nil {
			return fmt.Errorf("start node %s: %w", n.Name, err)
		}
		how := n.await(ctx, p)
		if how == "" {
			return nil
		}
		n.Kill() // it may hang
		n.Wait()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if p.ProcessState.ExitCode() != exit.InUse || attempt == starts {
			return exit.Errorf("", "node %s %s; its log ends with:\n%s", n.Name, how, n.logEnd())
		}
		n.fleet.mu.Lock()
		n.addresses = nil
		n.fleet.mu.Unlock()
	}
}

func (n *Node) launch() (*nodeProcess, error) {
	log, err := os.OpenFile(n.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // the process has its own
	f := n.fleet
	f.mu.Lock()
	defer f.mu.Unlock()
	p := &nodeProcess{Cmd: exec.CommandContext(context.Background(), f.binary, n.args()...), ended: make(chan struct{})} // Close ends it
	p.Dir, p.Env, p.Stdout, p.Stderr = f.Dir, append(without(f.options.Env, inherited...), f.environment(n)...), log, log
	f.group.Adopt(p.Cmd)
	if p.stdin, err = p.StdinPipe(); err != nil {
		return nil, err
	}
	if err := p.Start(); err != nil {
		return nil, err
	}
	n.process = p
	f.steer()
	f.waiting.Go(func() {
		defer close(p.ended)
		_ = p.Wait() // ProcessState has the outcome
		f.mu.Lock()
		defer f.mu.Unlock()
		if p.ready && !p.doomed {
			f.crashes = append(f.crashes, Crash{Node: n.Name, How: p.ProcessState.String(), Log: n.logEnd()})
		}
		p.doomed = true
	})
	return p, nil
}

// args are those of the node's process. Ports are free ones at first, and the same again later.
func (n *Node) args() []string {
	o := n.fleet.options
	args := slices.Concat([]string{NodeCommand, fmt.Sprint("--links=", o.Links)}, o.Args,
		[]string{"--", "--name=" + n.Name, "--modules=" + strings.Join(n.Modules, ",")})
	for _, port := range []string{"admin", "node", "gossip"} {
		args = append(args, "--"+port+"-addr="+cmp.Or(n.addresses[port], anyPort))
	}
	// A node without the gateway needs the gateway's address for links in mails.
	args = append(args, "--http-addr="+cmp.Or(n.fleet.Nodes[0].addresses["http"], o.Settings.http))
	for _, other := range n.fleet.Nodes {
		if seed := other.addresses["gossip"]; other != n && seed != "" {
			args = append(args, "--join="+seed)
		}
	}
	return args
}

// await returns "" when the process is ready, or else what became of it.
func (n *Node) await(ctx context.Context, p *nodeProcess) string {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	tick := time.NewTicker(glance)
	defer tick.Stop()
	for !n.found(ctx, p) {
		select {
		case <-tick.C:
		case <-p.ended:
			return "ended (" + p.ProcessState.String() + ")"
		case <-ctx.Done():
			return "is not ready after " + patience.String()
		}
	}
	return ""
}

// found looks for the node's record, and reports whether the process that wrote it has started.
func (n *Node) found(ctx context.Context, p *nodeProcess) bool {
	f := n.fleet
	recorded, _ := admin.RecordedNodes(f.options.Program, n.dataDir) // none after an error
	at := slices.IndexFunc(recorded, func(t admin.Client) bool { return t.Name == n.Name && t.PID == p.Process.Pid })
	var s admin.NodeStatus
	if at < 0 || recorded[at].Get(ctx, "/status", &s) != nil || !s.Started() {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	n.target, n.addresses, p.ready = recorded[at], s.Addresses, !p.doomed
	f.steer()
	return p.ready
}

func (n *Node) logFile() string { return filepath.Join(n.fleet.Dir, n.Name+".log") }

func (n *Node) logEnd() string {
	raw, err := os.ReadFile(n.logFile())
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(raw[max(0, len(raw)-logTail):]))
}

// Target returns the node as a command finds it, and whether it has started and not ended since. A frozen node counts as ready.
func (n *Node) Target() (t admin.Client, ready bool) {
	n.fleet.mu.Lock()
	defer n.fleet.mu.Unlock()
	return n.target, n.process != nil && n.process.ready && !n.process.doomed
}

// Address returns that of a port, such as gossip, and "" before the first start.
func (n *Node) Address(port string) string {
	n.fleet.mu.Lock()
	defer n.fleet.mu.Unlock()
	return n.addresses[port]
}

// Ended returns a channel that is closed when the node's latest process has ended. Start must have succeeded once.
func (n *Node) Ended() <-chan struct{} { return n.latest().ended }

// Wait waits until the node has no process, and says how the latest one ended.
func (n *Node) Wait() string {
	p := n.latest()
	if p == nil {
		return "it did not start"
	}
	<-p.ended
	return p.ProcessState.String()
}

func (n *Node) latest() *nodeProcess {
	n.fleet.mu.Lock()
	defer n.fleet.mu.Unlock()
	return n.process
}

// Kill ends the node as kill -9 does, and reports whether it ran.
func (n *Node) Kill() bool {
	ran, _ := n.signal(syscall.SIGKILL, true) // it may have ended just now
	return ran
}

// Stop sends SIGTERM, and returns when the node has ended. It kills a node that takes a minute. An exit status other than 0 is an error.
func (n *Node) Stop(ctx context.Context) error {
	if ran, err := n.signal(syscall.SIGTERM, true); !ran {
		return err
	}
	_ = n.Thaw() // it may have ended already
	p := n.latest()
	defer n.Kill()
	select {
	case <-p.ended:
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(patience):
		return exit.Errorf("", "node %s did not stop within %s; its log ends with:\n%s", n.Name, patience, n.logEnd())
	}
	if !p.ProcessState.Success() {
		return exit.Errorf("", "node %s did not stop cleanly (%s); its log ends with:\n%s", n.Name, p.ProcessState, n.logEnd())
	}
	return nil
}

// Freeze sends SIGSTOP.
func (n *Node) Freeze() error {
	_, err := n.signal(syscall.SIGSTOP, false)
	return err
}

// Thaw sends SIGCONT.
func (n *Node) Thaw() error {
	_, err := n.signal(syscall.SIGCONT, false)
	return err
}

// signal does nothing to a node without a process. ran says that the node had one that was not told to end before.
func (n *Node) signal(sig syscall.Signal, ends bool) (ran bool, err error) {
	n.fleet.mu.Lock()
	defer n.fleet.mu.Unlock()
	p := n.process
	if p == nil {
		return false, nil
	}
	if err := p.Process.Signal(sig); errors.Is(err, os.ErrProcessDone) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("signal node %s: %w", n.Name, err)
	}
	ran, p.doomed = !p.doomed, p.doomed || ends
	return ran, nil
}
