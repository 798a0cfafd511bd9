//go:build linux

package systemtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// movePair is the two nodes of a random sequence, for fixed scenarios that also check the output of commands.
type movePair struct {
	*sequenceNodes
	ada  *apiClient
	user string
}

// startFirstNode starts node a, and places one order.
func startFirstNode(t *testing.T, continuous bool) *movePair {
	t.Helper()
	t.Parallel()
	n := &movePair{sequenceNodes: newSequenceNodes(t, continuous)}
	n.start("a")
	n.ada = &apiClient{t: t, url: n.running["a"].URL}
	n.user = n.ada.register("ada@example.com")
	n.placeOrder()
	return n
}

func (n *movePair) placeOrder() { n.ada.expect(201, "POST", "/orders", oneBookOrder) }

// mustFail runs a command that must fail, and returns its output.
func (n *movePair) mustFail(node string, args ...string) string {
	n.t.Helper()
	out, err := n.runCommand(node, args...)
	require.Error(n.t, err, out)
	return out
}

func (n *movePair) backUp(node string) (folder, printed string) {
	folder = filepath.Join(n.t.TempDir(), "backup")
	return folder, n.mustRun(node, "backup", "--to", folder)
}

// requireOrders waits until order is available, and requires count orders and matching counts in user.
func (n *movePair) requireOrders(count int) {
	n.t.Helper()
	n.ada.url = n.running["a"].URL
	require.Eventually(n.t, func() bool {
		a, err := n.ada.send("GET", "/orders", "")
		return err == nil && a.code == 200
	}, 30*time.Second, 20*time.Millisecond)
	require.Len(n.t, n.ada.allOrders(), count)
	n.ada.awaitCounted(n.user)
	n.requireRunning()
}

// TestRestoreFromBeforeAMove checks that a node which is restored from a backup older than a move leaves the moved module on its new
// node.
func TestRestoreFromBeforeAMove(t *testing.T) {
	testenv.Slow(t)
	n := startFirstNode(t, false)
	monday, _ := n.backUp("a")
	n.start("b")
	require.Contains(t, n.mustFail("a", "move", "order", "--to", "b"), "holon backup of node a will no longer include order")
	n.mustRun("a", "move", "order", "--to", "b", "--accept", "snapshots")
	n.placeOrder()

	n.loseDisk("a")
	n.mustRun("a", "restore", "--from", monday)
	n.start("a")
	n.requireOrders(2)
	n.running["a"].AwaitOutput("another node runs a restored module")

	n.stop("a", false)
	require.Contains(t, n.mustRun("a", "restore", "--from", monday, "--replace"), "after this backup, and is left out")
	n.start("a")
	n.requireOrders(2)
	n.mustRun("a", "move", "order", "--to", "a")
	n.requireOrders(2)
}

// TestRestoreFromAfterAMove checks that the source and the target of a move can each be restored from their own backup.
func TestRestoreFromAfterAMove(t *testing.T) {
	testenv.Deep(t)
	n := startFirstNode(t, false)
	n.start("b")
	n.mustRun("a", "move", "order", "--to", "b")
	n.placeOrder()
	ofA, printed := n.backUp("a")
	ofB, _ := n.backUp("b")

	n.loseDisk("a")
	printed += n.mustRun("a", "restore", "--from", ofA)
	n.start("a")
	require.NoFileExists(t, filepath.Join(n.dir("a"), "order.db"))
	n.requireOrders(2)
	require.Equal(t, 2, strings.Count(printed, "not in the backup: order, which has moved to node b"), printed)

	n.loseDisk("b")
	n.mustRun("b", "restore", "--from", ofB)
	n.start("b")
	n.requireOrders(2)
}

// TestRestoreWithUnusedStore checks that a backup leaves out a module whose file the node has but does not run, and that the restore
// reports it.
func TestRestoreWithUnusedStore(t *testing.T) {
	testenv.Deep(t)
	n := startFirstNode(t, true)
	n.running["a"].awaitBackedUp()
	n.stop("a", false)
	n.start("a", "-m", "gateway,user,registry")
	n.running["a"].awaitBackedUp()
	folder, _ := n.backUp("a")
	n.stop("a", false)

	for _, from := range []string{folder, n.backupTo} {
		require.NoError(t, os.RemoveAll(n.dir("a")))
		printed := n.mustRun("a", "restore", "--from", from)
		refused := n.program.StartWithoutWaiting(t, n.dir("a"), n.flags["a"]...)
		require.Equal(t, exit.Corrupt, refused.Wait(), "%s", refused)
		refused.AwaitOutput("--new-store order")
		require.Contains(t, printed, "not in the backup: order.")
	}
	n.mustRun("a", "restore", "--from", n.backupTo, "--only", "order")
	n.start("a")
	n.requireOrders(1)
}

// TestAdviceAroundAMove checks the warnings and hints for a move to a node without a backup, and after the loss of a node with one.
func TestAdviceAroundAMove(t *testing.T) {
	testenv.Deep(t)
	n := startFirstNode(t, true)
	n.start("b", "--backup-to", "")
	n.running["a"].awaitBackedUp()
	beforeMove := time.Now()
	require.Contains(t, n.mustFail("a", "move", "order", "--to", "b"), "order would have no continuous backup")
	n.mustRun("a", "move", "order", "--to", "b", "--accept", "backup.to")
	require.Contains(t, n.mustRun("a", "describe", "--cluster"), "order has no continuous backup: node b has no backup.to")

	n.stop("b", false)
	n.start("b")
	n.requireOrders(1)
	n.placeOrder()
	n.running["b"].awaitBackedUp()
	onB := time.Now()
	n.stop("b", false)
	require.NoError(t, os.RemoveAll(n.dir("b")))
	require.Eventually(t, func() bool { return n.checkAgreement(nil) == nil }, time.Minute, 20*time.Millisecond)
	restore := "holon restore --from " + filepath.Join(n.backupTo, "b")
	require.Regexp(t, `start node b.*last change is from .* ago.*`+restore+`.*--force`, n.mustFail("a", "move", "order", "--to", "a"))
	require.Regexp(t, restore+`.*\n.*is lost`, n.mustRun("a", "move", "order", "--to", "a", "--force", "--dry-run"))
	require.Contains(t, n.mustRun("a", "describe", "--cluster"), "restore that node's backup into DIR")

	n.mustRun("b", "restore", "--original-is-gone", "--from", filepath.Join(n.backupTo, "b"))
	n.start("b")
	n.requireOrders(2)
	n.mustRun("a", "move", "order", "--to", "a")
	n.running["a"].awaitBackedUp()
	dryRun := []string{"restore", "--from", filepath.Join(n.backupTo, "a"), "--only", "order", "--dry-run", "--at"}
	require.Contains(t, n.mustFail("a", append(dryRun, onB.Format(time.RFC3339Nano))...), restore)
	n.mustRun("a", append(dryRun, beforeMove.Format(time.RFC3339Nano))...)

	n.mustRun("a", "move", "order", "--to", "b")
	n.stop("b", false)
	require.Eventually(t, func() bool { return n.checkAgreement(nil) == nil }, time.Minute, 20*time.Millisecond)
	require.NotContains(t, n.mustRun("a", "move", "order", "--to", "a", "--force"), "start node b", "it is too late for that")
}
