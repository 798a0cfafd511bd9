package moves

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
)

// afterEachCrash restarts the node from each state that a crash during steps can leave, and calls check. The results of check, without
// consecutive repeats, must equal want.
func afterEachCrash(t *testing.T, b *Journal, steps func(), check func(b *Journal, p Placement) string, want ...string) {
	t.Helper()
	testenv.Slow(t)
	var got []string
	for _, crashed := range crashStates(t, b, steps) {
		var first Placement
		again := crashStates(t, crashed, func() { first = startNode(t, crashed) })
		for _, twice := range again[:len(again)-1] {
			require.Equal(t, first.Modules, startNode(t, twice).Modules, "after a crash during the start")
		}
		stored, err := crashed.dir.readRecords()
		require.NoError(t, err)
		require.Equal(t, ownRecords(t, crashed), stored.OfNode(b.self.Name), "no step is left half done")
		got = append(got, check(crashed, first))
	}
	require.Equal(t, want, slices.Compact(got))
}

func TestCrashDuringHandOver(t *testing.T) {
	t.Parallel()
	a, move := newSourceJournal(t)
	require.NoError(t, os.WriteFile(a.dir.databasePath("order")+"-wal", nil, 0o600))
	require.NoError(t, os.Remove(a.dir.path+"/"+store.RecordFileOf("order")), "as after a full disk")
	afterEachCrash(t, a, func() {
		require.NoError(t, a.HandOver(move))
		require.NoError(t, a.MarkMoveConfirmed(move.ID))
	}, func(a *Journal, p Placement) string {
		r, given := ownRecords(t, a).FindByID(move.ID)
		if !given {
			require.Equal(t, programModules, p.Modules)
			requireOpens(t, a.dir.path, move.StoreID)
			return "stays"
		}
		require.Equal(t, []string{"user"}, p.Modules)
		require.FileExists(t, a.dir.leftBehindCopyPath("order"))
		require.FileExists(t, a.dir.leftBehindCopyPath("order")+"-wal")
		if r.Confirmed {
			return "confirmed"
		}
		require.Equal(t, Records{r}, p.Unfinished)
		return "given"
	}, "stays", "given", "confirmed")
}

// TestEarlierReleaseCannotOpenAHandedOverStore opens the store as a release without move records would, at every moment of a
// hand-over.
func TestEarlierReleaseCannotOpenAHandedOverStore(t *testing.T) {
	t.Parallel()
	a, move := newSourceJournal(t)
	for _, crashed := range crashStates(t, a, func() { require.NoError(t, a.HandOver(move)) }) {
		_, _, err := openStore(t, crashed.dir.path, false)
		if _, given := ownRecords(t, crashed).FindMoveOut("order"); given {
			require.ErrorAs(t, err, new(*store.LostStoreError))
		} else {
			require.NoError(t, err)
		}
	}
}

// TestCrashDuringTakeOver uses a node that gets its module back, and so has an earlier record and an old copy.
func TestCrashDuringTakeOver(t *testing.T) {
	t.Parallel()
	a, move := newSourceJournal(t)
	b := Open(t.TempDir(), nodeB, "test")
	runMove(t, a, b, move)
	move = reverseMove(move)
	afterEachCrash(t, a, func() {
		receiveCopy(t, a, b, move)
		require.NoError(t, a.TakeOver(move.ID))
		require.NoError(t, a.RemoveOldCopy("order"))
	}, func(a *Journal, p Placement) string {
		r, _ := ownRecords(t, a).FindByID(move.ID)
		switch r.State {
		case StateTakenOver:
			require.Equal(t, programModules, p.Modules)
			require.NoFileExists(t, a.dir.leftBehindCopyPath("order"))
		case StateCopyComplete:
			require.Equal(t, []string{"user"}, p.Modules)
			require.NoError(t, a.TakeOver(move.ID))
		default:
			require.Equal(t, []string{"user"}, p.Modules)
			require.NoFileExists(t, a.dir.incomingCopyPath("order"))
			require.FileExists(t, a.dir.leftBehindCopyPath("order"))
			return "partial"
		}
		requireOpens(t, a.dir.path, move.StoreID)
		return string(r.State)
	}, "partial", "whole", "taken")
}

func TestCrashWhileAbandoning(t *testing.T) {
	t.Parallel()
	for name, abandon := range map[string]func(*Journal, string) error{"drop": (*Journal).CancelMoveAndDeleteCopy, "keep": (*Journal).CancelMoveAndKeepCopy} {
		a, move := newSourceJournal(t)
		b := Open(t.TempDir(), nodeB, "test")
		receiveCopy(t, b, a, move)
		want := map[string][]string{"drop": {"gone"}, "keep": {"whole", "gone"}}[name]
		afterEachCrash(t, b, func() { require.NoError(t, abandon(b, move.ID)) }, func(b *Journal, p Placement) string {
			require.Empty(t, p.Modules)
			if len(p.Unfinished) > 0 {
				require.FileExists(t, b.dir.incomingCopyPath("order"))
				return "whole"
			}
			require.Equal(t, name == "keep", exists(b.dir.leftBehindCopyPath("order")))
			require.NoError(t, b.CheckCanReceive("order"))
			require.Error(t, b.TakeOver(move.ID))
			return "gone"
		}, want...)
	}
}

func TestCrashWhileForcing(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"source", "target"} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			a, move := newSourceJournal(t)
			b := Open(t.TempDir(), nodeB, "test")
			receiveCopy(t, b, a, move)
			require.NoError(t, a.HandOver(move))
			forced := map[string]*Journal{"source": a, "target": b}[side]
			afterEachCrash(t, forced, func() {
				require.NoError(t, forced.ForceTakeOver(t.Context(), Record{ID: "f1", Module: "order", Kind: KindCopy}))
			}, func(n *Journal, p Placement) string {
				if !slices.Contains(p.Modules, "order") {
					spare, err := n.FindSpareCopy("order")
					require.NoError(t, err)
					require.Equal(t, move.ID, spare.Move.ID)
					return "waits"
				}
				id, placed, err := openStore(t, n.dir.path, false)
				require.NoError(t, err)
				require.NotEqual(t, move.StoreID, id)
				require.True(t, placed, "it replaces the store that the cluster remembers")
				r, _ := ownRecords(t, n).LastOfModule("order")
				require.Equal(t, id, r.StoreID)
				require.Empty(t, p.Unfinished)
				require.Equal(t, side == "target", ownRecords(t, n).HasTakenOver(move.ID), "a source that returns is answered")
				return "forced"
			}, "waits", "forced")
		})
	}
}
