package moves

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
)

// afterEachCrash checks each state that a crash during the steps can leave, once the node has started. The outcomes that check returns must
// come in the order that is wanted.
func afterEachCrash(t *testing.T, b *Journal, steps func(), check func(b *Journal, p Placement) string, want ...string) {
	t.Helper()
	testenv.SkipIfShort(t)
	var got []string
	for _, crashed := range crashes(t, b, steps) {
		var first Placement
		again := crashes(t, crashed, func() { first = start(t, crashed) })
		for _, twice := range again[:len(again)-1] {
			require.Equal(t, first.Placed, start(t, twice).Placed, "after a crash during the start")
		}
		stored, err := crashed.dir.read()
		require.NoError(t, err)
		require.Equal(t, records(t, crashed), stored.Of(b.self.Name), "no step is left half done")
		got = append(got, check(crashed, first))
	}
	require.Equal(t, want, slices.Compact(got))
}

func TestCrashWhileGiving(t *testing.T) {
	t.Parallel()
	a, move := source(t)
	require.NoError(t, os.WriteFile(a.dir.live("order")+"-wal", nil, 0o600))
	require.NoError(t, os.Remove(a.dir.path+"/"+storage.RecordFileOf("order")), "as after a full disk")
	afterEachCrash(t, a, func() {
		require.NoError(t, a.Give(move))
		require.NoError(t, a.Confirm(move.ID))
	}, func(a *Journal, p Placement) string {
		r, given := records(t, a).Find(move.ID)
		if !given {
			require.Equal(t, program, p.Placed)
			requireOpens(t, a.dir.path, move.StoreID)
			return "stays"
		}
		require.Equal(t, []string{"user"}, p.Placed)
		require.FileExists(t, a.dir.moved("order"))
		require.FileExists(t, a.dir.moved("order")+"-wal")
		if r.Confirmed {
			return "confirmed"
		}
		require.Equal(t, Records{r}, p.Waiting)
		return "given"
	}, "stays", "given", "confirmed")
}

// TestEarlierReleaseOpensNothingThatWasGiven holds that for a release which reads no records, at every moment of a move.
func TestEarlierReleaseOpensNothingThatWasGiven(t *testing.T) {
	t.Parallel()
	a, move := source(t)
	for _, crashed := range crashes(t, a, func() { require.NoError(t, a.Give(move)) }) {
		_, _, err := open(t, crashed.dir.path, false)
		if _, given := records(t, crashed).Away("order"); given {
			require.ErrorAs(t, err, new(*storage.LostStoreError))
		} else {
			require.NoError(t, err)
		}
	}
}

// TestCrashWhileTaking is for a node that gets its module back, and so has a record and a copy from before.
func TestCrashWhileTaking(t *testing.T) {
	t.Parallel()
	a, move := source(t)
	b := Open(t.TempDir(), nodeB, "test")
	hand(t, a, b, move)
	move = back(move)
	afterEachCrash(t, a, func() {
		receive(t, a, b, move)
		require.NoError(t, a.Take(move.ID))
		require.NoError(t, a.Tidy("order"))
	}, func(a *Journal, p Placement) string {
		r, _ := records(t, a).Find(move.ID)
		switch r.State {
		case Taken:
			require.Equal(t, program, p.Placed)
			require.NoFileExists(t, a.dir.moved("order"))
		case Whole:
			require.Equal(t, []string{"user"}, p.Placed)
			require.NoError(t, a.Take(move.ID))
		default:
			require.Equal(t, []string{"user"}, p.Placed)
			require.NoFileExists(t, a.dir.incoming("order"))
			require.FileExists(t, a.dir.moved("order"))
			return "partial"
		}
		requireOpens(t, a.dir.path, move.StoreID)
		return string(r.State)
	}, "partial", "whole", "taken")
}

func TestCrashWhileAbandoning(t *testing.T) {
	t.Parallel()
	for name, abandon := range map[string]func(*Journal, string) error{"drop": (*Journal).Drop, "keep": (*Journal).Keep} {
		a, move := source(t)
		b := Open(t.TempDir(), nodeB, "test")
		receive(t, b, a, move)
		want := map[string][]string{"drop": {"gone"}, "keep": {"whole", "gone"}}[name]
		afterEachCrash(t, b, func() { require.NoError(t, abandon(b, move.ID)) }, func(b *Journal, p Placement) string {
			require.Empty(t, p.Placed)
			if len(p.Waiting) > 0 {
				require.FileExists(t, b.dir.incoming("order"))
				return "whole"
			}
			require.Equal(t, name == "keep", exists(b.dir.moved("order")))
			require.NoError(t, b.CanReceive("order"))
			require.Error(t, b.Take(move.ID))
			return "gone"
		}, want...)
	}
}

func TestCrashWhileForcing(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"source", "target"} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			a, move := source(t)
			b := Open(t.TempDir(), nodeB, "test")
			receive(t, b, a, move)
			require.NoError(t, a.Give(move))
			forced := map[string]*Journal{"source": a, "target": b}[side]
			afterEachCrash(t, forced, func() {
				require.NoError(t, forced.Force(t.Context(), Record{ID: "f1", Module: "order", Kind: Copy}))
			}, func(n *Journal, p Placement) string {
				if !slices.Contains(p.Placed, "order") {
					spare, err := n.Spare("order")
					require.NoError(t, err)
					require.Equal(t, move.ID, spare.Move.ID)
					return "waits"
				}
				id, placed, err := open(t, n.dir.path, false)
				require.NoError(t, err)
				require.NotEqual(t, move.StoreID, id)
				require.True(t, placed, "it replaces the store that the cluster remembers")
				r, _ := records(t, n).Last("order")
				require.Equal(t, id, r.StoreID)
				require.Empty(t, p.Waiting)
				require.Equal(t, side == "target", records(t, n).Took(move.ID), "a source that returns is answered")
				return "forced"
			}, "waits", "forced")
		})
	}
}
