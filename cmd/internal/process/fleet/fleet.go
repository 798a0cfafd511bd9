// Package fleet runs a program's nodes as processes on free ports of loopback, with their data in a temporary folder. It kills, stops and
// freezes them, delays and cuts the links between them, and leaves nothing behind.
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
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process"
	"holon/cmd/internal/program"
)

// NodeCommand is the hidden command that runs a node of a fleet.
const NodeCommand = "fleet-node"

// Options say what a fleet is made of.
type Options struct {
	Program program.Program
	// CommandName is the command that runs the fleet, for the name of its folder. Empty means chaos.
	CommandName string
	// Env is the caller's environment. Nodes get it without the variables that holon reads.
	Env []string
	// Settings are those of all nodes; nil means the defaults.
	Settings *Settings
	// Placement has the modules of each node, as Program.Apart returns them.
	Placement [][]string
	// LinkFaults makes Delay, Cut and RTT work. RTT is the round-trip time of a link without a fault.
	LinkFaults bool
	RTT        time.Duration
	// NodeArgs are further flags of NodeCommand.
	NodeArgs []string
}

// Fleet is the nodes of one cluster. Its methods are safe for concurrent use, except Add and Close.
type Fleet struct {
	// Dir has the data and the logs.
	Dir string
	// Nodes begin with that of the gateway.
	Nodes []*Node

	options Options
	binary  string
	group   *process.Group
	schemas schemas

	// mu guards what follows, and the state of each node.
	mu         sync.Mutex
	linkFaults map[[2]*Node]linkState
	crashes    []Crash
}

// Crash is the end of a node that had started, and that nobody killed or stopped through the fleet.
type Crash struct {
	// ExitStatus is the exit status or the signal, and Log the end of the node's log.
	Node, ExitStatus, LogTail string
}

// New makes the folder of a fleet, and starts no node. Close must follow.
func New(o Options) (f *Fleet, err error) {
	if o.Settings == nil {
		if o.Settings, err = LoadSettings(o.Program, Sources{}); err != nil {
			return nil, err
		}
	}
	f = &Fleet{options: o, linkFaults: make(map[[2]*Node]linkState), schemas: newSchemas(o.Program, o.Settings.database)}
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
		f.Add(name, "", modules...)
	}
	return f, nil
}

// maxNodeNameLength is the length of the longest name that is made of a node's modules.
const maxNodeNameLength = 32

// Add adds a node, and does not start it. dataDir is relative to Dir.
func (f *Fleet) Add(name, dataDir string, modules ...string) *Node {
	n := &Node{Name: name, Modules: modules, fleet: f, dataDir: filepath.Join(f.Dir, dataDir)}
	f.Nodes = append(f.Nodes, n)
	return n
}

// Start returns when all nodes are ready. The first one founds the cluster that the others join.
func (f *Fleet) Start(ctx context.Context) error {
	if err := f.schemas.checkPermission(ctx); err != nil {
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

// Close kills every process, frozen or not, and removes the folder and the fleet's schemas.
func (f *Fleet) Close() error {
	for _, n := range f.Nodes {
		n.Kill()
	}
	return errors.Join(f.group.Close(), f.schemas.drop())
}

// URL is the address of the gateway's API.
func (f *Fleet) URL() string { return f.options.Settings.scheme + "://" + f.Nodes[0].Address("http") }

// GatewayClient is the node with the gateway, as a command finds it.
func (f *Fleet) GatewayClient() admin.Client {
	n, _ := f.Nodes[0].AdminClient()
	return n
}

// Crashes returns the crashes so far.
func (f *Fleet) Crashes() []Crash {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.crashes)
}

// RunCommand runs a command in the caller's folder, with further variables. holon's verbs in it have the fleet's settings, and find its nodes and no
// others. When ctx ends, the command and its children get SIGTERM, and a second later SIGKILL. No child outlives Run, unless it has left the
// process group.
func (f *Fleet) RunCommand(ctx context.Context, argv, env []string, stdout, stderr io.Writer) error {
	g, err := process.NewGroup(f.Dir, "command-")
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // its folder goes with the fleet's
	c := g.Command(ctx, argv[0], argv[1:]...)
	c.Env = slices.Concat(process.EnvWithout(f.options.Env, "HOLON_"), f.environment(f.Nodes[0]), env)
	c.Stdout, c.Stderr, c.Cancel = stdout, stderr, g.Terminate
	if err := c.Run(); !errors.Is(err, exec.ErrWaitDelay) { // which only says that a child was left
		return err
	}
	return nil
}

// environment returns the variables that give a process the fleet's settings and a node's data dir.
func (f *Fleet) environment(n *Node) []string {
	return append(f.options.Settings.environment(f.schemas.prefix),
		"HOLON_CONFIG="+filepath.Join(f.Dir, configFile), "HOLON_DATA_DIR="+n.dataDir, "TMPDIR="+f.tempDir())
}

// tempDir is the TMPDIR of nodes and commands: a process that is killed cannot remove its files.
func (f *Fleet) tempDir() string { return filepath.Join(f.Dir, "tmp") }
