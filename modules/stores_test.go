package modules_test

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/kernel"
)

// noteMigrations are the migrations of every toy.
var noteMigrations = fstest.MapFS{"00001_notes.sql": &fstest.MapFile{Data: []byte("-- +goose Up\nCREATE TABLE notes (id text);\n")}}

// toyWithStorage is a toy with a database.
func toyWithStorage(name string, migrations fs.FS) modules.Module {
	return toy(name, nil, modules.Database(migrations))
}

// cancellingFS ends a context as soon as the migrations are read.
type cancellingFS struct {
	fs.FS
	end context.CancelFunc
}

func (h cancellingFS) Open(name string) (fs.File, error) {
	h.end()
	return h.FS.Open(name)
}

// requireUnlocked requires that no process holds the module's lock.
func requireUnlocked(t *testing.T, dir, module string) {
	t.Helper()
	lock, err := disk.Acquire(filepath.Join(dir, module+".lock"), disk.ThisProcess("test"))
	require.NoError(t, err)
	require.NoError(t, lock.Release())
}

func TestStoresOpenAndClose(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := buildHost(t, dir, []modules.Module{toyWithStorage("b", noteMigrations), toyWithStorage("a", noteMigrations), toy("c", nil)})
	require.NoError(t, h.OpenStores(t.Context()))
	require.NoError(t, h.ClaimHomes(t.Context(), nil))
	require.NoError(t, h.Start(t.Context()))
	var names []string
	for _, s := range h.Stores() {
		names = append(names, s.Module())
		require.WithinDuration(t, time.Now(), s.Tenure().Since, time.Minute, "alone, it is at home at once")
		require.FileExists(t, filepath.Join(dir, s.Module()+".db"))
	}
	require.Equal(t, []string{"a", "b"}, names)
	require.Empty(t, h.Check(t.Context()))

	require.NoError(t, os.Remove(filepath.Join(dir, "b.db")))
	faults := hostFaults(t, h)
	require.Len(t, faults, 1, "only what is on this node, and only what is wrong")
	require.Error(t, faults["b"])

	require.NoError(t, h.Shutdown(t.Context()))
	require.NoError(t, h.CloseStores(t.Context()))
	require.NoError(t, h.CloseStores(t.Context()), "closing twice does nothing")
	requireUnlocked(t, dir, "a")
	requireUnlocked(t, dir, "b")
}

// hostFaults polls Host.Check until it reports a fault, because a database caches a successful check for a second.
func hostFaults(t *testing.T, h *kernel.Host) (faults map[string]error) {
	t.Helper()
	require.Eventually(t, func() bool {
		faults = h.Check(t.Context())
		return len(faults) > 0
	}, time.Minute, 20*time.Millisecond)
	return faults
}

func TestStoreThatFailsToOpen(t *testing.T) {
	t.Parallel()
	for what, spoil := range map[string]func(t *testing.T, dir string){
		"held by another": func(t *testing.T, dir string) {
			lock, err := disk.Acquire(filepath.Join(dir, "b.lock"), disk.ThisProcess("other"))
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, lock.Release()) })
		},
		"no database": func(t *testing.T, dir string) {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "b.db"), make([]byte, 4096), 0o600))
		},
		"a folder": func(t *testing.T, dir string) { require.NoError(t, os.Mkdir(filepath.Join(dir, "b.db"), 0o700)) },
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			spoil(t, dir)
			h := buildHost(t, dir, []modules.Module{toyWithStorage("a", noteMigrations), toyWithStorage("b", noteMigrations), toyWithStorage("c", noteMigrations)})
			require.ErrorContains(t, h.OpenStores(t.Context()), "store of module b")
			requireUnlocked(t, dir, "a")
			require.NoFileExists(t, filepath.Join(dir, "c.db"), "nor was a later one begun")
			require.NoError(t, h.CloseStores(context.WithoutCancel(t.Context())))
		})
	}
}

// A start that times out still releases its locks, because the process may try again.
func TestStoresWhenTheStartRunsOutOfTime(t *testing.T) {
	t.Parallel()
	ctx, end := context.WithCancel(t.Context())
	dir := t.TempDir()
	h := buildHost(t, dir, []modules.Module{toyWithStorage("a", noteMigrations), toyWithStorage("b", cancellingFS{noteMigrations, end})})
	err := h.OpenStores(ctx)
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "cannot open the store of module")
	requireUnlocked(t, dir, "a")
	requireUnlocked(t, dir, "b")
}
