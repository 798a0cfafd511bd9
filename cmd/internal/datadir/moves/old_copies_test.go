package moves

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/storage"
)

// TestTheCopyOfAReplacedStoreStays has b keep a newer copy than the one from which a is forced.
func TestTheCopyOfAReplacedStoreStays(t *testing.T) {
	t.Parallel()
	a, b, first := moved(t)
	hand(t, b, Open(t.TempDir(), Node{Name: "c"}, "test"), Record{ID: "m2", Module: "order", From: "b", To: "c", StoreID: first.StoreID, Kind: Copy})
	newer, err := os.ReadFile(b.dir.moved("order"))
	require.NoError(t, err)
	require.NoError(t, a.Force(t.Context(), Record{ID: "f", Module: "order", Kind: Copy}))
	forced, _ := records(t, a).Last("order")

	move := Record{ID: "m3", Module: "order", From: "a", To: "b", StoreID: forced.StoreID, Kind: Copy}
	hand(t, a, b, move)
	start(t, b)
	require.FileExists(t, b.dir.moved("order"))

	hand(t, b, a, back(move))
	aside, err := filepath.Glob(filepath.Join(b.dir.path, storage.ReplacedPrefix+"*", "order.db"))
	require.NoError(t, err)
	require.Len(t, aside, 1)
	kept, err := os.ReadFile(aside[0])
	require.NoError(t, err)
	require.Equal(t, newer, kept)
	require.NoFileExists(t, a.dir.moved("order"), "that was a copy of the store that has come back")
}

func TestAFileThatIsARelativeLink(t *testing.T) {
	t.Parallel()
	a, move := source(t)
	require.NoError(t, os.Mkdir(filepath.Join(a.dir.path, "disk2"), 0o700))
	require.NoError(t, os.Rename(a.dir.live("order"), filepath.Join(a.dir.path, "disk2", "order.db")))
	require.NoError(t, os.Symlink(filepath.Join("disk2", "order.db"), a.dir.live("order")))
	require.NoError(t, a.Give(move))
	require.NoError(t, a.Force(t.Context(), Record{ID: "f", Module: "order", Kind: Copy}))
	_, _, err := open(t, a.dir.path, false)
	require.NoError(t, err)
}
