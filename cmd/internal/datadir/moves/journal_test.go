package moves

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/formats"
)

// journalsAfterMove returns the journals of two data dirs, after module order has moved from a to b.
func journalsAfterMove(t *testing.T) (a, b *Journal, move Record) {
	t.Helper()
	a, move = newSourceJournal(t)
	b = Open(t.TempDir(), nodeB, "test")
	runMove(t, a, b, move)
	return a, b, move
}

// journalOfOtherNode returns the journal of another node in the same data dir.
func journalOfOtherNode(b *Journal, name, host string, flags ...string) *Journal {
	return Open(b.dir.path, Node{Name: name, Host: host, FlagModules: flags}, "test")
}

func TestStartWithoutMovesWritesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p, err := Open(dir, nodeA, "test").Start(t.Context(), StartParams{ProgramModules: programModules, Log: discardLog})
	require.NoError(t, err)
	require.Equal(t, Placement{Modules: programModules}, p)
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, entries)
}

func TestRecordsOverrideOldFlags(t *testing.T) {
	t.Parallel()
	a, b, move := journalsAfterMove(t)
	p := startNode(t, a)
	require.Equal(t, []string{"user"}, p.Modules)
	require.Regexp(t, `^order moved to node b at .*, and does not run here$`, p.DescribeMoves()[0])
	require.Empty(t, startNode(t, journalOfOtherNode(a, "c", "host-a", "order")).Modules, "data that was given away opens on no node of the data dir")
	p = startNode(t, b)
	require.Equal(t, []string{"order"}, p.Modules)
	require.Contains(t, p.DescribeMoves()[0], "order came here from node a")
	requireOpens(t, b.dir.path, move.StoreID)

	p = startNode(t, journalOfOtherNode(b, "twin", "host-b"))
	require.Empty(t, p.Modules, "another node of the machine")
	require.Len(t, p.NotRunning, 1)
	file := b.dir.databasePath("order")
	require.NoError(t, os.Rename(file, file+".aside"))
	require.Empty(t, startNode(t, journalOfOtherNode(b, "twin", "host-b")).NotRunning, "the data was copied to PostgreSQL")
	require.NoError(t, os.Rename(file+".aside", file))
	running, err := datadir.LockNamedNodeDir(b.dir.path, "b")
	require.NoError(t, err)
	require.True(t, journalOfOtherNode(b, "twin", "host-b").SharesDataDirWith("b"))
	require.False(t, a.SharesDataDirWith("b"))
	require.Empty(t, startNode(t, journalOfOtherNode(b, "second", "host-c")).Modules, "another container on the volume, while b runs")
	require.NoError(t, running.Release())
	require.Empty(t, startNode(t, journalOfOtherNode(b, "second", "host-c")).Modules, "it has been here before")
	require.Equal(t, []string{"user"}, startNode(t, journalOfOtherNode(b, "third", "host-d", "user")).Modules, "it has other flags")

	anew := journalOfOtherNode(b, "anew", "host-e")
	preview, err := anew.PreviewPlacement(programModules)
	require.NoError(t, err)
	require.Equal(t, []string{"order"}, preview.Modules)
	require.Equal(t, []string{"order"}, startNode(t, anew).Modules, "the container was made anew")
	require.True(t, ownRecords(t, anew).HasTakenOver(move.ID))
	require.Empty(t, startNode(t, b).Modules)

	move = reverseMove(move)
	runMove(t, anew, a, move)
	require.Equal(t, Placement{Modules: programModules}, startNode(t, a))
	require.Empty(t, startNode(t, anew).DescribeMoves())
	require.True(t, ownRecords(t, anew).HasTakenOver("m1"), "for a source that asks late")
}

func TestOneDataDir(t *testing.T) {
	t.Parallel()
	a, move := newSourceJournal(t)
	b, c := journalOfOtherNode(a, "b", "host-a"), journalOfOtherNode(a, "c", "host-a", "order")
	placed := func(want ...[]string) {
		t.Helper()
		for i, n := range []*Journal{a, b} {
			require.ElementsMatch(t, want[i], startNode(t, n).Modules, n.self.Name)
		}
	}
	move.Kind = KindLock
	runMove(t, a, b, move)
	placed([]string{"user"}, []string{"order"})
	requireOpens(t, a.dir.path, move.StoreID)

	// Node c has the module in its -m flag. It hands the module to another data dir, from where the module returns to b.
	far := Open(t.TempDir(), Node{Name: "far"}, "test")
	move = Record{ID: "m2", Module: "order", From: "c", To: "far", StoreID: move.StoreID, Kind: KindCopy}
	runMove(t, c, far, move)
	placed([]string{"user"}, nil)
	runMove(t, far, b, reverseMove(move))
	placed([]string{"user"}, []string{"order"})
	require.Empty(t, startNode(t, c).Modules)
	require.Equal(t, []string{"order"}, startNode(t, journalOfOtherNode(a, "d", "host-a", "order")).Modules, "the data is back, and the lock decides")

	require.NoError(t, a.ForceTakeOver(t.Context(), Record{ID: "m3", Module: "order", StoreID: move.StoreID, Kind: KindLock}))
	placed(programModules, nil)
	requireOpens(t, a.dir.path, move.StoreID)
}

func TestWithoutFiles(t *testing.T) {
	t.Parallel()
	a := Open(t.TempDir(), nodeA, "test")
	b, replica := journalOfOtherNode(a, "b", "host-a"), journalOfOtherNode(a, "replica", "host-a")
	require.NoError(t, replica.ForceTakeOver(t.Context(), Record{ID: "m0", Module: "order", Kind: KindNoFiles}))
	move := Record{ID: "m1", Module: "order", From: "a", To: "b", Kind: KindNoFiles}
	require.NoError(t, b.MarkCopyComplete(move))
	require.Empty(t, startNode(t, b).Modules)
	runMove(t, a, b, move)
	require.Equal(t, []string{"user"}, startNode(t, a).Modules)
	for _, n := range []*Journal{b, replica, journalOfOtherNode(a, "c", "host-a", "order")} {
		require.Equal(t, []string{"order"}, startNode(t, n).Modules, n.self.Name)
	}
}

func TestRecordsAreOverridden(t *testing.T) {
	t.Parallel()
	t.Run("by --new-store", func(t *testing.T) {
		t.Parallel()
		a, _, _ := journalsAfterMove(t)
		require.Equal(t, programModules, startNode(t, a, "order").Modules)
		require.Equal(t, programModules, startNode(t, a).Modules)
	})
	t.Run("by another store, as a restore puts there", func(t *testing.T) {
		t.Parallel()
		a, b, move := journalsAfterMove(t)
		receiveCopy(t, a, b, reverseMove(move))
		id, _, err := openStore(t, a.dir.path, true)
		require.NoError(t, err)
		require.ErrorContains(t, a.TakeOver(reverseMove(move).ID), "has data of order already")
		require.Equal(t, Placement{Modules: programModules}, startNode(t, a))
		aside, err := filepath.Glob(filepath.Join(a.dir.path, store.ReplacedPrefix+"*", "order.db"))
		require.NoError(t, err)
		require.Len(t, aside, 1, "the whole copy is not thrown away")
		require.FileExists(t, a.dir.leftBehindCopyPath("order"))
		got, _, err := openStore(t, a.dir.path, false)
		require.NoError(t, err)
		require.Equal(t, id, got)
	})
	t.Run("not by the old file", func(t *testing.T) {
		t.Parallel()
		a, _, _ := journalsAfterMove(t)
		require.NoError(t, os.Rename(a.dir.leftBehindCopyPath("order"), a.dir.databasePath("order")))
		require.Equal(t, []string{"user"}, startNode(t, a).Modules)
		require.NoError(t, Restore(a.dir.path, "test", nil, programModules))
		require.Equal(t, programModules, startNode(t, a).Modules)
	})
	t.Run("by db copy, after a move on a server", func(t *testing.T) {
		t.Parallel()
		a, move := newSourceJournal(t)
		require.NoError(t, a.HandOver(Record{ID: move.ID, Module: "order", From: "a", To: "b", Kind: KindNoFiles}))
		require.NoError(t, Restore(a.dir.path, "test", nil, []string{"order"}))
		require.Equal(t, programModules, startNode(t, a).Modules)
	})
	t.Run("by backup --move", func(t *testing.T) {
		t.Parallel()
		_, b, _ := journalsAfterMove(t)
		_, _, err := backup.TakeStopped(t.Context(), backup.Params{To: filepath.Join(t.TempDir(), "backup"), Log: discardLog},
			backup.StoppedModules{DataDir: b.dir.path, Modules: []string{"order"}, Move: true})
		require.NoError(t, err)
		require.Empty(t, startNode(t, b).Modules)
	})
	t.Run("by the cluster", func(t *testing.T) {
		t.Parallel()
		_, b, _ := journalsAfterMove(t)
		require.NoError(t, b.MarkRefusedByCluster([]string{"order"}))
		p := startNode(t, b)
		require.Empty(t, p.Modules)
		require.Len(t, p.Refused, 1)
		require.Equal(t, []string{"order"}, startNode(t, b, "order").Modules)
		require.NoError(t, b.MarkRefusedByCluster([]string{"order"}))
		require.NoError(t, Restore(b.dir.path, "test", nil, []string{"order"}))
		require.Equal(t, []string{"order"}, startNode(t, b).Modules)
	})
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	a, move := newSourceJournal(t)
	b := Open(t.TempDir(), nodeB, "test")
	_, err := a.CreateIncomingFile("order")
	require.ErrorContains(t, err, "has data of order already")
	require.ErrorAs(t, b.ForceTakeOver(t.Context(), Record{ID: "f", Module: "order", Kind: KindCopy}), new(*exit.Error))
	require.Error(t, b.MarkCopyComplete(move), "nothing has arrived")

	in, err := b.CreateIncomingFile("order")
	require.NoError(t, err)
	twin := journalOfOtherNode(b, "twin", "host-b")
	_, err = twin.CreateIncomingFile("order")
	require.ErrorAs(t, err, new(*disk.LockedError))
	startNode(t, twin)
	require.FileExists(t, in.Name(), "a node that starts leaves the copy of another alone")
	_, err = in.WriteString("not a database, but long enough to be taken for one")
	require.NoError(t, err)
	require.NoError(t, b.MarkCopyComplete(move))
	require.NoError(t, in.Close())
	require.ErrorContains(t, b.CheckCanReceive("order"), "has a complete copy of order from an earlier move")
	require.ErrorIs(t, b.ForceTakeOver(t.Context(), Record{ID: "f", Module: "order", Kind: KindCopy}), errCopyUnusable)
	require.Len(t, startNode(t, b).Unfinished, 1, "it is as it was")

	lock, err := disk.Acquire(store.LockFile(a.dir.path, "order"), disk.ThisProcess("c"))
	require.NoError(t, err)
	require.ErrorAs(t, a.HandOver(move), new(*disk.LockedError))
	require.NoError(t, lock.Release())
	move.StoreID = "another"
	require.ErrorContains(t, a.HandOver(move), "and not another")
	require.Empty(t, ownRecords(t, a))
}

// TestRestore checks that restored nodes run the right modules with their old flags, even under new host names.
func TestRestore(t *testing.T) {
	t.Parallel()
	a, b, move := journalsAfterMove(t)
	saved := func(b *Journal) (back Records) {
		text, err := json.Marshal(ownRecords(t, b))
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, &back))
		return back
	}
	a2 := Open(t.TempDir(), Node{Name: "a2", Host: "new", FlagModules: programModules}, "test")
	require.NoError(t, Restore(a2.dir.path, "test", saved(a), []string{"user"}))
	require.Equal(t, []string{"user"}, startNode(t, a2).Modules)
	_, _, err := openStore(t, a2.dir.path, false)
	require.ErrorAs(t, err, new(*store.LostStoreError), "an earlier release makes no empty store")

	b2 := Open(t.TempDir(), Node{Name: "b2", Host: "new"}, "test")
	require.NoError(t, Restore(b2.dir.path, "test", saved(b), nil))
	require.Empty(t, ownRecords(t, journalOfOtherNode(b2, "b", "")), "order was left out of the restore")
	_, _, err = openStore(t, b2.dir.path, true)
	require.NoError(t, err)
	require.NoError(t, Restore(b2.dir.path, "test", saved(b), []string{"order"}))
	require.Equal(t, []string{"order"}, startNode(t, b2).Modules)

	before := saved(a)
	runMove(t, b, a, reverseMove(move))
	require.NoError(t, Restore(a.dir.path, "test", before, []string{"user"}))
	require.Equal(t, programModules, startNode(t, a).Modules, "the data dir knows more than the backup")
}

func TestFormat(t *testing.T) {
	t.Parallel()
	all, err := Read("testdata/format1")
	require.NoError(t, err)
	require.Equal(t, []string{"gateway", "registry"}, all.Placement(Node{Name: "a", FlagModules: []string{"gateway", "order"}}, []string{"registry"}).Modules)
	require.Len(t, all.Unfinished(), 1)
	require.True(t, all.HasTakenOver("m0"))

	dir := t.TempDir()
	for text, want := range map[string]string{
		`{"format":2,"release":"9.0"}`: "written by release 9.0",
		`{"moves":[{"id":"m","module":"../x","kind":"lock","state":"taken","node":{"name":"a"}}]}`: "is not a module's name",
		`{"moves":[{"id":"m","module":"x","kind":"lock","state":"lent","node":{"name":"a"}}]}`:     "unknown state",
		`{"moves":`: "unexpected end",
	} {
		require.NoError(t, formats.Replace(filepath.Join(dir, FileName), []byte(text)))
		_, err := Open(dir, nodeA, "test").Start(t.Context(), StartParams{Log: discardLog})
		require.ErrorContains(t, err, want)
	}
}
