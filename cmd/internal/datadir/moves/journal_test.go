package moves

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
	"holon/modules/storage/backup"
	"holon/transport/formats"
)

// moved returns two data dirs between which order has moved from a to b.
func moved(t *testing.T) (a, b *Journal, move Record) {
	t.Helper()
	a, move = source(t)
	b = Open(t.TempDir(), nodeB, "test")
	hand(t, a, b, move)
	return a, b, move
}

// other returns the book of another node in the same data dir.
func other(b *Journal, name, host string, flags ...string) *Journal {
	return Open(b.dir.path, Node{Name: name, Host: host, Flags: flags}, "test")
}

func TestStartWithoutMovesWritesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p, err := Open(dir, nodeA, "test").Start(t.Context(), StartParams{Known: program, Log: quiet})
	require.NoError(t, err)
	require.Equal(t, Placement{Placed: program}, p)
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, entries)
}

func TestOldFlags(t *testing.T) {
	t.Parallel()
	a, b, move := moved(t)
	p := start(t, a)
	require.Equal(t, []string{"user"}, p.Placed)
	require.Regexp(t, `^order moved to node b at .*, and does not run here$`, p.Lines()[0])
	require.Empty(t, start(t, other(a, "c", "host-a", "order")).Placed, "data that was given away opens on no node of the data dir")
	p = start(t, b)
	require.Equal(t, []string{"order"}, p.Placed)
	require.Contains(t, p.Lines()[0], "order came here from node a")
	requireOpens(t, b.dir.path, move.StoreID)

	p = start(t, other(b, "twin", "host-b"))
	require.Empty(t, p.Placed, "another node of the machine")
	require.Len(t, p.Stranded, 1)
	running, err := datadir.LockNamedNodeDir(b.dir.path, "b")
	require.NoError(t, err)
	require.True(t, other(b, "twin", "host-b").SharesDir("b"))
	require.False(t, a.SharesDir("b"))
	require.Empty(t, start(t, other(b, "second", "host-c")).Placed, "another container on the volume, while b runs")
	require.NoError(t, running.Release())
	require.Empty(t, start(t, other(b, "second", "host-c")).Placed, "it has been here before")
	require.Equal(t, []string{"user"}, start(t, other(b, "third", "host-d", "user")).Placed, "it has other flags")

	anew := other(b, "anew", "host-e")
	preview, err := anew.Preview(program)
	require.NoError(t, err)
	require.Equal(t, []string{"order"}, preview.Placed)
	require.Equal(t, []string{"order"}, start(t, anew).Placed, "the container was made anew")
	require.True(t, records(t, anew).Took(move.ID))
	require.Empty(t, start(t, b).Placed)

	move = back(move)
	hand(t, anew, a, move)
	require.Equal(t, Placement{Placed: program}, start(t, a))
	require.Empty(t, start(t, anew).Lines())
	require.True(t, records(t, anew).Took("m1"), "for a source that asks late")
}

func TestOneDataDir(t *testing.T) {
	t.Parallel()
	a, move := source(t)
	b, c := other(a, "b", "host-a"), other(a, "c", "host-a", "order")
	placed := func(want ...[]string) {
		t.Helper()
		for i, n := range []*Journal{a, b} {
			require.ElementsMatch(t, want[i], start(t, n).Placed, n.self.Name)
		}
	}
	move.Kind = Lock
	hand(t, a, b, move)
	placed([]string{"user"}, []string{"order"})
	requireOpens(t, a.dir.path, move.StoreID)

	// A node that has the module by its flags gives it to another data dir, from where it returns to b.
	far := Open(t.TempDir(), Node{Name: "far"}, "test")
	move = Record{ID: "m2", Module: "order", From: "c", To: "far", StoreID: move.StoreID, Kind: Copy}
	hand(t, c, far, move)
	placed([]string{"user"}, nil)
	hand(t, far, b, back(move))
	placed([]string{"user"}, []string{"order"})
	require.Empty(t, start(t, c).Placed)
	require.Equal(t, []string{"order"}, start(t, other(a, "d", "host-a", "order")).Placed, "the data is back, and the lock decides")

	require.NoError(t, a.Force(t.Context(), Record{ID: "m3", Module: "order", StoreID: move.StoreID, Kind: Lock}))
	placed(program, nil)
	requireOpens(t, a.dir.path, move.StoreID)
}

func TestWithoutFiles(t *testing.T) {
	t.Parallel()
	a := Open(t.TempDir(), nodeA, "test")
	b, replica := other(a, "b", "host-a"), other(a, "replica", "host-a")
	require.NoError(t, replica.Force(t.Context(), Record{ID: "m0", Module: "order", Kind: NoFiles}))
	move := Record{ID: "m1", Module: "order", From: "a", To: "b", Kind: NoFiles}
	require.NoError(t, b.Whole(move))
	require.Empty(t, start(t, b).Placed)
	hand(t, a, b, move)
	require.Equal(t, []string{"user"}, start(t, a).Placed)
	for _, n := range []*Journal{b, replica, other(a, "c", "host-a", "order")} {
		require.Equal(t, []string{"order"}, start(t, n).Placed, n.self.Name)
	}
}

func TestOverruled(t *testing.T) {
	t.Parallel()
	t.Run("by --new-store", func(t *testing.T) {
		t.Parallel()
		a, _, _ := moved(t)
		require.Equal(t, program, start(t, a, "order").Placed)
		require.Equal(t, program, start(t, a).Placed)
	})
	t.Run("by another store, as a restore puts there", func(t *testing.T) {
		t.Parallel()
		a, b, move := moved(t)
		receive(t, a, b, back(move))
		id, _, err := open(t, a.dir.path, true)
		require.NoError(t, err)
		require.ErrorContains(t, a.Take(back(move).ID), "has data of order already")
		require.Equal(t, Placement{Placed: program}, start(t, a))
		aside, err := filepath.Glob(filepath.Join(a.dir.path, storage.ReplacedPrefix+"*", "order.db"))
		require.NoError(t, err)
		require.Len(t, aside, 1, "the whole copy is not thrown away")
		require.FileExists(t, a.dir.moved("order"))
		got, _, err := open(t, a.dir.path, false)
		require.NoError(t, err)
		require.Equal(t, id, got)
	})
	t.Run("not by the old file", func(t *testing.T) {
		t.Parallel()
		a, _, _ := moved(t)
		require.NoError(t, os.Rename(a.dir.moved("order"), a.dir.live("order")))
		require.Equal(t, []string{"user"}, start(t, a).Placed)
		require.NoError(t, Restore(a.dir.path, "test", nil, program))
		require.Equal(t, program, start(t, a).Placed)
	})
	t.Run("by db copy, after a move on a server", func(t *testing.T) {
		t.Parallel()
		a, move := source(t)
		require.NoError(t, a.Give(Record{ID: move.ID, Module: "order", From: "a", To: "b", Kind: NoFiles}))
		require.NoError(t, Restore(a.dir.path, "test", nil, []string{"order"}))
		require.Equal(t, program, start(t, a).Placed)
	})
	t.Run("by backup --move", func(t *testing.T) {
		t.Parallel()
		_, b, _ := moved(t)
		_, _, err := backup.TakeStopped(t.Context(), backup.Params{To: filepath.Join(t.TempDir(), "backup"), Log: quiet},
			backup.StoppedModules{DataDir: b.dir.path, Modules: []string{"order"}, Move: true})
		require.NoError(t, err)
		require.Empty(t, start(t, b).Placed)
	})
	t.Run("by the cluster", func(t *testing.T) {
		t.Parallel()
		_, b, _ := moved(t)
		require.NoError(t, b.Refuse([]string{"order"}))
		p := start(t, b)
		require.Empty(t, p.Placed)
		require.Len(t, p.Refused, 1)
		require.Equal(t, []string{"order"}, start(t, b, "order").Placed)
		require.NoError(t, b.Refuse([]string{"order"}))
		require.NoError(t, Restore(b.dir.path, "test", nil, []string{"order"}))
		require.Equal(t, []string{"order"}, start(t, b).Placed)
	})
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	a, move := source(t)
	b := Open(t.TempDir(), nodeB, "test")
	_, err := a.Receive("order")
	require.ErrorContains(t, err, "has data of order already")
	require.ErrorAs(t, b.Force(t.Context(), Record{ID: "f", Module: "order", Kind: Copy}), new(*exit.Error))
	require.Error(t, b.Whole(move), "nothing has arrived")

	in, err := b.Receive("order")
	require.NoError(t, err)
	twin := other(b, "twin", "host-b")
	_, err = twin.Receive("order")
	require.ErrorAs(t, err, new(*storage.LockedError))
	start(t, twin)
	require.FileExists(t, in.Name(), "a node that starts leaves the copy of another alone")
	_, err = in.WriteString("not a database, but long enough to be taken for one")
	require.NoError(t, err)
	require.NoError(t, b.Whole(move))
	require.NoError(t, in.Close())
	require.ErrorContains(t, b.CanReceive("order"), "has a whole copy of order from an earlier move")
	require.ErrorIs(t, b.Force(t.Context(), Record{ID: "f", Module: "order", Kind: Copy}), errUnfit)
	require.Len(t, start(t, b).Waiting, 1, "it is as it was")

	lock, err := storage.Acquire(storage.LockFile(a.dir.path, "order"), storage.ThisProcess("c"))
	require.NoError(t, err)
	require.ErrorAs(t, a.Give(move), new(*storage.LockedError))
	require.NoError(t, lock.Release())
	move.StoreID = "another"
	require.ErrorContains(t, a.Give(move), "and not another")
	require.Empty(t, records(t, a))
}

// TestRestore holds that nodes whose disks were lost run the right modules with their old flags, also under other host names.
func TestRestore(t *testing.T) {
	t.Parallel()
	a, b, move := moved(t)
	saved := func(b *Journal) (back Records) {
		text, err := json.Marshal(records(t, b))
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, &back))
		return back
	}
	a2 := Open(t.TempDir(), Node{Name: "a2", Host: "new", Flags: program}, "test")
	require.NoError(t, Restore(a2.dir.path, "test", saved(a), []string{"user"}))
	require.Equal(t, []string{"user"}, start(t, a2).Placed)
	_, _, err := open(t, a2.dir.path, false)
	require.ErrorAs(t, err, new(*storage.LostStoreError), "an earlier release makes no empty store")

	b2 := Open(t.TempDir(), Node{Name: "b2", Host: "new"}, "test")
	require.NoError(t, Restore(b2.dir.path, "test", saved(b), nil))
	require.Empty(t, records(t, other(b2, "b", "")), "order was left out of the restore")
	_, _, err = open(t, b2.dir.path, true)
	require.NoError(t, err)
	require.NoError(t, Restore(b2.dir.path, "test", saved(b), []string{"order"}))
	require.Equal(t, []string{"order"}, start(t, b2).Placed)

	before := saved(a)
	hand(t, b, a, back(move))
	require.NoError(t, Restore(a.dir.path, "test", before, []string{"user"}))
	require.Equal(t, program, start(t, a).Placed, "the data dir knows more than the backup")
}

func TestFormat(t *testing.T) {
	t.Parallel()
	all, err := Read("testdata/format1")
	require.NoError(t, err)
	require.Equal(t, []string{"gateway", "registry"}, all.Place(Node{Name: "a", Flags: []string{"gateway", "order"}}, []string{"registry"}).Placed)
	require.Len(t, all.Unfinished(), 1)
	require.True(t, all.Took("m0"))

	dir := t.TempDir()
	for text, want := range map[string]string{
		`{"format":2,"release":"9.0"}`: "written by release 9.0",
		`{"moves":[{"id":"m","module":"../x","kind":"lock","state":"taken","node":{"name":"a"}}]}`: "is not a module's name",
		`{"moves":[{"id":"m","module":"x","kind":"lock","state":"lent","node":{"name":"a"}}]}`:     "unknown state",
		`{"moves":`: "unexpected end",
	} {
		require.NoError(t, formats.Replace(filepath.Join(dir, File), []byte(text)))
		_, err := Open(dir, nodeA, "test").Start(t.Context(), StartParams{Log: quiet})
		require.ErrorContains(t, err, want)
	}
}
