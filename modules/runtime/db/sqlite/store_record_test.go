package sqlite_test

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
)

// recordedID returns the id of the store that the data dir has recorded, or "" if there is none.
func recordedID(t *testing.T, dir string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "order.store"))
	if os.IsNotExist(err) {
		return ""
	}
	require.NoError(t, err)
	var n struct {
		Module  string    `json:"module"`
		StoreID string    `json:"store_id"`
		Since   time.Time `json:"since"`
	}
	require.NoError(t, json.Unmarshal(text, &n))
	require.Equal(t, "order", n.Module)
	require.WithinDuration(t, time.Now(), n.Since, time.Minute)
	return n.StoreID
}

// contents returns what every file below dir holds.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			all[name] = string(storagetest.MustRead(t, filepath.Join(dir, name)))
		}
		return err
	}))
	return all
}

func TestStoreIsRecorded(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	id := storagetest.ClosedStore(t, p)
	require.Equal(t, id, recordedID(t, p.Dir))
	before := contents(t, p.Dir)
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Close(t.Context()))
	require.Equal(t, before["order.store"], contents(t, p.Dir)["order.store"], "not written again")

	p.NewStore = true
	require.Equal(t, id, storagetest.OpenStore(t, p).StoreID(), "the store that is known is no other one")
	require.Equal(t, before["order.store"], contents(t, p.Dir)["order.store"])
}

// TestLeftoverOfARecord checks that a temporary record file from a crash is replaced, and that a link of that name is not followed.
func TestLeftoverOfARecord(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(t *testing.T, path, other string){
		"torn":   func(t *testing.T, path, _ string) { require.NoError(t, os.WriteFile(path, []byte(`{"mod`), 0o600)) },
		"a link": func(t *testing.T, path, other string) { require.NoError(t, os.Symlink(other, path)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := storagetest.Params(t.TempDir())
			other := filepath.Join(t.TempDir(), "letter.txt")
			require.NoError(t, os.WriteFile(other, []byte("dear"), 0o600))
			leave(t, filepath.Join(p.Dir, "order.store.new"), other)
			id := storagetest.ClosedStore(t, p)
			require.Equal(t, id, recordedID(t, p.Dir))
			require.NoFileExists(t, filepath.Join(p.Dir, "order.store.new"))
			require.Equal(t, "dear", string(storagetest.MustRead(t, other)))
		})
	}
}

// TestFailedOpenRecordsNothing checks that only a successful Open records the store, so that a store whose first start failed can be
// created again.
func TestFailedOpenRecordsNothing(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	broken := p
	broken.Migrations = fstest.MapFS{"00001_bad.sql": storagetest.Migration("CREATE TABEL notes (id TEXT)")}
	require.Error(t, storagetest.NewStore(t, broken).Open(t.Context()))
	require.Empty(t, recordedID(t, p.Dir))
	require.NoError(t, os.Remove(filepath.Join(p.Dir, "order.db")))
	storagetest.ClosedStore(t, p)
}

func TestUnreadableRecord(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"empty": "", "torn": `{"module":"order","sto`, "no JSON of ours": `[]`,
		"another module's": `{"module":"user","store_id":"x"}`, "no store": `{"module":"order"}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := storagetest.Params(t.TempDir())
			id := storagetest.ClosedStore(t, p)
			path := filepath.Join(p.Dir, "order.store")
			require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
			before := contents(t, p.Dir)
			err := storagetest.NewStore(t, p).Open(t.Context())
			require.NotErrorIs(t, err, store.ErrCorrupt, "the data may be well")
			require.ErrorContains(t, err, path)
			require.ErrorContains(t, err, "if order.db is the right file, remove the record")
			require.Equal(t, before, contents(t, p.Dir))

			require.NoError(t, os.Remove(path))
			require.Equal(t, id, reopenAndClose(t, p))
			require.Equal(t, id, recordedID(t, p.Dir))
			require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
			p.NewStore = true
			require.Equal(t, id, reopenAndClose(t, p))
			require.Equal(t, id, recordedID(t, p.Dir))
		})
	}
}

// reopenAndClose opens and closes an existing store, and returns its id.
func reopenAndClose(t *testing.T, p moduledb.Params) string {
	t.Helper()
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Close(t.Context()))
	return s.StoreID()
}

// TestRecordThatCannotBeWritten checks that Open succeeds without writing the record, unless the existing record names another store.
func TestRecordThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	log, text := storagetest.BufferLogger()
	p.Log = log
	inTheWay := filepath.Join(p.Dir, "order.store.new", "x")
	require.NoError(t, os.MkdirAll(inTheWay, 0o700))
	id := storagetest.ClosedStore(t, p)
	require.Contains(t, text.String(), "the next start will not notice")
	require.Empty(t, recordedID(t, p.Dir))

	require.NoError(t, os.WriteFile(filepath.Join(p.Dir, "order.store"), []byte(`{"module":"order","store_id":"other"}`), 0o600))
	p.NewStore = true
	require.ErrorContains(t, storagetest.NewStore(t, p).Open(t.Context()), "record the store of module order")
	require.NoError(t, os.RemoveAll(filepath.Dir(inTheWay)))
	require.Equal(t, id, reopenAndClose(t, p))
	require.Equal(t, id, recordedID(t, p.Dir))
}
