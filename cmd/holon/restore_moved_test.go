//go:build linux

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/exit"
	"holon/cmd/internal/nodetest"
	"holon/modules/modulestest/testenv"
)

// movePair is node a, which began the cluster with all modules, and node b, which joins it with none. They share a secret, and each has its
// own data dir. A node always starts with the flags that it had at first.
type movePair struct {
	t     *testing.T
	dirs  map[string]string
	flags map[string][]string
	a, b  *process
	ada   *person
	user  string
}

// startFirstNode starts node a and places one order. Both nodes get the flags.
func startFirstNode(t *testing.T, flags ...string) *movePair {
	t.Helper()
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	gossip, secret := nodetest.ReserveAddr(t), strings.TrimSpace(string(runBinary(t, binary, "cluster", "secret")))
	flags = append(flags, "--cluster-secret", secret)
	n := &movePair{t: t, dirs: map[string]string{"a": t.TempDir(), "b": t.TempDir()}, ada: &person{t: t}, flags: map[string][]string{
		"a": append(slices.Clone(flags), "--name", "a", "--gossip-addr", gossip),
		"b": append(slices.Clone(flags), "--name", "b", "-m", "none", "--join", gossip),
	}}
	n.startA()
	n.user = n.ada.register("ada@example.com")
	n.order()
	return n
}

func (n *movePair) launch(node string, more ...string) *process {
	return launch(n.t, n.dirs[node], append(slices.Clone(n.flags[node]), more...)...)
}

func (n *movePair) startA(more ...string) {
	n.a = n.launch("a", more...)
	n.a.AwaitReady()
	n.ada.url = n.a.URL
}

func (n *movePair) startB(more ...string) {
	n.b = n.launch("b", more...)
	n.b.AwaitReady()
}

func (n *movePair) order() { n.ada.ask(201, "POST", "/orders", oneBook) }

// at types a command in the data dir of a node, and returns all that it prints.
func (n *movePair) at(node string, code int, args ...string) string {
	n.t.Helper()
	p := spawn(n.t, nodetest.Program{Path: binary}.Command(append(args, "--config", "none", "--data-dir", n.dirs[node])...))
	require.Equal(n.t, code, p.Wait(), "%v: %s", args, p)
	return p.FinalOutput()
}

func (n *movePair) backUp(node string, flags ...string) (folder, printed string) {
	folder = filepath.Join(n.t.TempDir(), "backup")
	return folder, n.at(node, exit.OK, append([]string{"backup", "--to", folder}, flags...)...)
}

// loseDisk kills a node and empties its data dir.
func (n *movePair) loseDisk(p *process) {
	p.Kill()
	require.NoError(n.t, os.RemoveAll(p.Dir))
}

// requireOrders waits until the API lists so many orders, and the counts agree with them.
func (n *movePair) requireOrders(count int) {
	n.t.Helper()
	require.Eventually(n.t, func() bool {
		a, err := n.ada.try("GET", "/orders", "")
		return err == nil && a.code == 200
	}, 30*time.Second, 20*time.Millisecond)
	require.Len(n.t, n.ada.allOrders(), count)
	n.ada.agrees(n.user)
}

// TestRestoreFromBeforeAMove restores a backup that knows neither the move nor node b. The restored node waits until b finds it.
func TestRestoreFromBeforeAMove(t *testing.T) {
	n := startFirstNode(t)
	monday, _ := n.backUp("a")
	n.startB()
	moved := n.at("a", exit.OK, "move", "order", "--to", "b")
	n.order()

	n.loseDisk(n.a)
	n.at("a", exit.OK, "restore", "--from", monday)
	n.startA()
	n.requireOrders(2)
	n.a.AwaitOutput("another node runs a restored module")
	require.Contains(t, moved, "holon backup of node a will no longer include order")

	n.a.Stop()
	require.Contains(t, n.at("a", exit.OK, "restore", "--from", monday, "--replace"), "after this backup, and is left out")
	n.startA()
	n.requireOrders(2)
	n.at("a", exit.OK, "move", "order", "--to", "a")
	n.requireOrders(2)
	require.False(t, n.b.Exited(), "%s", n.b)
}

// TestRestoreFromAfterAMove loses first the source of a move and then its target. Each has a backup of what it had.
func TestRestoreFromAfterAMove(t *testing.T) {
	n := startFirstNode(t)
	n.startB()
	n.at("a", exit.OK, "move", "order", "--to", "b")
	n.order()
	ofA, printed := n.backUp("a")
	ofB, _ := n.backUp("b")

	n.loseDisk(n.a)
	printed += n.at("a", exit.OK, "restore", "--from", ofA)
	n.startA()
	require.NoFileExists(t, filepath.Join(n.dirs["a"], "order.db"))
	n.requireOrders(2)
	require.Equal(t, 2, strings.Count(printed, "not in it: order, which has moved to node b"), printed)

	n.loseDisk(n.b)
	n.at("b", exit.OK, "restore", "--from", ofB)
	n.startB()
	n.requireOrders(2)
}

// TestRestoreWithAModuleAtRest backs up a node that has the file of a module which it does not run.
func TestRestoreWithAModuleAtRest(t *testing.T) {
	to := t.TempDir()
	n := startFirstNode(t, "--backup-to", to, "--start-alone")
	n.a.backedUp()
	n.a.Stop()
	n.startA("-m", "gateway,user,registry")
	n.a.backedUp()
	folder, _ := n.backUp("a")
	n.a.Stop()

	for _, from := range []string{folder, to} {
		require.NoError(t, os.RemoveAll(n.dirs["a"]))
		printed := n.at("a", exit.OK, "restore", "--from", from)
		refused := n.launch("a")
		require.Equal(t, exit.Corrupt, refused.Wait(), "%s", refused)
		refused.AwaitOutput("--new-store order")
		require.Contains(t, printed, "not in it: order.")
	}
	n.at("a", exit.OK, "restore", "--from", to, "--only", "order")
	n.startA()
	n.requireOrders(1)
}

// TestAdviceAroundAMove reads what the commands say before a move to a node without a backup, and after the loss of a node with one.
func TestAdviceAroundAMove(t *testing.T) {
	to := t.TempDir()
	n := startFirstNode(t, "--backup-to", to)
	n.startB("--backup-to", "")
	n.a.backedUp()
	beforeMove := time.Now()
	require.Contains(t, n.at("a", exit.OK, "move", "order", "--to", "b", "--dry-run"), "order will have NO continuous backup")
	n.at("a", exit.OK, "move", "order", "--to", "b")
	require.Contains(t, n.at("a", exit.OK, "describe", "--cluster"), "order has no continuous backup: node b has no backup.to")

	n.b.Stop()
	n.startB()
	n.requireOrders(1)
	n.order()
	n.b.backedUp()
	onB := time.Now()
	n.b.Stop()
	require.NoError(t, os.RemoveAll(n.b.Dir))
	n.a.AwaitCount("node is gone", 2)
	restore := "holon restore --from " + filepath.Join(to, "b")
	require.Regexp(t, `start node b.*last change is from .* ago.*`+restore+`.*--force`, n.at("a", exit.Failed, "move", "order", "--to", "a"))
	require.Regexp(t, restore+`.*\n.*is lost`, n.at("a", exit.OK, "move", "order", "--to", "a", "--force", "--dry-run"))
	require.Contains(t, n.at("a", exit.OK, "describe", "--cluster"), "restore that node's backup into DIR")

	n.at("b", exit.OK, "restore", "--from", filepath.Join(to, "b"))
	n.startB()
	n.requireOrders(2)
	n.at("a", exit.OK, "move", "order", "--to", "a")
	n.a.backedUp()
	dryRun := []string{"restore", "--from", filepath.Join(to, "a"), "--only", "order", "--dry-run", "--at"}
	require.Contains(t, n.at("a", exit.Failed, append(dryRun, onB.Format(time.RFC3339Nano))...), restore)
	n.at("a", exit.OK, append(dryRun, beforeMove.Format(time.RFC3339Nano))...)

	n.at("a", exit.OK, "move", "order", "--to", "b")
	n.b.Stop()
	n.a.AwaitCount("node is gone", 3)
	require.NotContains(t, n.at("a", exit.OK, "move", "order", "--to", "a", "--force"), "start node b", "it is too late for that")
}
