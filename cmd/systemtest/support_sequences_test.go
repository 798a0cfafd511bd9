//go:build linux

package systemtest

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/peers/trust"
)

// dataModules are the modules that have data.
var dataModules = []string{"order", "user"}

// shopData is the data of some modules, by module. Module order has the status of each order by its id. Module user has the customer's name
// under the key "name".
type shopData map[string]map[string]string

// clone returns a copy of the data of some modules.
func (d shopData) clone(modules ...string) shopData {
	copied := shopData{}
	for _, module := range modules {
		copied[module] = maps.Clone(d[module])
	}
	return copied
}

func (d shopData) modules() []string { return slices.Sorted(maps.Keys(d)) }

// modelBackup is a folder of holon backup, or an instant of a continuous backup.
type modelBackup struct {
	node string
	data shopData
	// folder is that of holon backup. For an instant it is empty, and generation and at are set.
	folder, generation string
	at                 time.Time
}

// modelReplaced is what the last restore has set aside on a node.
type modelReplaced struct {
	data shopData
	// folder and newStore are printed by the restore, in its advice on how to undo it.
	folder, newStore string
}

// shopModel is the state that a cluster must have after some procedures. It follows the docs and the responses to the customer's
// writes, and never reads what holon reports about its data.
type shopModel struct {
	// data is what the API must return, and home the node that must run each module.
	data shopData
	home map[string]string
	// backups are in the order in which they were taken.
	backups []modelBackup
	// copiesOnA are those that node a has kept of modules that moved to b.
	copiesOnA shopData
	replaced  map[string]modelReplaced
}

func newShopModel() *shopModel {
	return &shopModel{
		data: shopData{"order": {}, "user": {}}, home: map[string]string{"order": "a", "user": "a"},
		copiesOnA: shopData{}, replaced: map[string]modelReplaced{},
	}
}

// modulesOn returns the modules with data that a node runs.
func (m *shopModel) modulesOn(node string) []string {
	return slices.DeleteFunc(slices.Clone(dataModules), func(module string) bool { return m.home[module] != node })
}

// backUp records that a backup has the present data of its node.
func (m *shopModel) backUp(b modelBackup) {
	b.data = m.data.clone(m.modulesOn(b.node)...)
	m.backups = append(m.backups, b)
}

// backupsWith returns the backups that have all the modules. They are of one node, or of any if node is empty.
func (m *shopModel) backupsWith(node string, modules ...string) []modelBackup {
	return slices.DeleteFunc(slices.Clone(m.backups), func(b modelBackup) bool {
		return node != "" && b.node != node || slices.ContainsFunc(modules, func(module string) bool { return b.data[module] == nil })
	})
}

// move loses nothing. The source keeps a copy until the module comes back.
func (m *shopModel) move(module, to string) {
	m.home[module] = to
	delete(m.copiesOnA, module)
	if to == "b" {
		m.copiesOnA[module] = maps.Clone(m.data[module])
	}
	clear(m.replaced)
}

// restore puts data back on a node, and returns the data that it replaces. A module that runs on another node keeps its data.
func (m *shopModel) restore(node string, data shopData) (replaced shopData) {
	replaced = shopData{}
	for module, restored := range data {
		if m.home[module] == node {
			replaced[module], m.data[module] = m.data[module], maps.Clone(restored)
		} else if node == "a" {
			delete(m.copiesOnA, module) // the docs do not say whether the node keeps its copy or the restored one
		}
	}
	return replaced
}

// loseDisk forgets what a node has besides its modules.
func (m *shopModel) loseDisk(node string) {
	delete(m.replaced, node)
	if node == "a" {
		clear(m.copiesOnA)
	}
}

// force starts a module on node a from the copy that it has kept.
func (m *shopModel) force(module string) {
	m.data[module] = m.copiesOnA[module]
	m.move(module, "a")
}

// sequenceNodes are node a, which begins the cluster with all modules, and node b, which joins it with none. They share a secret, and each has
// its own data dir. A node always starts with the flags that it had at first.
type sequenceNodes struct {
	t       *testing.T
	program nodetest.Program
	// root has the data dirs and the backups. backupTo is the address of the continuous backup, empty if the nodes have none.
	root, backupTo string
	flags          map[string][]string
	running        map[string]*process
	// releases has the release of holon-changing that each node has installed. It is nil if the nodes run HOLON_TEST_BINARY.
	releases map[string]int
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
	if os.Getenv("HOLON_TEST_BINARY") == "" {
		n.program.Path, n.releases = filepath.Join(buildDir, "holon-changing"), map[string]int{}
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

// record adds a line to the transcript.
func (n *sequenceNodes) record(format string, args ...any) {
	n.transcript = append(n.transcript, strings.ReplaceAll(fmt.Sprintf(format, args...), n.root+"/", ""))
}

// start runs a node, and waits until it is ready.
func (n *sequenceNodes) start(node string, more ...string) {
	n.t.Helper()
	flags := slices.Concat(n.flags[node], more)
	if len(n.running) == 0 {
		flags = append(flags, "--start-alone") // or a restored node would wait for others
	}
	n.record("%s$ holon run %s", node, strings.Join(flags, " "))
	installed := n.program
	installed.Env = append(slices.Clip(installed.Env), fmt.Sprint(shopReleaseVariable, "=", n.releases[node]))
	n.running[node] = &process{installed.StartWithoutWaiting(n.t, n.dir(node), flags...), n.t}
	n.running[node].AwaitReady()
}

// stop ends a node with SIGTERM or SIGKILL.
func (n *sequenceNodes) stop(node string, kill bool) {
	n.t.Helper()
	n.requireRunning()
	if kill {
		n.record("%s$ kill -KILL holon", node)
		n.running[node].Kill()
	} else {
		n.record("%s$ kill -TERM holon", node)
		n.running[node].Stop()
	}
	delete(n.running, node)
}

// loseDisk kills a node and deletes its data dir.
func (n *sequenceNodes) loseDisk(node string) {
	n.t.Helper()
	n.stop(node, true)
	n.record("%s$ rm -r DATA-DIR", node)
	require.NoError(n.t, os.RemoveAll(n.dir(node)))
}

// runCommand runs a command on the data dir of a node, and returns its output.
func (n *sequenceNodes) runCommand(node string, args ...string) (string, error) {
	n.record("%s$ holon %s", node, strings.Join(args, " "))
	out, err := n.program.Command(append(args, "--config", "none", "--data-dir", n.dir(node))...).CombinedOutput()
	return string(out), err
}

// mustRun is runCommand for a command that must succeed.
func (n *sequenceNodes) mustRun(node string, args ...string) string {
	n.t.Helper()
	out, err := n.runCommand(node, args...)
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

// checkAgreement returns nil if each node sees exactly the nodes that run, and sees the modules on their homes and only there.
func (n *sequenceNodes) checkAgreement(homes map[string]string) error {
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
