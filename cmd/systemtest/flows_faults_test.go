//go:build linux

package systemtest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

// One kill hits a run before and after each step and undo, and runs that wait.
func TestFlowSurvivesKillAtEveryPoint(t *testing.T) {
	testenv.Slow(t)
	beginFlowTest(t)
	twoAtATime(t, flowEngines, func(t *testing.T, engine string) {
		s := newFlowShop(t, engine)
		node := s.start()
		orders := s.placeAtEveryPoint()
		s.kill(node)
		node = s.start()
		s.awaitRepeats(orders)
		s.finish(orders...)
		node.AwaitEventsDelivered()
	})
}

// Each kill hits the same run, one point further on. The path has ten points, and as many kills of one job would park it.
func TestFlowSurvivesKillsInARow(t *testing.T) {
	testenv.LongProof(t)
	beginFlowTest(t)
	twoAtATime(t, flowEngines, killFlowInARow)
}

func killFlowInARow(t *testing.T, engine string) {
	s, order := newFlowShop(t, engine), flowOrder{"refused", "before reserve"}
	s.start()
	s.place(order)
	point := order.point
	for _, next := range ordersAtEveryPoint("refused")[1:] {
		if next.point != "await" {
			s.kill(s.gateway)
			s.resume(order.id(), point)
			point = next.point
			s.pause(order.id(), point)
			s.start()
			s.awaitArrivals(order.id(), point, 1)
		}
	}
	s.kill(s.gateway)
	s.resume(order.id(), point)
	s.start()
	s.awaitStatus(order, steps.Undone)
	require.Equal(t, order.countersAfter(order.path()), s.counters(order))
}

func TestFlowSurvivesLostReplica(t *testing.T) {
	testenv.LongProof(t)
	beginFlowTest(t)
	s := newFlowShop(t, "PostgreSQL")
	lost := s.start()
	orders := s.placeAtEveryPoint() // before the second replica starts, so that the lost one has all runs
	s.gateway = s.start("--name", "n2", "--join", lost.GossipAddr())
	s.kill(lost)
	s.awaitRepeats(orders)
	s.finish(orders...)
	s.gateway.AwaitEventsDelivered()
}

// The calls outlive the killed node, and go on only after their runs have been undone.
func TestFlowUndoesStepWithUnknownOutcome(t *testing.T) {
	testenv.LongProof(t)
	beginFlowTest(t)
	twoAtATime(t, flowEngines, func(t *testing.T, engine string) {
		s := newFlowShop(t, engine)
		flags := []string{"--name", "a", "-m", "checkout", "--join", s.start("-m", "gateway,stock,payment").GossipAddr()}
		node := s.start(flags...)
		want := map[flowOrder]flowCounters{
			{"overdue", "before reserve"}: {},
			{"overdue", "after reserve"}:  {Reserved: 3, Released: 3},
			{"overdue", "before charge"}:  {Reserved: 3, Released: 3},
			{"overdue", "after charge"}:   {Reserved: 3, Released: 3, Charged: 500, Refunded: 500},
		}
		orders := s.place(ordersAtEveryPoint("overdue")[:len(want)]...)
		s.kill(node)
		s.start(flags...)
		for _, o := range orders {
			require.Equal(t, steps.Abandoned, s.awaitStatus(o, steps.Undone).Steps[o.position()].Status, o.id())
			s.resume(o.id(), o.point)
			s.awaitArrivals(o.id(), "after "+o.path()[o.position()], s.arrivalCounts()[o.id()+"/"+o.point])
			require.Equal(t, want[o], s.counters(o), o.id())
		}
	})
}

// Module checkout moves from a to b. Stock and payment stay on a third node, so the interrupted calls race with their repeats.
func TestFlowSurvivesMove(t *testing.T) {
	testenv.LongProof(t)
	beginFlowTest(t)
	type move struct {
		engine string
		fault  moveFault
		step   string
	}
	moves := []move{{"SQLite", "no fault", ""}, {"PostgreSQL", "no fault", ""},
		{"SQLite", killSource, "copied"}, {"SQLite", killSource, "held"}, {"SQLite", killSource, "given"},
		{"SQLite", killTarget, "whole"}, {"SQLite", killTarget, "taken"}, {"SQLite", killTarget, "started"}}
	twoAtATime(t, moves, func(t *testing.T, m move) {
		s, cluster := newFlowShop(t, m.engine), newMoveCluster(t)
		add := func(flags ...string) *moveNode {
			n := &moveNode{process: s.start(flags...), flags: flags}
			cluster.nodes = append(cluster.nodes, n)
			return n
		}
		seed := add("-m", "gateway,stock,payment").GossipAddr()
		source, target := add("--name", "a", "-m", "gateway,checkout", "--join", seed), add("--name", "b", "-m", "gateway", "--join", seed)
		cluster.awaitHome("checkout")
		orders := s.placeAtEveryPoint()

		args := []string{"move", "checkout", "--to", "b", "--config", "none", "--data-dir", s.dir, "--node", "n1"}
		if victim := map[moveFault]*moveNode{killSource: source, killTarget: target}[m.fault]; victim != nil {
			s.pause("move", m.step)
			command := spawn(t, s.program.Command(args...))
			s.awaitArrivals("move", m.step, 1)
			s.kill(victim.process)
			s.resume("move", m.step)
			victim.process = s.start(victim.flags...)
			command.Wait()
		}
		if cluster.awaitHome("checkout") == source { // also after a kill that has aborted the move
			require.True(t, stepBefore(m.step, "given"), "the module has returned after the hand-over")
			s.program.Run(t, args...)
		}
		require.Same(t, target, cluster.awaitHome("checkout"))
		s.awaitRepeats(orders)
		s.finish(orders...)
		target.AwaitEventsDelivered()
	})
}

// If the interrupted steps took turns, as the suspects of a crash do, most runs with a slow step would miss their deadlines.
func TestFlowStepsRunTogetherAfterTwoKills(t *testing.T) {
	testenv.Deep(t)
	binary := currentFlowProgram(t)
	t.Parallel()
	twoAtATime(t, flowEngines, func(t *testing.T, engine string) {
		if engine == "PostgreSQL" {
			testenv.LongProof(t) // after each kill, the claims must expire
		}
		s := newScriptSystem(t, engine, binary)
		s.startNode()
		var keys []string
		for i := range 60 {
			keys = append(keys, fmt.Sprint("run", i))
			s.post(keys[i], "start", "hang last")
		}
		awaitAttempt := func(number int) {
			for _, key := range keys {
				s.awaitCalls(key, "hang", number)
			}
		}
		awaitAttempt(1)
		for _, attempt := range []int{2, 3} {
			s.node.Kill()
			s.startNode()
			awaitAttempt(attempt)
		}
		for _, key := range keys {
			s.provider.unblock(key)
			s.awaitEnd(key, "hang last")
		}
	})
}
