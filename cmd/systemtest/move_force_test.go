//go:build linux

package systemtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestMoveWithAMachineGoneForGood kills one side in the hand-over, and types what the command, describe and the log say to do.
func TestMoveWithAMachineGoneForGood(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	type loss struct {
		fault moveFault
		step  string
	}
	rows := []loss{{killTarget, "taken"}, {killTarget, "given"}, {killSource, "sent"}, {killSource, "given"}}
	twoAtATime(t, rows, func(t *testing.T, row loss) {
		o := newOrdeal(t)
		out, code := o.said(o.all[0], "move", "order", "--to", "b", "--force")
		require.NotZero(t, code, "--force while a node serves the module: %s", out)

		gone, left := o.a, o.b
		if row.fault == killTarget {
			gone, left = o.b, o.a
		}
		o.load.start()
		o.load.awaitOrders(moveRate() / 4)
		typed := o.strike(row.fault, row.step, o.a, o.b)
		force := "move order --to " + left.Name + " --force"
		require.Equal(t, 1, typed.Wait(), "%s", typed)
		typed.AwaitOutput(force)
		left.AwaitOutput(force)
		o.requireWayOn(gone, left)

		require.Contains(t, o.must(strings.Fields(force)...), "is lost")
		require.Equal(t, []string{left.Name}, o.running("order"))
		o.load.awaitOrders(200)
		o.load.requireExact(o.all[0].process, left.process)

		o.load.start()
		o.locals.start()
		o.comeBack(gone)
		require.Same(t, left, o.agreed("order"))
		o.locals.awaitOrders(10)
		o.locals.stop()
		o.load.requireExact(o.processes()...)
		o.load.requireNoFailures()
		o.locals.requireExact()
	})
}

// comeBack starts a node that was taken for gone. It has a whole copy of order too: it runs without that, or exits and says how to.
func (o *ordeal) comeBack(n *site) {
	o.t.Helper()
	o.launch(n)
	require.Eventually(o.t, func() bool { return n.Exited() || n.CountSoFar("node ready") > 0 }, 30*time.Second, 20*time.Millisecond)
	if n.Exited() {
		require.Equal(o.t, exit.InUse, n.Wait())
		n.AwaitOutput("the same command with -m gateway")
		n.flags[slices.Index(n.flags, "-m")+1] = "gateway"
		o.launch(n)
	}
	n.AwaitStarted()
}
