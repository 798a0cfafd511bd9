package sqlite_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
)

const (
	opens    = "opens as it was"
	anew     = "is made anew"
	taken    = "is taken as it is"
	isLost   = "lost"
	isOther  = "other"
	isBroken = "corrupt"
)

// TestLostAndOtherStores covers every combination of the record, the file on disk and Params.NewStore.
func TestLostAndOtherStores(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	missing := func(t *testing.T, path string) { require.NoError(t, os.Remove(path)) }
	empty := func(t *testing.T, path string) { require.NoError(t, os.Truncate(path, 0)) }
	oneByte := func(t *testing.T, path string) { require.NoError(t, os.WriteFile(path, []byte{0}, 0o600)) }
	unused := func(t *testing.T, path string) {
		require.NoError(t, os.Remove(path))
		makeFile(t, path, "CREATE TABLE t (n INTEGER)", "DROP TABLE t")
	}
	same := func(*testing.T, string) {}
	other := func(t *testing.T, path string) {
		p := storagetest.Params(t.TempDir())
		storagetest.ClosedStore(t, p)
		require.NoError(t, os.Rename(filepath.Join(p.Dir, "order.db"), path))
	}
	garbage := func(t *testing.T, path string) {
		require.NoError(t, os.WriteFile(path, make([]byte, 8192), 0o600))
	}
	for name, test := range map[string]struct {
		file func(t *testing.T, path string)
		// What comes of it when nothing is remembered, when the store is, and then with NewStore.
		unknown, known, allowed string
	}{
		"missing":        {missing, anew, isLost, anew},
		"empty":          {empty, anew, isLost, anew},
		"a single byte":  {oneByte, anew, isLost, anew},
		"never used":     {unused, anew, isLost, anew},
		"the same":       {same, opens, opens, opens},
		"another":        {other, taken, isOther, taken},
		"not a database": {garbage, isBroken, isBroken, isBroken},
	} {
		for column, want := range map[string]string{"unknown": test.unknown, "known": test.known, "allowed": test.allowed} {
			t.Run(name+", "+column, func(t *testing.T) {
				t.Parallel()
				p := storagetest.Params(t.TempDir())
				id := storagetest.ClosedStore(t, p)
				path := filepath.Join(p.Dir, "order.db")
				test.file(t, path)
				if column == "unknown" {
					require.NoError(t, os.Remove(filepath.Join(p.Dir, "order.store")))
				}
				p.NewStore = column == "allowed"
				requireOutcome(t, p, id, want)
			})
		}
	}
}

func requireOutcome(t *testing.T, p moduledb.Params, id, want string) {
	t.Helper()
	path := filepath.Join(p.Dir, "order.db")
	before := contents(t, p.Dir)
	s := storagetest.NewStore(t, p)
	err := s.Open(t.Context())
	var lost *store.LostStoreError
	var other *store.OtherStoreError
	var corrupt *store.CorruptError
	switch want {
	case opens, anew, taken:
		require.NoError(t, err)
		all := s.All(t, t.Context())
		require.NoError(t, s.Close(t.Context()))
		require.Equal(t, s.StoreID(), recordedID(t, p.Dir))
		require.Equal(t, want == opens, s.StoreID() == id)
		require.Equal(t, want != anew, len(all) > 0)
		p.NewStore = false
		require.Equal(t, s.StoreID(), reopenAndClose(t, p), "from now on it is the one that is known")
		return
	case isLost:
		require.ErrorAs(t, err, &lost)
		require.Equal(t, []any{"order", path, id, false}, []any{lost.Module, lost.Path, lost.StoreID, lost.Journal})
	case isOther:
		require.ErrorAs(t, err, &other)
		require.Equal(t, []string{"order", path, id}, []string{other.Module, other.Path, other.Known})
		require.NotEqual(t, id, other.StoreID)
		require.ErrorContains(t, err, other.StoreID)
	case isBroken:
		require.ErrorAs(t, err, &corrupt)
		require.Equal(t, []string{"order", path}, []string{corrupt.Module, corrupt.Path})
	}
	require.ErrorIs(t, err, store.ErrCorrupt)
	require.ErrorContains(t, err, path)
	require.NotEmpty(t, s.Stats().Corrupt)
	require.Equal(t, before, contents(t, p.Dir), "nothing is made and nothing is touched")
}

// TestLostStoreWithItsJournal checks that no new store is ever created beside the journal of a lost one, which holds the last commits.
func TestLostStoreWithItsJournal(t *testing.T) {
	t.Parallel()
	p, path := crashedStore(t)
	storagetest.OpenStore(t, p).Close(t.Context())
	whole := storagetest.MustRead(t, path)
	require.NoError(t, os.Rename(path, path+".aside"))
	require.NoError(t, os.WriteFile(path+"-wal", []byte("journal"), 0o600))
	var lost *store.LostStoreError
	require.ErrorAs(t, storagetest.NewStore(t, p).Open(t.Context()), &lost)
	require.True(t, lost.Journal)
	require.ErrorContains(t, lost, "beside its journal")
	anyStore := p
	anyStore.NewStore = true
	err := storagetest.NewStore(t, anyStore).Open(t.Context())
	var corrupt *store.CorruptError
	require.ErrorAs(t, err, &corrupt)
	require.ErrorContains(t, err, "move the journal away too")
	require.NoFileExists(t, path)

	require.NoError(t, os.Remove(path+"-wal"))
	require.NoError(t, os.WriteFile(path, whole, 0o600))
	require.Contains(t, storagetest.OpenStore(t, p).All(t, t.Context()), "journalled", "it is put back")
}

// A file on another disk vanishes with the disk, and the link that stays must not become an empty store.
func TestLostStoreBehindALink(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "order.db")
	p := linkedStore(t, path)
	storagetest.ClosedStore(t, p)
	require.NoError(t, os.Rename(path, path+".aside"))
	var lost *store.LostStoreError
	require.ErrorAs(t, storagetest.NewStore(t, p).Open(t.Context()), &lost)
	require.ErrorContains(t, lost, "is its disk mounted?")
	require.NoFileExists(t, path)
	require.NoError(t, os.Rename(path+".aside", path))
	storagetest.OpenStore(t, p)
}

// TestOtherStoreThatWasNotClosed uses another store whose process was killed, so that its identity may be only in the journal.
func TestOtherStoreThatWasNotClosed(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	storagetest.ClosedStore(t, p)
	from, _ := crashedStore(t)
	for _, name := range []string{"order.db", "order.db-wal"} {
		require.NoError(t, os.Rename(filepath.Join(from.Dir, name), filepath.Join(p.Dir, name)))
	}
	before := contents(t, p.Dir)
	var other *store.OtherStoreError
	require.ErrorAs(t, storagetest.NewStore(t, p).Open(t.Context()), &other)
	after := contents(t, p.Dir)
	delete(after, "order.db-shm") // an index of the journal, which readers make
	require.Equal(t, before, after)
	p.NewStore = true
	require.Contains(t, storagetest.OpenStore(t, p).All(t, t.Context()), "journalled")
}

// TestOtherStoreBehindARollbackJournal uses a rollback journal, which hides the identity until the writer has replayed it and checks again.
func TestOtherStoreBehindARollbackJournal(t *testing.T) {
	t.Parallel()
	_, path := filledStore(t)
	makeFile(t, path, "PRAGMA journal_mode = DELETE")
	p := storagetest.Params(t.TempDir())
	storagetest.ClosedStore(t, p)
	makeHotJournal(t, path, filepath.Join(p.Dir, "order.db"))
	var other *store.OtherStoreError
	require.ErrorAs(t, storagetest.NewStore(t, p).Open(t.Context()), &other)
	p.NewStore = true
	require.Len(t, storagetest.OpenStore(t, p).All(t, t.Context()), 300)
}

// TestFirstStartThatIsKilled kills a first start at any point. The files that it leaves must never be reported as a lost store.
func TestFirstStartThatIsKilled(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(t *testing.T, dir string){
		"before the file": func(t *testing.T, dir string) {
			require.NoError(t, os.Remove(filepath.Join(dir, "order.db")))
		},
		"before the identity": func(t *testing.T, dir string) {
			require.NoError(t, os.Truncate(filepath.Join(dir, "order.db"), 0))
		},
		"before the note": func(*testing.T, string) {},
		"amid the note": func(t *testing.T, dir string) {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "order.store.new"), []byte("{"), 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := storagetest.Params(t.TempDir())
			storagetest.ClosedStore(t, p)
			require.NoError(t, os.Remove(filepath.Join(p.Dir, "order.store")))
			leave(t, p.Dir)
			s := storagetest.OpenStore(t, p)
			require.Equal(t, s.StoreID(), recordedID(t, p.Dir))
		})
	}
}
