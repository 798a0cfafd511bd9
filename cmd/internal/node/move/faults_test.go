package move

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/runtime/wake"
)

// moveSteps lists the logged steps of a move of an SQLite file from node a to node b, in order.
var moveSteps = []string{
	"b:expect", "a:begin", "b:receiving", "a:copying", "a:copied", "a:hold", "a:held", "b:last", "b:whole", "a:sent", "a:giving", "a:given",
	"a:released", "b:taking", "b:taken", "b:started", "a:confirmed", "a:done",
}

// forEachStep runs a test for each step after the first, with a file and without.
func forEachStep(t *testing.T, test func(t *testing.T, tc *testCluster, step string)) {
	t.Parallel()
	for _, files := range []bool{true, false} {
		for i, step := range moveSteps[1:] {
			if !files && i >= 1 && i <= 5 {
				continue
			}
			t.Run(fmt.Sprint(step, " files=", files), func(t *testing.T) {
				if step != "a:given" {
					testenv.Slow(t)
					testenv.SkipIfRace(t)
				}
				withCluster(t, files, func(t *testing.T, tc *testCluster) { test(t, tc, step) })
			})
		}
	}
}

// homeAfter returns the node that must run the module after a fault at step. From the step first on, a fault no longer stops the move.
func homeAfter(step, first string) string {
	if slices.Index(moveSteps, step) >= slices.Index(moveSteps, first) {
		return "b"
	}
	return "a"
}

func TestACrashAtAnyStepLeavesOneHome(t *testing.T) {
	forEachStep(t, func(_ *testing.T, tc *testCluster, step string) {
		restart := tc.crash(step)
		tc.move("a", "b")
		restart()
		tc.requireOnlyHome(homeAfter(step, "a:given"))
	})
}

func TestANetworkCutAtAnyStepLeavesOneHome(t *testing.T) {
	forEachStep(t, func(t *testing.T, tc *testCluster, step string) {
		tc.onStep(step, func() { tc.setNetworkCut(true) })
		m := tc.move("a", "b")
		if !m.Step.Ended() {
			require.Contains(t, m.Hint, "holon move order --to a --force")
		}
		tc.setNetworkCut(false)
		tc.requireOnlyHome(homeAfter(step, "a:sent"))
	})
}

func TestBothNodesCrash(t *testing.T) {
	testenv.Slow(t)
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		restartA, restartB := tc.crash("a:giving"), tc.crash("b:taking")
		tc.move("a", "b")
		restartA()
		tc.requireOnlyHome("a")

		restartA = tc.crash("a:given")
		tc.move("a", "b")
		restartA()
		require.Equal(t, admin.MoveHandedOver, tc.statusAfterTimeouts("a").Step)
		tc.node("a").stop()
		restartB()
		require.Contains(t, tc.statusAfterTimeouts("b").Hint, "holon move order --to b --force")
		tc.boot("a", tc.node("a").dir)
		tc.requireOnlyHome("b")
	})
}

func TestLostMessagesAreRepeated(t *testing.T) {
	testenv.Slow(t)
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		tc.write(700)
		tries := map[string]int{}
		tc.setDelivery(func(m admin.MoveMessage) deliveryResult {
			key := fmt.Sprint(m.Kind, m.Seq)
			if tries[key]++; tries[key] > 1 || m.Kind == admin.MessageLast {
				return delivered
			}
			return lost + deliveryResult(len(tries)%2)
		})
		require.Equal(t, admin.MoveDone, tc.move("a", "b").Step)
		require.Greater(t, len(tries), 4)
		tc.requireOnlyHome("b")
	})
}

func TestTargetPollsWhenTheHandOverMessageIsLost(t *testing.T) {
	testenv.Slow(t)
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		tc.setDelivery(func(m admin.MoveMessage) deliveryResult {
			if m.Kind == admin.MessageHandOver {
				return lost
			}
			return delivered
		})
		require.Equal(t, admin.MoveDone, tc.move("a", "b").Step)
		tc.requireOnlyHome("b")
	})
}

func TestLateMessagesChangeNothing(t *testing.T) {
	testenv.Slow(t)
	withCluster(t, true, func(t *testing.T, tc *testCluster) {
		replay := func(letters []sentMessage) {
			for _, l := range letters {
				_, _ = tc.node(l.to).target.ReceiveMessage(t.Context(), peerOf(l.from), l.MoveMessage)
			}
		}
		// The last pages arrive after the source has aborted, and the source's cancel message is lost.
		tc.setDelivery(func(m admin.MoveMessage) deliveryResult {
			if m.Kind == admin.MessageLast || m.Kind == admin.MessageCancel {
				return lost
			}
			return delivered
		})
		tc.onStep("a:held", func() { tc.setNetworkCut(true) })
		tc.onStep("a:failed", func() { replay(tc.sent[:len(tc.sent)-1]) })
		require.Contains(t, tc.move("a", "b").Error, "did not confirm the last pages within 1.5s")
		require.Equal(t, admin.MoveCopyComplete, tc.statusAfterTimeouts("b").Step)
		tc.setNetworkCut(false)
		tc.setDelivery(nil)
		tc.requireOnlyHome("a")

		tc.move("a", "b")
		tc.move("b", "a")
		old := slices.Clone(tc.sent)
		replay(old)
		tc.requireOnlyHome("a")

		// Replay earlier moves and this move's own pages, during the copy and when it is complete.
		tc.onStep("a:copied", func() { replay(slices.Clone(tc.sent)) })
		tc.onStep("a:sent", func() { replay(slices.Clone(tc.sent)) })
		require.Equal(t, admin.MoveDone, tc.move("a", "b").Step)
		replay(tc.sent)
		tc.requireOnlyHome("b")
	})
}

func TestCancelAndStop(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		step, home string
		want       admin.MoveStep
	}{
		"cancel in the copy":    {"a:copying", "a", admin.MoveCancelled},
		"cancel in the pause":   {"b:whole", "a", admin.MoveCancelled},
		"cancel too late":       {"a:giving", "b", admin.MoveDone},
		"stop in the copy":      {"a:copying", "a", admin.MoveFailed},
		"stop in the pause":     {"a:held", "b", admin.MoveDone},
		"drain of the source":   {"a:copying", "a", admin.MoveFailed},
		"target drains at last": {"a:held", "a", admin.MoveFailed},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, true, func(t *testing.T, tc *testCluster) {
				tc.write(400)
				a := tc.node("a")
				tc.onStep(c.step, func() {
					switch name[:4] {
					case "canc":
						go func() { _, _ = a.source.Cancel(t.Context(), admin.MoveCancelRequest{ID: "move-1"}) }()
					case "stop":
						go a.source.Stop()
					case "drai":
						a.draining.Store(true)
					default:
						tc.node("b").draining.Store(true)
					}
					_ = wake.Sleep(t.Context(), 1)
				})
				require.Equal(t, c.want, tc.move("a", "b").Step)
				tc.requireOnlyHome(c.home)
			})
		})
	}
}
