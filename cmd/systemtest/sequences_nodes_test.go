//go:build linux

package systemtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/transport/trust"
)

// sequenceNodes are node a, which begins the cluster with all modules, and node b, which joins it with none. They share a secret, and each has
// its own data dir. A node always starts with the flags that it had at first.
type sequenceNodes struct {
	t       *testing.T
	program nodetest.Program
	// root has the data dirs and the backups. backupTo is the address of the continuous backup, empty if the nodes have none.
	root, backupTo string
	flags          map[string][]string
	running        map[string]*process
	// transcript has everything that was done so far.
	transcript []string
}

func newSequenceNodes(t *testing.T, continuous bool) *sequenceNodes {
	t.Helper()
	gossip := nodetest.ReserveAddr(t)
	n := &sequenceNodes{
		t: t, root: t.TempDir(), running: map[string]*process{},
		program: nodetest.Program{Path: binary, Env: []string{"HOLON_CLUSTER_SECRET=" + trust.NewSecret(), "HOLON_BACKUP_EVERY=100ms"}},
		flags: map[string][]string{
			"a": {"--name", "a", "--gossip-addr", gossip},
			"b": {"--name", "b", "--gossip-addr", nodetest.ReserveAddr(t), "-m", "none", "--join", gossip},
		},
	}
	if continuous {
		n.backupTo = filepath.Join(n.root, "continuous")
		require.NoError(t, os.Mkdir(n.backupTo, 0o700))
		for node := range n.flags {
			n.flags[node] = append(n.flags[node], "--backup-to", n.backupTo)
		}
	}
	return n
}

func (n *sequenceNodes) dir(node string) string { return filepath.Join(n.root, node) }

// note adds a line to the transcript.
func (n *sequenceNodes) note(format string, args ...any) {
	n.transcript = append(n.transcript, strings.ReplaceAll(fmt.Sprintf(format, args...), n.root+"/", ""))
}

// start runs a node, and waits until it is ready.
func (n *sequenceNodes) start(node string, more ...string) {
	n.t.Helper()
	flags := slices.Concat(n.flags[node], more)
	if len(n.running) == 0 {
		flags = append(flags, "--start-alone") // or a restored node would wait for others
	}
	n.note("%s$ holon run %s", node, strings.Join(flags, " "))
	n.running[node] = &process{n.program.Launch(n.t, n.dir(node), flags...), n.t}
	n.running[node].AwaitReady()
}

// stop ends a node with SIGTERM or SIGKILL.
func (n *sequenceNodes) stop(node string, kill bool) {
	n.t.Helper()
	n.requireRunning()
	if kill {
		n.note("%s$ kill -KILL holon", node)
		n.running[node].Kill()
	} else {
		n.note("%s$ kill -TERM holon", node)
		n.running[node].Stop()
	}
	delete(n.running, node)
}

// loseDisk kills a node and deletes its data dir.
func (n *sequenceNodes) loseDisk(node string) {
	n.t.Helper()
	n.stop(node, true)
	n.note("%s$ rm -r DATA-DIR", node)
	require.NoError(n.t, os.RemoveAll(n.dir(node)))
}

// try types a command in the data dir of a node, and returns all that it prints.
func (n *sequenceNodes) try(node string, args ...string) (string, error) {
	n.note("%s$ holon %s", node, strings.Join(args, " "))
	out, err := n.program.Command(append(args, "--config", "none", "--data-dir", n.dir(node))...).CombinedOutput()
	return string(out), err
}

// must is try for a command that has to succeed.
func (n *sequenceNodes) must(node string, args ...string) string {
	n.t.Helper()
	out, err := n.try(node, args...)
	require.NoError(n.t, err, out)
	return out
}

// requireRunning fails the test if a node has exited by itself.
func (n *sequenceNodes) requireRunning() {
	n.t.Helper()
	for name, node := range n.running {
		if node.Exited() {
			require.FailNow(n.t, "a node that was serving has exited", "node %s, with code %d", name, node.Wait())
		}
	}
}

// disagreement returns nil if each node sees exactly the nodes that run, and sees the modules on their homes and only there.
func (n *sequenceNodes) disagreement(homes map[string]string) error {
	for name, node := range n.running {
		var members admin.MemberList
		if err := (admin.Client{AdminAddr: node.Admin}).Get(n.t.Context(), "/members", &members); err != nil {
			return err
		}
		seen := slices.DeleteFunc(members.Nodes, func(other admin.Member) bool { return other.State == admin.StateLost })
		if len(seen) != len(n.running) {
			return fmt.Errorf("node %s sees the nodes %v", name, seen)
		}
		for _, other := range seen {
			for module, home := range homes {
				runs := slices.ContainsFunc(other.Modules, func(m admin.MemberModule) bool { return m.Name == module && m.State == "ready" })
				if other.State != "ready" || runs != (other.Node == home) {
					return fmt.Errorf("%s should run on node %s, and node %s sees %v", module, home, name, seen)
				}
			}
		}
	}
	return nil
}
