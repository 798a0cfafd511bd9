package move

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules/modulestest/testenv"
	"holon/transport/wake"
)

// steps are those of a move of a file from a to b, in their order.
var steps = []string{
	"b:expect", "a:begin", "b:receiving", "a:copying", "a:copied", "a:hold", "a:held", "b:last", "b:whole", "a:sent", "a:giving", "a:given",
	"a:released", "b:taking", "b:taken", "b:started", "a:confirmed", "a:done",
}

// eachStep runs a test for each step after the first, with a file and without.
func eachStep(t *testing.T, test func(t *testing.T, w *world, step string)) {
	t.Parallel()
	for _, files := range []bool{true, false} {
		for i, step := range steps[1:] {
			if !files && i >= 1 && i <= 5 {
				continue
			}
			t.Run(fmt.Sprint(step, " files=", files), func(t *testing.T) {
				if step != "a:given" {
					testenv.SkipIfShort(t)
					testenv.SkipIfRace(t)
				}
				inWorld(t, files, func(t *testing.T, w *world) { test(t, w, step) })
			})
		}
	}
}

// homeAfter is b if a fault at a step comes too late to stop the move, which it does from the step first on.
func homeAfter(step, first string) string {
	if slices.Index(steps, step) >= slices.Index(steps, first) {
		return "b"
	}
	return "a"
}

func TestACrashAtAnyStepLeavesOneHome(t *testing.T) {
	eachStep(t, func(_ *testing.T, w *world, step string) {
		restart := w.crash(step)
		w.move("a", "b")
		restart()
		w.settled(homeAfter(step, "a:given"))
	})
}

func TestACutAtAnyStepLeavesOneHome(t *testing.T) {
	eachStep(t, func(t *testing.T, w *world, step string) {
		w.at(step, func() { w.setCut(true) })
		m := w.move("a", "b")
		if !m.Step.Ended() {
			require.Contains(t, m.Hint, "holon move order --to a --force")
		}
		w.setCut(false)
		w.settled(homeAfter(step, "a:sent"))
	})
}

func TestBothNodesCrash(t *testing.T) {
	testenv.SkipIfShort(t)
	inWorld(t, true, func(t *testing.T, w *world) {
		restartA, restartB := w.crash("a:giving"), w.crash("b:taking")
		w.move("a", "b")
		restartA()
		w.settled("a")

		restartA = w.crash("a:given")
		w.move("a", "b")
		restartA()
		require.Equal(t, admin.MoveHandedOver, w.later("a").Step)
		w.node("a").stop()
		restartB()
		require.Contains(t, w.later("b").Hint, "holon move order --to b --force")
		w.boot("a", w.node("a").dir)
		w.settled("b")
	})
}

func TestLostMessagesAreRepeated(t *testing.T) {
	testenv.SkipIfShort(t)
	inWorld(t, true, func(t *testing.T, w *world) {
		w.write(700)
		tries := map[string]int{}
		w.setFate(func(m admin.MoveMessage) fate {
			key := fmt.Sprint(m.Kind, m.Seq)
			if tries[key]++; tries[key] > 1 || m.Kind == admin.MessageLast {
				return delivered
			}
			return lost + fate(len(tries)%2)
		})
		require.Equal(t, admin.MoveDone, w.move("a", "b").Step)
		require.Greater(t, len(tries), 4)
		w.settled("b")
	})
}

func TestATargetThatIsNeverToldAsks(t *testing.T) {
	testenv.SkipIfShort(t)
	inWorld(t, true, func(t *testing.T, w *world) {
		w.setFate(func(m admin.MoveMessage) fate {
			if m.Kind == admin.MessageHandOver {
				return lost
			}
			return delivered
		})
		require.Equal(t, admin.MoveDone, w.move("a", "b").Step)
		w.settled("b")
	})
}

func TestLateMessagesChangeNothing(t *testing.T) {
	testenv.SkipIfShort(t)
	inWorld(t, true, func(t *testing.T, w *world) {
		replay := func(letters []letter) {
			for _, l := range letters {
				_, _ = w.node(l.to).target.Receive(t.Context(), peerOf(l.from), l.MoveMessage)
			}
		}
		// The last pages arrive after the source has given up, and its word of that does not.
		w.setFate(func(m admin.MoveMessage) fate {
			if m.Kind == admin.MessageLast || m.Kind == admin.MessageCancel {
				return lost
			}
			return delivered
		})
		w.at("a:held", func() { w.setCut(true) })
		w.at("a:failed", func() { replay(w.sent[:len(w.sent)-1]) })
		require.Contains(t, w.move("a", "b").Error, "did not confirm the last pages within 1.5s")
		require.Equal(t, admin.MoveCopyComplete, w.later("b").Step)
		w.setCut(false)
		w.setFate(nil)
		w.settled("a")

		w.move("a", "b")
		w.move("b", "a")
		old := slices.Clone(w.sent)
		replay(old)
		w.settled("a")

		// Old moves and this one's own earlier pages, while a whole copy waits.
		w.at("a:copied", func() { replay(slices.Clone(w.sent)) })
		w.at("a:sent", func() { replay(slices.Clone(w.sent)) })
		require.Equal(t, admin.MoveDone, w.move("a", "b").Step)
		replay(w.sent)
		w.settled("b")
	})
}

func TestCancelAndStop(t *testing.T) {
	testenv.SkipIfShort(t)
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
			inWorld(t, true, func(t *testing.T, w *world) {
				w.write(400)
				a := w.node("a")
				w.at(c.step, func() {
					switch name[:4] {
					case "canc":
						go func() { _, _ = a.source.Cancel(t.Context(), admin.MoveCancelRequest{ID: "move-1"}) }()
					case "stop":
						go a.source.Stop()
					case "drai":
						a.draining.Store(true)
					default:
						w.node("b").draining.Store(true)
					}
					_ = wake.Sleep(t.Context(), 1)
				})
				require.Equal(t, c.want, w.move("a", "b").Step)
				w.settled(c.home)
			})
		})
	}
}
