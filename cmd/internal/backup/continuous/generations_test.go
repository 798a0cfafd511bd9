package continuous

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/transport/runtime/testkit/testenv"
)

// TestCrashDuringFirstCopy repeatedly kills a node whose full copy of module user always fails.
func TestCrashDuringFirstCopy(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	n := newTestNode(t)
	n.start("order", "user")
	n.write()
	good := n.waitUntilCaughtUp()
	n.kill()

	n.configure = func(w *Writer) {
		w.shared.Retention = -time.Hour // every generation has expired
		w.shared.ClusterID = func() string {
			w.lag.mu.Lock()
			defer w.lag.mu.Unlock()
			dir := filepath.Join(n.to, string(w.lag.next.generation.ID))
			require.NoError(t, os.MkdirAll(dir, 0o700))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "user"), nil, 0o600))
			return "c"
		}
	}
	for range 3 {
		n.start("order", "user")
		n.write()
		committed := time.Now()
		n.eventually("the copy fails", func() bool { s := n.w.Status(); return s.Fault != "" && len(s.UnsavedModules) == 0 })
		require.GreaterOrEqual(t, n.w.Status().Lag(), time.Since(committed).Truncate(time.Millisecond))
		n.kill()
		require.Len(t, n.folders(), 2)
		require.Equal(t, 1, n.restore(n.generation(good), "user", 0))
	}

	n.configure = func(*Writer) {}
	n.start("order", "user")
	id := n.waitUntilCaughtUp()
	n.requireAllWrites(id, "order", "user")
	require.Equal(t, []archive.ID{good}, n.generation(id).Follows)
	require.Len(t, n.folders(), 2)
}

func TestModulesComeAndGo(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.start("order", "user")
	first := n.waitUntilCaughtUp()

	unblock := n.blockWrites()
	n.write()
	n.close("order")
	n.w.RecordMove("order", "b")
	n.write()
	unblock()
	require.Equal(t, first, n.waitUntilCaughtUp())
	n.requireAllWrites(first, "user")
	require.Equal(t, "b", n.generation(first).Departures["order"].To)

	n.stop()
	n.start("user")
	n.write()
	require.Equal(t, first, n.waitUntilCaughtUp())

	n.open("order")
	n.write()
	second := n.waitUntilCaughtUp()
	n.requireAllWrites(second, "order", "user")
	require.Equal(t, []archive.ID{first}, n.generation(second).Follows)

	n.kill() // before the writer is notified that both modules have moved
	records := json.RawMessage(`[{"id":"1"}]`)
	n.configure = func(w *Writer) {
		w.shared.Moves = func() ModuleMoves {
			return ModuleMoves{Records: records, Destinations: map[string]string{"order": "b", "user": "c"}}
		}
	}
	n.start()
	n.eventually("both are marked", func() bool { g := n.generation(second); return len(g.ModulesStillOnNode()) == 0 && g.Moves != nil })
	require.JSONEq(t, string(records), string(n.generation(second).Moves))
	require.Zero(t, n.metric("holon_backup_lag_seconds"))
}

// TestStopWritesNoStateOfReturnedModule stops a node after a module has left and come back, but before a new generation has it.
func TestStopWritesNoStateOfReturnedModule(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.start("order", "user")
	n.waitUntilCaughtUp()
	n.w.planner.mu.Lock()
	n.w.planner.nextCopyAt = time.Now().Add(time.Hour)
	n.w.planner.mu.Unlock()

	n.close("order")
	n.w.RecordMove("order", "b")
	n.open("order")
	path := filepath.Join(n.dir, "order.backup")
	require.NoError(t, os.Remove(path))
	n.stop()

	require.NoFileExists(t, path)
	state, err := archive.ReadModuleState(n.dir, "user")
	require.NoError(t, err)
	require.NotEmpty(t, state.Closed)
}

// TestCopiedDataDir simulates a second node with the same state files, which writes to the generation first.
func TestCopiedDataDir(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, when := range []string{"before the start", "during the run"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			n := newTestNode(t)
			n.start("order", "user")
			shared := n.waitUntilCaughtUp()
			n.stop()
			if when == "before the start" {
				ours := map[string]archive.ModuleState{}
				for _, module := range []string{"order", "user"} {
					ours[module], _ = archive.ReadModuleState(n.dir, module)
				}
				n.start("order", "user")
				n.write()
				n.stop()
				for module, state := range ours {
					theirs, _ := archive.ReadModuleState(n.dir, module)
					state.Closed = theirs.Closed
					require.NoError(t, archive.WriteModuleState(n.dir, module, state))
				}
			}
			before := n.files(shared, "user", 0)
			n.start("order", "user")
			if when == "during the run" {
				n.waitUntilCaughtUp()
				require.NoError(t, n.generation(shared).ModuleFolder("order").Create(t.Context(), "ltx/0/0000000000000002-0000000000000002.ltx", strings.NewReader("theirs")))
			}
			n.write()
			own := n.waitUntilCaughtUp()
			n.requireAllWrites(own, "order", "user")
			require.Equal(t, string(shared), n.w.Status().ConflictingGeneration)
			require.Empty(t, n.generation(own).Follows)
			require.Equal(t, before, n.files(shared, "user", 0), "the loser writes no module's file")
		})
	}
}

// TestNewGeneration covers each reason why a generation cannot be continued.
func TestNewGeneration(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	whileStopped := func(do func(*testNode, archive.ID)) func(*testNode, archive.ID) {
		return func(n *testNode, id archive.ID) {
			n.stop()
			do(n, id)
			n.start("order")
		}
	}
	withoutPeriodicChecks := func(n *testNode) {
		n.stop()
		n.configure = func(w *Writer) {
			w.shared.limits.compactionLevels[0].roundsPerFile, w.shared.limits.checkInterval = 1000, time.Hour
		}
		n.start("order")
		n.waitUntilCaughtUp()
	}
	for name, breakGeneration := range map[string]func(*testNode, archive.ID){
		"another address": whileStopped(func(n *testNode, _ archive.ID) { n.to = n.t.TempDir() }),
		"emptied while stopped": whileStopped(func(n *testNode, id archive.ID) {
			require.NoError(n.t, os.RemoveAll(filepath.Join(n.to, string(id))))
		}),
		"file changed while stopped": whileStopped(func(n *testNode, _ archive.ID) {
			require.NoError(n.t, os.Chtimes(filepath.Join(n.dir, "order.db"), time.Time{}, time.Unix(1, 0)))
		}),
		"clock set back": whileStopped(func(n *testNode, _ archive.ID) {
			state, _ := archive.ReadModuleState(n.dir, "order")
			state.At = state.At.Add(72 * time.Hour)
			require.NoError(n.t, archive.WriteModuleState(n.dir, "order", state))
			n.configure = func(w *Writer) {
				w.shared.limits.maxClockSetback, w.shared.limits.maxGenerationAge = 100*time.Hour, 100*time.Hour
			} // so that a round gets the future time
			n.start("order")
			n.write()
			n.stop()
			n.configure = func(w *Writer) { w.shared.ClockJumped = func() bool { return true } }
		}),
		"disk replaced while only retention looked at it": func(n *testNode, id archive.ID) {
			withoutPeriodicChecks(n)
			require.NoError(n.t, os.Rename(filepath.Join(n.to, string(id)), n.to+".old"))
			n.w.shared.failures.recordResult(taskRetention, errors.New("the disk is away")) // retention would try again in an hour
		},
		"disk replaced by an empty one": func(n *testNode, _ archive.ID) {
			withoutPeriodicChecks(n)
			require.NoError(n.t, errors.Join(os.Rename(n.to, n.to+".old"), os.Mkdir(n.to, 0o700), n.change("order", 1, nil)))
			n.eventually("it fails", func() bool { return n.w.Status().Fault != "" })
			require.NoError(n.t, os.WriteFile(filepath.Join(n.to, ".holon-backup"), nil, 0o600))
		},
		"full copy deleted": func(n *testNode, id archive.ID) { require.NoError(n.t, os.Remove(n.files(id, "order", 9)[0])) },
		"round deleted":     func(n *testNode, id archive.ID) { require.NoError(n.t, os.Remove(n.files(id, "order", 0)[0])) },
		"round damaged": func(n *testNode, id archive.ID) {
			file := n.files(id, "order", 0)[0]
			content, err := os.ReadFile(file)
			require.NoError(n.t, err)
			content[len(content)-1]++
			require.NoError(n.t, os.WriteFile(file, content, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newTestNode(t)
			n.start("order")
			n.waitUntilCaughtUp()
			require.NoError(t, n.change("order", 1, nil))
			old := n.waitUntilCaughtUp()
			breakGeneration(n, old)
			require.NoError(t, n.change("order", 1, nil))
			n.eventually("a new generation begins", func() bool { s := n.w.Status(); return s.Generation != "" && s.Generation != string(old) })
			id := n.waitUntilCaughtUp()
			n.requireAllWrites(id, "order")
			require.Equal(t, []archive.ID{old}, n.generation(id).Follows)
			root := n.target()
			n.eventually("a restore takes the new one, and does not ask", func() bool {
				catalog, err := archive.OpenCatalog(t.Context(), root, nil)
				require.NoError(t, err)
				found, err := catalog.Histories(t.Context(), nil)
				return err == nil && len(found) == 1 && found[0].NewestGeneration().ID == id
			})
		})
	}
}

func TestStoppedModuleIsNamed(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := newTestNode(t)
	n.start("order")
	id := n.waitUntilCaughtUp()
	n.write()
	n.close("order")
	n.waitUntilCaughtUp()
	n.requireAllWrites(id, "order")
	n.open("user")
	n.eventually("it says why", func() bool { return strings.Contains(n.w.Status().Fault, "holon restart order") })
	require.Equal(t, []string{"user"}, n.w.Status().UnsavedModules)
	n.open("order")
	n.requireAllWrites(n.waitUntilCaughtUp(), "order", "user")
}
