package moves

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/store"
)

// TestTheCopyOfAReplacedStoreStays forces the module onto node a from an old copy. Node b must keep its newer copy.
func TestTheCopyOfAReplacedStoreStays(t *testing.T) {
	t.Parallel()
	a, b, first := journalsAfterMove(t)
	runMove(t, b, Open(t.TempDir(), Node{Name: "c"}, "test"), Record{ID: "m2", Module: "order", From: "b", To: "c", StoreID: first.StoreID, Kind: KindCopy})
	newer, err := os.ReadFile(b.dir.leftBehindCopyPath("order"))
	require.NoError(t, err)
	require.NoError(t, a.ForceTakeOver(t.Context(), Record{ID: "f", Module: "order", Kind: KindCopy}))
	forced, _ := ownRecords(t, a).LastOfModule("order")

	move := Record{ID: "m3", Module: "order", From: "a", To: "b", StoreID: forced.StoreID, Kind: KindCopy}
	runMove(t, a, b, move)
	startNode(t, b)
	require.FileExists(t, b.dir.leftBehindCopyPath("order"))

	runMove(t, b, a, reverseMove(move))
	aside, err := filepath.Glob(filepath.Join(b.dir.path, store.ReplacedPrefix+"*", "order.db"))
	require.NoError(t, err)
	require.Len(t, aside, 1)
	kept, err := os.ReadFile(aside[0])
	require.NoError(t, err)
	require.Equal(t, newer, kept)
	require.NoFileExists(t, a.dir.leftBehindCopyPath("order"), "that was a copy of the store that has come back")
}

func TestAFileThatIsARelativeLink(t *testing.T) {
	t.Parallel()
	a, move := newSourceJournal(t)
	require.NoError(t, os.Mkdir(filepath.Join(a.dir.path, "disk2"), 0o700))
	require.NoError(t, os.Rename(a.dir.databasePath("order"), filepath.Join(a.dir.path, "disk2", "order.db")))
	require.NoError(t, os.Symlink(filepath.Join("disk2", "order.db"), a.dir.databasePath("order")))
	require.NoError(t, a.HandOver(move))
	require.NoError(t, a.ForceTakeOver(t.Context(), Record{ID: "f", Module: "order", Kind: KindCopy}))
	_, _, err := openStore(t, a.dir.path, false)
	require.NoError(t, err)
}
