// Package nodetest runs the nodes of a program as processes, for tests.
//
//	holon := nodetest.Program{Path: binary}
//	node := holon.Start(t, t.TempDir(), "-m", "gateway,user")
//	// Send requests to node.URL.
//	node.AwaitOutput("user registered")
//	node.Stop()
//
// The system chooses each port when the node opens it, so tests can run in parallel. Every process is killed when its test ends.
// The package talks to a node only through its data directory and its admin port, so it can run any program and any release.
package nodetest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process"
)

// Program is a binary, with the environment in which a test runs it.
type Program struct {
	Path string
	// Env holds additional environment variables for every node and command.
	Env []string
	// Prepare, if set, changes the command of each node just before it starts.
	Prepare func(*exec.Cmd)
}

// CleanEnv returns the process's environment without HOLON_* and OTEL_*, which a developer may have set for other nodes. It also drops
// GOGC, which the Makefile sets for the compiler, so that test nodes collect garbage as in production.
func CleanEnv() []string { return process.EnvWithout(os.Environ(), "HOLON_", "OTEL_", "GOGC=") }

// Command returns an exec.Cmd that runs the program with args. The caller starts it. A node writes its mails into files, as under dev,
// unless p.Env clears STARTED_BY_HOLON_DEV.
func (p Program) Command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(context.Background(), p.Path, args...) // StartProcess kills the process, after the cleanups that still need it
	defaults := []string{"GORACE=halt_on_error=1 atexit_sleep_ms=0", "STARTED_BY_HOLON_DEV=true"}
	cmd.Env = slices.Concat(CleanEnv(), defaults, p.Env)
	return cmd
}

// Run runs a command that must succeed, and returns its standard output.
func (p Program) Run(t testing.TB, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), p.Path, args...)
	cmd.Env, cmd.Stderr = p.Command().Env, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%v: %s%s", args, out, &stderr)
	return out
}

// Start starts a node in the data directory dir, and waits for its start-up. The node is then either ready, or is only waiting for
// other nodes. It gets the same default flags as with [Program.StartWithoutWaiting].
func (p Program) Start(t testing.TB, dir string, args ...string) *Node {
	t.Helper()
	n := p.StartWithoutWaiting(t, dir, args...)
	n.AwaitStarted()
	return n
}

// StartWithoutWaiting runs a node in the data directory dir, and does not wait for it. Unless args say otherwise, the node is called
// n1, reads no configuration file, logs text, and listens on free loopback ports.
func (p Program) StartWithoutWaiting(t testing.TB, dir string, args ...string) *Node {
	t.Helper()
	const freePort = "127.0.0.1:0"
	cmd := p.Command("run")
	for _, flag := range [][]string{
		{"--config", "none"}, {"--log-format", "text"}, {"--data-dir", dir}, {"--name", "n1"},
		{"--http-addr", freePort}, {"--admin-addr", freePort}, {"--node-addr", freePort}, {"--gossip-addr", freePort},
	} {
		if !slices.Contains(args, flag[0]) {
			cmd.Args = append(cmd.Args, flag...)
		}
	}
	cmd.Args, cmd.Dir = append(cmd.Args, args...), t.TempDir()
	name := cmd.Args[slices.Index(cmd.Args, "--name")+1]
	if p.Prepare != nil {
		p.Prepare(cmd)
	}
	n := StartProcess(t, cmd)
	n.Name, n.Dir, n.program = name, dir, p
	return n
}

// StartCluster starts a node for each comma-separated list of modules, and returns when each node sees all nodes as ready. The nodes
// are called n1, n2 and so on, share the data directory, and join the first.
func (p Program) StartCluster(t testing.TB, dir string, modulesPerNode []string, args ...string) []*Node {
	t.Helper()
	nodes := []*Node{p.Start(t, dir, slices.Concat([]string{"-m", modulesPerNode[0]}, args)...)}
	for i, modules := range modulesPerNode[1:] {
		nodeArgs := []string{"--name", fmt.Sprint("n", i+2), "-m", modules, "--join", nodes[0].GossipAddr()}
		nodes = append(nodes, p.StartWithoutWaiting(t, dir, append(nodeArgs, args...)...))
	}
	AwaitCluster(nodes...)
	return nodes
}

// AwaitCluster waits until each node is ready, and sees all of them as ready.
func AwaitCluster(nodes ...*Node) {
	for _, n := range nodes {
		n.t.Helper()
		n.AwaitReady()
		n.awaitReadyMembers(len(nodes))
	}
}

// RemoveFlags removes flags and their values from a command. Call it in Program.Prepare to drop flags that StartWithoutWaiting adds by
// default. The node then takes the setting from its configuration file, an inherited socket or its own default.
func RemoveFlags(cmd *exec.Cmd, flags ...string) {
	for _, flag := range flags {
		if i := slices.Index(cmd.Args, flag); i >= 0 {
			cmd.Args = slices.Delete(cmd.Args, i, i+2)
		}
	}
}
