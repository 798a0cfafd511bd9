package fleet

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process"
	"holon/cmd/internal/program"
)

// NodeCommand is the hidden command that runs one node of a temporary cluster.
const NodeCommand = "fleet-node"

// Options configure a [Fleet], a temporary cluster on this machine.
type Options struct {
	Program program.Program
	// CommandName is the command that uses the cluster, such as "demo". It appears in the name of the temporary folder. The default is
	// "chaos".
	CommandName string
	// Env is the caller's environment. The nodes inherit it, except for the variables that holon reads.
	Env []string
	// Settings apply to all nodes. If they are nil, the defaults apply.
	Settings *Settings
	// Placement lists the modules of each node, the gateway's node first.
	Placement [][]string
	// LinkFaults enables DelayNetwork and CutNetwork. RTT is the normal simulated round-trip time between nodes. It applies only if
	// LinkFaults is true.
	LinkFaults bool
	RTT        time.Duration
	// NodeArgs are additional flags for the process of each node.
	NodeArgs []string
}

// Fleet is a temporary cluster whose nodes are child processes. Its methods are safe for concurrent use, except AddNode and Close.
type Fleet struct {
	// Dir is the temporary folder with the nodes' data and logs.
	Dir string
	// Nodes are all nodes of the cluster, running or not. The first node runs the gateway.
	Nodes []*Node

	options Options
	binary  string
	group   *process.Group
	schemas temporarySchemas

	// mu guards the fields below. It also guards the fields of each Node that change when the node starts or exits.
	mu         sync.Mutex
	linkFaults map[[2]*Node]networkState
	crashes    []Crash
}

// Crash describes a node that exited unexpectedly after a successful start.
type Crash struct {
	// ExitStatus is the exit code or the signal, as text. LogTail is the end of the node's log.
	Node, ExitStatus, LogTail string
}

// New creates a temporary cluster and its folder, but starts no node. The caller must call Close.
func New(o Options) (f *Fleet, err error) {
	if o.Settings == nil {
		if o.Settings, err = LoadSettings(o.Program, SettingsSources{}); err != nil {
			return nil, err
		}
	}
	f = &Fleet{options: o, linkFaults: make(map[[2]*Node]networkState)}
	f.schemas = temporarySchemas{program: o.Program, database: o.Settings.database, prefix: "chaos_" + strings.ToLower(rand.Text()[:8]) + "_"}
	if f.binary, err = os.Executable(); err != nil {
		return nil, fmt.Errorf("find the binary to run nodes with: %w", err)
	}
	tmp, err := filepath.Abs(os.TempDir())
	if err == nil {
		f.group, err = process.NewGroup(tmp, o.Program.Name+"-"+cmp.Or(o.CommandName, "chaos")+"-")
	}
	if err != nil {
		return nil, err
	}
	f.Dir = f.group.Dir
	if err := errors.Join(os.Mkdir(f.tempDir(), 0o700), os.WriteFile(filepath.Join(f.Dir, configFile), o.Settings.configYAML, 0o600)); err != nil {
		return nil, errors.Join(err, f.group.Close())
	}
	for _, modules := range o.Placement {
		name := strings.Join(modules, "-")
		if slices.Contains(modules, "gateway") {
			name = "edge"
		}
		if len(name) > maxNodeNameLength || slices.ContainsFunc(f.Nodes, func(n *Node) bool { return n.Name == name }) {
			name = fmt.Sprintf("node-%d", len(f.Nodes)+1)
		}
		f.AddNode(name, "", modules...)
	}
	return f, nil
}

// maxNodeNameLength limits a node's generated name, which lists its modules, as in "order-user". If the name would be longer, the node
// gets a name such as "node-3".
const maxNodeNameLength = 32

// AddNode adds a node, and does not start it. dataDir is relative to Dir.
func (f *Fleet) AddNode(name, dataDir string, modules ...string) {
	f.Nodes = append(f.Nodes, &Node{Name: name, Modules: modules, fleet: f, dataDir: filepath.Join(f.Dir, dataDir)})
}

// Start starts all nodes, and waits until they have started. The first node founds the cluster that the others join.
func (f *Fleet) Start(ctx context.Context) error {
	if err := f.schemas.checkCreatePermission(ctx); err != nil {
		return err
	}
	if err := f.Nodes[0].Start(ctx); err != nil {
		return err
	}
	others, ctx := errgroup.WithContext(ctx)
	for _, n := range f.Nodes[1:] {
		others.Go(func() error { return n.Start(ctx) })
	}
	return others.Wait()
}

// Close kills all processes of the cluster, even paused ones. It removes the cluster's folder and PostgreSQL schemas.
func (f *Fleet) Close() error {
	for _, n := range f.Nodes {
		n.Kill()
	}
	return errors.Join(f.group.Close(), f.schemas.drop())
}

// URL returns the base URL of the public API.
func (f *Fleet) URL() string { return f.options.Settings.scheme + "://" + f.Nodes[0].Address("http") }

// GatewayClient returns a client for the admin port of the gateway's node.
func (f *Fleet) GatewayClient() admin.Client {
	n, _ := f.Nodes[0].AdminClient()
	return n
}

// Crashes returns the unexpected exits of nodes so far.
func (f *Fleet) Crashes() []Crash {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.crashes)
}

// RunCommand runs a command against the temporary cluster, with the additional variables env. The command runs in the caller's working
// directory. If it invokes holon, holon uses the cluster's settings, and finds only the cluster's nodes.
//
// When ctx ends, the command and its children get SIGTERM, and a second later SIGKILL. No child outlives RunCommand, unless that child
// has left the process group.
func (f *Fleet) RunCommand(ctx context.Context, argv, env []string, stdout, stderr io.Writer) error {
	g, err := process.NewGroup(f.Dir, "command-")
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // the group's folder is removed with the fleet's folder at the latest
	c := g.Command(ctx, argv[0], argv[1:]...)
	c.Env = slices.Concat(process.EnvWithout(f.options.Env, "HOLON_"), f.envVariablesForNode(f.Nodes[0]), env)
	c.Stdout, c.Stderr, c.Cancel = stdout, stderr, g.Terminate
	if err := c.Run(); !errors.Is(err, exec.ErrWaitDelay) { // ErrWaitDelay only means that a child was still running
		return err
	}
	return nil
}

// envVariablesForNode returns the environment variables that make a process use the temporary cluster's settings and the data dir of
// node n.
func (f *Fleet) envVariablesForNode(n *Node) []string {
	return append(f.options.Settings.toEnvVariables(f.schemas.prefix),
		"HOLON_CONFIG="+filepath.Join(f.Dir, configFile), "HOLON_DATA_DIR="+n.dataDir, "TMPDIR="+f.tempDir())
}

// tempDir returns the TMPDIR of nodes and commands. It is inside Dir, because a killed process cannot remove its own files.
func (f *Fleet) tempDir() string { return filepath.Join(f.Dir, "tmp") }
