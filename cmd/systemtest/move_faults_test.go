//go:build linux

package systemtest

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// moveSteps are the steps that source and target log in a move that copies a file.
var moveSteps = []string{
	"expect", "begin", "receiving", "copying", "copied", "hold", "held", "last", "whole",
	"sent", "giving", "given", "released", "taking", "taken", "started", "confirmed", "done",
}

// stepBefore reports whether a step comes before another.
func stepBefore(step, other string) bool {
	return slices.Index(moveSteps, step) < slices.Index(moveSteps, other)
}

// moveFault is what happens to a move at a step.
type moveFault string

const (
	killSource  moveFault = "kill the source"
	killTarget  moveFault = "kill the target"
	killCommand moveFault = "kill the command"
	cutSource   moveFault = "cut off the source"
	cutTarget   moveFault = "cut off the target"
)

// outageDuration is how long a node stays unreachable. It is longer than the source waits for the response to the last pages.
const outageDuration = 2 * time.Second

// moveFaultFixture is three machines: g has the clients' gateway, and order moves between a and b.
type moveFaultFixture struct {
	*moveCluster
	a, b *moveNode
	load *orderLoad
	// localLoad orders at the gateways of a and b. If both nodes served order, some of these orders would be lost.
	localLoad *orderLoad
}

func newMoveFaultFixture(t *testing.T) *moveFaultFixture {
	t.Helper()
	o := &moveFaultFixture{moveCluster: newMoveCluster(t)}
	o.lan = newLAN(t)
	g := o.add("g", "gateway,registry,user")
	o.a, o.b = o.add("a", "gateway,order"), o.add("b", "gateway")
	o.awaitHome("order")
	o.load = newMoveLoad(t, moveRate(), g)
	o.localLoad = newMoveLoad(t, moveRate()/10, o.a, o.b)
	return o
}

// sourceAndTarget waits until order runs on one node, and returns that node and the other one.
func (o *moveFaultFixture) sourceAndTarget() (source, target *moveNode) {
	o.t.Helper()
	if o.awaitHome("order") == o.a {
		return o.a, o.b
	}
	return o.b, o.a
}

// moveWithFault starts a move, and injects a fault while a node waits at a step. It returns the process of the command.
func (o *moveFaultFixture) moveWithFault(fault moveFault, step string, source, target *moveNode) (command *process) {
	o.t.Helper()
	started, struck := make(chan struct{}), make(chan error, 1)
	happen := sync.OnceFunc(func() {
		<-started
		var err error
		switch fault {
		case killSource:
			source.Kill()
		case killTarget:
			target.Kill()
		case killCommand:
			command.Kill()
		case cutSource:
			err = o.lan.cut(source.Name)
		case cutTarget:
			err = o.lan.cut(target.Name)
		}
		struck <- err
	})
	o.onStep(func(_, reached string) {
		if reached == step {
			happen()
		}
	})
	command = o.startCommand(o.nodes[0], "move", "order", "--to", target.Name)
	close(started)
	select {
	case err := <-struck:
		require.NoError(o.t, err)
	case <-time.After(time.Minute):
		require.FailNow(o.t, "the move has not reached step "+step, "%s", command)
	}
	return command
}

// checkRecovery injects a fault into a move under load, and repairs it. The move must end by itself, with order on one node and all
// data.
func (o *moveFaultFixture) checkRecovery(fault moveFault, step string) {
	t := o.t
	t.Helper()
	t.Logf("%s at %s", fault, step)
	source, target := o.sourceAndTarget()
	o.load.start()
	o.localLoad.start()
	o.load.awaitOrders(moveRate() / 10)
	command := o.moveWithFault(fault, step, source, target)

	away, other := source, target
	if fault == killTarget || fault == cutTarget {
		away, other = target, source
	}
	if fault != killCommand {
		<-time.After(outageDuration)
		o.requireRecoveryHint(away, other)
	}
	switch fault {
	case killSource, killTarget:
		o.start(away)
	case cutSource, cutTarget:
		require.NoError(t, o.lan.reconnect(away.Name))
	case killCommand:
	}
	code := command.Wait()
	home := o.awaitHome("order")
	o.load.awaitOrders(moveRate() / 10)
	o.load.stop()
	o.localLoad.stop()
	t.Logf("%s at %s: order is on the %s; the command exits %d; %s", fault, step, map[*moveNode]string{source: "source", target: "target"}[home], code, o.load)

	switch {
	case fault == killCommand && step != "expect":
		require.Same(t, target, home, "the move goes on without the command")
	case fault == killCommand:
	case code == 0:
		require.Same(t, target, home, "%s", command)
	default:
		command.AwaitOutput("→ ") // the command prints a hint
	}
	if !stepBefore(step, "given") {
		require.Same(t, target, home, "after the hand-over")
	}
	if fault == killCommand || away == target && stepBefore(step, "sent") {
		o.load.requireNoFailures()
	}
	o.load.requireExact(o.processes()...)
	o.localLoad.requireExact()
}

// requireRecoveryHint is called while a node is unreachable. At most one node may run order. If the other node waits in the hand-over,
// holon describe must print the command that ends the wait.
func (o *moveFaultFixture) requireRecoveryHint(away, other *moveNode) {
	o.t.Helper()
	running := o.nodesRunning("order")
	require.Less(o.t, len(running), 2, "order runs on %v", running)
	for _, m := range other.status().Moves {
		if len(running) == 0 && (m.Step == "whole" || m.Step == "given") {
			require.Eventually(o.t, func() bool {
				out, _ := o.runCommand(other, "describe")
				return strings.Contains(out, "holon move order --to "+other.Name+" --force")
			}, time.Minute, 200*time.Millisecond, "describe at %s does not say what to do if %s is gone", other.Name, away.Name)
		}
	}
}

// TestMoveSurvivesFaults checks that a move loses no data when a process is killed or the network is cut at any step. Under make
// prove, HOLON_TEST_STEPS=held,whole selects steps.
func TestMoveSurvivesFaults(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	if !testenv.Proving() {
		o := newMoveFaultFixture(t)
		o.requireSteps()
		o.checkRecovery(killCommand, "held")
		o.checkRecovery(cutTarget, "whole")
		o.checkRecovery(killSource, "given")
		return
	}
	steps := strings.Split(cmp.Or(os.Getenv("HOLON_TEST_STEPS"), strings.Join(moveSteps, ",")), ",")
	twoAtATime(t, []moveFault{cutSource, cutTarget, killSource, killTarget, killCommand}, func(t *testing.T, fault moveFault) {
		o := newMoveFaultFixture(t)
		for _, step := range steps {
			o.checkRecovery(fault, step)
		}
	})
}

// twoAtATime runs a subtest for each row. The subtests mostly wait, so two share one slot of the parallel tests.
func twoAtATime[Row any](t *testing.T, rows []Row, test func(*testing.T, Row)) {
	var running sync.WaitGroup
	turns := make(chan struct{}, 2)
	for _, row := range rows {
		turns <- struct{}{}
		running.Go(func() {
			defer func() { <-turns }()
			t.Run(strings.Trim(fmt.Sprint(row), "{}"), func(t *testing.T) { test(t, row) })
		})
	}
	running.Wait()
}

// requireSteps requires that moveSteps has all steps of a move, so that none is left without faults.
func (o *moveFaultFixture) requireSteps() {
	o.t.Helper()
	var logged lockedBuffer
	o.onStep(func(_, step string) { fmt.Fprintln(&logged, step) })
	o.move("order", o.b)
	o.awaitHome("order")
	require.ElementsMatch(o.t, moveSteps, strings.Fields(logged.String()))
}

// TestMoveWithAMachineGoneForGood checks that holon move --force, as the hints suggest it, recovers a module when one side dies during
// the hand-over.
func TestMoveWithAMachineGoneForGood(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	type loss struct {
		fault moveFault
		step  string
	}
	rows := []loss{{killTarget, "taken"}, {killTarget, "given"}, {killSource, "sent"}, {killSource, "given"}}
	twoAtATime(t, rows, func(t *testing.T, row loss) {
		o := newMoveFaultFixture(t)
		out, code := o.runCommand(o.nodes[0], "move", "order", "--to", "b", "--force")
		require.NotZero(t, code, "--force while a node serves the module: %s", out)

		gone, left := o.a, o.b
		if row.fault == killTarget {
			gone, left = o.b, o.a
		}
		o.load.start()
		o.load.awaitOrders(moveRate() / 4)
		command := o.moveWithFault(row.fault, row.step, o.a, o.b)
		force := "move order --to " + left.Name + " --force"
		require.Equal(t, 1, command.Wait(), "%s", command)
		command.AwaitOutput(force)
		left.AwaitOutput(force)
		o.requireRecoveryHint(gone, left)

		require.Contains(t, o.mustRun(strings.Fields(force)...), "is lost")
		require.Equal(t, []string{left.Name}, o.nodesRunning("order"))
		o.load.awaitOrders(200)
		o.load.requireExact(o.nodes[0].process, left.process)

		o.load.start()
		o.localLoad.start()
		o.restartLostNode(gone)
		require.Same(t, left, o.awaitHome("order"))
		o.localLoad.awaitOrders(10)
		o.localLoad.stop()
		o.load.requireExact(o.processes()...)
		o.load.requireNoFailures()
		o.localLoad.requireExact()
	})
}

// restartLostNode starts a node that was given up as lost. It has a complete copy of order too. It must either run without order, or
// exit with a hint on how to do so.
func (o *moveFaultFixture) restartLostNode(n *moveNode) {
	o.t.Helper()
	o.launch(n)
	require.Eventually(o.t, func() bool { return n.Exited() || n.CountInOutput("node ready") > 0 }, time.Minute, 20*time.Millisecond)
	if n.Exited() {
		require.Equal(o.t, exit.InUse, n.Wait())
		n.AwaitOutput("the same command with -m gateway")
		n.flags[slices.Index(n.flags, "-m")+1] = "gateway"
		o.launch(n)
	}
	n.AwaitStarted()
}
