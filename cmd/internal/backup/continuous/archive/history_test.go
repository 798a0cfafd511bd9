package archive_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/archive/archivetest"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/transport/runtime/formats"
	"holon/transport/runtime/testkit/testenv"
)

func heads(found []*archive.History) (ids []archive.ID) {
	for _, h := range found {
		ids = append(ids, h.NewestGeneration().ID)
	}
	return ids
}

func ids(writers ...*archivetest.Writer) (all []archive.ID) {
	for _, w := range writers {
		all = append(all, w.ID)
	}
	return all
}

func TestWhichGenerationSupersedesWhich(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root, stores, other := targettest.NewFolderTarget(t), newShopStores(t), newShopStores(t)
	begin := func(node string, after time.Duration, stores []*archivetest.Store, follows ...*archivetest.Writer) *archivetest.Writer {
		w := archivetest.BeginGeneration(t, root, node, monday.Add(after), ids(follows...), stores...)
		w.WriteRounds(2)
		w.Close()
		return w
	}
	first := begin("shop", 0, stores)
	second := begin("shop", time.Hour, stores, first)
	old := findRestorePoint(t, first.Address(), time.Time{})
	require.False(t, old.IsNewest)
	require.Equal(t, second.ID, old.ContinuedIn)
	require.Empty(t, findRestorePoint(t, first.Address(), monday.Add(time.Minute)).ContinuedIn, "no other generation has that time")
	third := begin("shop.renamed", 2*time.Hour, stores, second)
	require.Equal(t, ids(third), heads(histories(t, root.String())))
	require.Equal(t, first.TransactionTime(3), findRestorePoint(t, root.String(), monday.Add(30*time.Minute)).Instant.At)
	require.Equal(t, rowCountsOfBoth(3), fetchRowCounts(t, findRestorePoint(t, third.Address(), second.TransactionTime(2))), "a generation names all that it follows")

	empty := begin("shop.renamed", 3*time.Hour, other)
	require.Equal(t, ids(third, empty), heads(histories(t, root.String())), "an empty node of the same name")

	expired := func(g *archivetest.Writer, cutoff time.Duration) (found []archive.ID) {
		all, err := archive.ListGenerations(t.Context(), root)
		require.NoError(t, err)
		old, err := archive.ExpiredGenerations(t.Context(), all, g.Generation, monday.Add(cutoff))
		require.NoError(t, err)
		for _, o := range old {
			found = append(found, o.ID)
		}
		return found
	}
	require.Empty(t, expired(third, 59*time.Minute), "only the first has the data of that time")
	require.Equal(t, ids(first), expired(third, 61*time.Minute))
	require.Equal(t, ids(first, second), expired(third, 100*time.Hour))
	require.Empty(t, expired(empty, 100*time.Hour))

	drill := begin("drill", 2*time.Hour+time.Second, newShopStores(t), third)
	require.Equal(t, ids(drill, third, empty), heads(histories(t, root.String())), "the original has gone on after the restore")
	require.Empty(t, findRestorePoint(t, third.Address(), time.Time{}).Departures)

	require.NoError(t, os.WriteFile(filepath.Join(first.Address(), archive.GenerationFile), []byte("{"), 0o600))
	require.Len(t, histories(t, root.String()), 3, "an old generation may be unreadable")
	require.NoError(t, os.WriteFile(filepath.Join(empty.Address(), archive.GenerationFile), []byte(`{"format":2,"release":"9.0"}`), 0o600))
	_, err := catalog(t, root.String()).Histories(t.Context(), nil)
	newer, _ := errors.AsType[*formats.NewerError](err)
	require.NotNil(t, newer, "%v", err)

	require.NoError(t, os.Remove(filepath.Join(empty.Address(), archive.GenerationFile)))
	require.Equal(t, []string{empty.Address()}, catalog(t, root.String()).Unfinished)
}

func TestModuleThatHasMoved(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root, order, user := targettest.NewFolderTarget(t), archivetest.NewStore(t, "order"), archivetest.NewStore(t, "user")
	a := archivetest.BeginGeneration(t, root, "a", monday, nil, user, order)
	a.WriteRounds(2)
	a.Close()
	b := archivetest.BeginGeneration(t, root, "b", monday.Add(time.Minute), nil, order)
	b.WriteRounds(1)
	b.Close()
	ofA := filepath.Join(root.String(), "a")

	c := findRestorePoint(t, ofA, time.Time{})
	require.Equal(t, "b", c.Departures["order"].To, "a has died before it could record the departure")
	require.Equal(t, map[string]int{"user": 2}, fetchRowCounts(t, c))
	require.Equal(t, map[string]int{"order": 2}, fetchRowCounts(t, findRestorePoint(t, ofA, time.Time{}, "order")))
	require.Equal(t, ids(b), heads(histories(t, root.String(), "order")))

	require.NoError(t, a.RecordDeparture(t.Context(), "order", "b", b.Began))
	later := archivetest.BeginGeneration(t, root, "a", monday.Add(time.Hour), ids(a), user)
	later.Close()
	require.Equal(t, []string{"user"}, findRestorePoint(t, ofA, a.TransactionTime(2)).Modules, "it was there then, but b has it now")
	require.Equal(t, a.ID, findRestorePoint(t, ofA, time.Time{}, "order").Generation.ID)

	require.NoError(t, b.RecordDeparture(t.Context(), "order", "a", monday.Add(2*time.Hour)))
	back := archivetest.BeginGeneration(t, root, "a", monday.Add(2*time.Hour), ids(later), user, order)
	require.Equal(t, ids(back), heads(histories(t, root.String())), "b has no module any more")
	require.Equal(t, []string{"order", "user"}, findRestorePoint(t, ofA, a.TransactionTime(2)).Modules)
	require.Equal(t, []string{"order"}, findRestorePoint(t, ofA, later.TransactionTime(1)).ArrivedLater)
	_, err := onlyHistory(t, b.Address()).FindRestorePoint(t.Context(), time.Time{})
	require.EqualError(t, err, "all modules have left node b: order is on node a")
}

// TestAbandonedHistoryIsNotPreferred lets node a begin a second history, as after a restore from an on-demand backup. Then its module
// moves away.
func TestAbandonedHistoryIsNotPreferred(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	abandoned := archivetest.BeginGeneration(t, root, "a", monday, nil, archivetest.NewStore(t, "order"))
	last := archivetest.BeginGeneration(t, root, "a", monday.Add(time.Hour), nil, archivetest.NewStore(t, "order"))
	require.NoError(t, last.RecordDeparture(t.Context(), "order", "b", monday.Add(2*time.Hour)))
	require.Equal(t, ids(abandoned, last), heads(histories(t, root.String())))
}

// TestClockWasAhead moves order to node b, whose clock is days ahead for a while, and then moves order back.
func TestClockWasAhead(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root, order, now := targettest.NewFolderTarget(t), archivetest.NewStore(t, "order"), time.Now().Truncate(time.Second)
	early := archivetest.BeginGeneration(t, root, "b", now.Add(72*time.Hour), nil, order)
	right := archivetest.BeginGeneration(t, root, "b", now.Add(-time.Hour), ids(early), order)
	all, err := archive.ListGenerations(t.Context(), root)
	require.NoError(t, err)
	require.NoError(t, archive.RecordClockCorrections(t.Context(), all, right.Generation))
	require.Equal(t, ids(right), heads(histories(t, root.String())))

	require.NoError(t, right.RecordDeparture(t.Context(), "order", "a", now))
	a := archivetest.BeginGeneration(t, root, "a", now, nil, order)
	require.Empty(t, findRestorePoint(t, a.Address(), time.Time{}).Departures)

	early.WriteRounds(2)
	require.Contains(t, heads(histories(t, root.Sub("b").String())), early.ID, "it is of a copy that goes on")
}

// TestTimeWhenAModuleWasAway restores to a time when one module was on another node. The other modules must still be restored to that
// time.
func TestTimeWhenAModuleWasAway(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root, order, user := targettest.NewFolderTarget(t), archivetest.NewStore(t, "order"), archivetest.NewStore(t, "user")
	a := archivetest.BeginGeneration(t, root, "a", monday, nil, user, order)
	a.WriteRounds(1)
	require.NoError(t, a.RecordDeparture(t.Context(), "order", "b", a.TransactionTime(2)))
	a.WritePartialRound(1)
	a.WritePartialRound(1)
	a.Close()
	archivetest.BeginGeneration(t, root, "a", monday.Add(time.Hour), ids(a), user, order)

	c := findRestorePoint(t, root.String(), a.TransactionTime(4))
	require.Equal(t, map[string]int{"user": 3}, fetchRowCounts(t, c))
	require.Equal(t, []string{"order"}, c.ArrivedLater)
	c = findRestorePoint(t, root.String(), a.TransactionTime(4), "order")
	require.Equal(t, a.TransactionTime(2), c.Instant.At)
	require.Equal(t, []string{"order"}, c.ArrivedLater)
	require.Equal(t, []string{"order", "user"}, findRestorePoint(t, root.String(), a.TransactionTime(2)).Modules)
}

// TestCopyOfADataDir lets two nodes continue with copies of one store. Neither history supersedes the other.
func TestCopyOfADataDir(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root, user := targettest.NewFolderTarget(t), archivetest.NewStore(t, "user")
	original := archivetest.BeginGeneration(t, root, "shop", monday, nil, user)
	original.WriteRounds(63)
	original.Close()
	copied := archivetest.BeginGeneration(t, root, "copy", monday.Add(time.Second), ids(original), user)
	require.Equal(t, ids(copied, original), heads(histories(t, root.String())))
	require.Equal(t, []string{"user"}, findRestorePoint(t, original.Address(), time.Time{}).Modules)
}
