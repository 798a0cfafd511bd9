package sqlite_test

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
)

func TestNewRefuses(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(*moduledb.Params){
		"no module":     func(p *moduledb.Params) { p.Module = "" },
		"a path":        func(p *moduledb.Params) { p.Module = "../order" },
		"no dir":        func(p *moduledb.Params) { p.Dir = "" },
		"no migrations": func(p *moduledb.Params) { p.Migrations = nil },
		"no logger":     func(p *moduledb.Params) { p.Log = nil },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := storagetest.Params(filepath.Join(t.TempDir(), "data"))
			spoil(&p)
			_, err := moduledb.New(p)
			require.Error(t, err)
		})
	}
}

func TestNewTouchesNothing(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	storagetest.NewStore(t, storagetest.Params(dir))
	require.NoDirExists(t, dir)
}

func TestFilesAreTheOwnersOnly(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "an odd näme?", "100% #1 +&=")
	s := storagetest.OpenStore(t, storagetest.Params(dir))
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	s.All(t, t.Context())
	info, err := os.Stat(dir)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o700), info.Mode().Perm())
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	var names []string
	for _, f := range files {
		info, err := f.Info()
		require.NoError(t, err)
		require.Zero(t, info.Mode().Perm()&0o077, f.Name())
		names = append(names, f.Name())
	}
	require.Equal(t, []string{"order.db", "order.db-shm", "order.db-wal", "order.lock", "order.store", "tmp"}, names)
}

func TestStoreIDStays(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := storagetest.NewStore(t, storagetest.Params(dir))
	require.Empty(t, s.StoreID())
	require.NoError(t, s.Open(t.Context()))
	id := s.StoreID()
	parsed, err := uuid.Parse(id)
	require.NoError(t, err)
	require.Equal(t, uuid.Version(7), parsed.Version())
	require.Equal(t, "order", s.Module())
	require.NoError(t, s.Close(t.Context()))

	require.Equal(t, id, storagetest.OpenStore(t, storagetest.Params(dir)).StoreID())
	require.NotEqual(t, id, storagetest.OpenStore(t, storagetest.Params(t.TempDir())).StoreID())
}

func TestFileOfAnotherModule(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := storagetest.NewStore(t, storagetest.Params(dir))
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	require.NoError(t, s.Close(t.Context()))
	path := filepath.Join(dir, "user.db")
	require.NoError(t, os.Rename(filepath.Join(dir, "order.db"), path))
	before := storagetest.MustRead(t, path)

	p := storagetest.Params(dir)
	p.Module = "user"
	err := storagetest.NewStore(t, p).Open(t.Context())
	var foreign *store.ForeignError
	require.ErrorAs(t, err, &foreign)
	require.Equal(t, &store.ForeignError{Path: path, Module: "user", Owner: "order"}, foreign)
	require.ErrorContains(t, err, "store of module order, not of module user")
	require.Equal(t, before, storagetest.MustRead(t, path))
}

func TestFileOfAnotherProgram(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "order.db")
	makeFile(t, path, "CREATE TABLE bookmarks (url TEXT)")
	before := storagetest.MustRead(t, path)
	err := storagetest.NewStore(t, storagetest.Params(dir)).Open(t.Context())
	var foreign *store.ForeignError
	require.ErrorAs(t, err, &foreign)
	require.ErrorContains(t, err, "some other program")
	require.Equal(t, before, storagetest.MustRead(t, path))
}

func TestFailedOpenLeavesNothingHeld(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	broken := p
	broken.Migrations = fstest.MapFS{"00001_bad.sql": storagetest.Migration("CREATE TABEL notes (id TEXT)")}
	s := storagetest.NewStore(t, broken)
	require.ErrorContains(t, s.Open(t.Context()), "migrate")
	require.Error(t, s.Insert(t.Context(), "a", "1"))
	require.NoError(t, storagetest.OpenStore(t, p).Insert(t.Context(), "a", "1"), "nothing is locked and the file is whole")
	require.NoError(t, s.Close(t.Context()))
}

func TestOpenTwice(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	require.ErrorContains(t, s.Open(t.Context()), "opened before")
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
}

func TestOpenWithAnEndedContext(t *testing.T) {
	t.Parallel()
	s := storagetest.NewStore(t, storagetest.Params(t.TempDir()))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, s.Open(ctx), context.Canceled)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Close(t.Context()))
}

// makeFile creates a database file without using package storage.
func makeFile(t *testing.T, path string, statements ...string) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	for _, s := range statements {
		_, err := db.ExecContext(t.Context(), s)
		require.NoError(t, err)
	}
}

// makeHotJournal copies the file in the middle of a transaction that has already spilled into it, as a crash would
// leave it.
func makeHotJournal(t *testing.T, from, to string) {
	t.Helper()
	db, err := sql.Open("sqlite", from)
	require.NoError(t, err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	for _, s := range []string{"PRAGMA cache_size = 2", "BEGIN", "DELETE FROM notes"} {
		_, err := db.ExecContext(t.Context(), s)
		require.NoError(t, err)
	}
	require.NoError(t, os.WriteFile(to, storagetest.MustRead(t, from), 0o600))
	require.NoError(t, os.WriteFile(to+"-journal", storagetest.MustRead(t, from+"-journal"), 0o600))
	_, err = db.ExecContext(t.Context(), "ROLLBACK")
	require.NoError(t, err)
}
