package archive_test

import (
	"bytes"
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/superfly/ltx"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/archive/archivetest"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/modules/runtime/backup"
	"holon/transport/runtime/testkit/testenv"
)

func TestAllModulesRestoreToOneInstant(t *testing.T) {
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	w := archivetest.BeginGeneration(t, root, "shop", monday, nil, newShopStores(t)...)
	w.WriteRounds(5)
	w.WritePartialRound(1) // a crash during round 7
	w.Compact("order")

	copied := filepath.Join(t.TempDir(), "copy") // the copies get new modification times
	require.NoError(t, os.CopyFS(copied, os.DirFS(root.String())))
	newest := findRestorePoint(t, copied, time.Time{})
	require.Equal(t, archive.PointInTime{TXID: 6, At: w.TransactionTime(6)}, newest.Instant)
	require.True(t, newest.IsNewest)
	require.Equal(t, rowCountsOfBoth(5), fetchRowCounts(t, newest))
	for id := ltx.TXID(1); id <= 6; id++ {
		require.Equal(t, id, findRestorePoint(t, copied, w.TransactionTime(id)).Instant.TXID)
		require.Equal(t, id, findRestorePoint(t, copied, w.TransactionTime(id+1).Add(-time.Millisecond)).Instant.TXID)
	}
	require.Equal(t, rowCountsOfBoth(2), fetchRowCounts(t, findRestorePoint(t, copied, w.TransactionTime(3))))

	_, err := onlyHistory(t, copied).FindRestorePoint(t.Context(), monday.Add(-time.Millisecond))
	require.EqualError(t, err, "the backup has nothing for 2026-11-23T04:59:59.999Z: it reaches from 2026-11-23T05:00:00.000Z to 2026-11-23T05:00:05.000Z")
}

func TestReadingWhileTheNodeCompacts(t *testing.T) {
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	w := archivetest.BeginGeneration(t, root, "shop", monday, nil, newShopStores(t)...)
	w.WriteRounds(3)
	kept, lost := findRestorePoint(t, root.String(), time.Time{}), findRestorePoint(t, root.String(), w.TransactionTime(3))
	w.Compact("order")
	w.Compact("user")
	w.DeleteFiles("order", 2, 4) // user still has these rounds
	w.WriteRounds(1)
	require.Equal(t, rowCountsOfBoth(3), fetchRowCounts(t, kept), "the instant is in another file now")
	require.Equal(t, rowCountsOfBoth(0), fetchRowCounts(t, lost), "only the first copy is left before that time")
	require.Equal(t, w.TransactionTime(1), lost.Instant.At)

	lost = findRestorePoint(t, root.String(), time.Time{})
	w.WriteRounds(1)
	w.Compact("order")
	w.DeleteFiles("order", 5, 6)
	require.Equal(t, rowCountsOfBoth(5), fetchRowCounts(t, lost), "the newest instant has moved on")
}

func requireDamaged(t *testing.T, err error, reason string, earlier time.Time) {
	t.Helper()
	damaged, ok := errors.AsType[*archive.DamagedError](err)
	require.True(t, ok, "%v", err)
	require.Contains(t, damaged.Reason, reason)
	require.Equal(t, earlier, damaged.LastIntact)
}

func flipBit(t *testing.T, path string, at int) {
	t.Helper()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	content[(at+len(content))%len(content)] ^= 1
	require.NoError(t, os.WriteFile(path, content, 0o600))
}

func TestMissingAndDamagedFiles(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root, stores := targettest.NewFolderTarget(t), newShopStores(t)
	before := archivetest.BeginGeneration(t, root, "shop", monday.Add(-time.Hour), nil, stores...)
	before.Close()
	w := archivetest.BeginGeneration(t, root, "shop", monday, []archive.ID{before.ID}, stores...)
	w.WriteRounds(2)
	w.Compact("user")
	w.WriteRounds(6)
	fetch := func(limit time.Time, only ...string) error {
		c, err := onlyHistory(t, root.String(), only...).FindRestorePoint(t.Context(), limit)
		if err == nil {
			_, err = c.Fetch(t.Context(), t.TempDir(), nil)
		}
		return err
	}

	flipBit(t, w.FilePath("user", 1, 2, 3), -1)
	c := findRestorePoint(t, root.String(), time.Time{})
	require.Equal(t, rowCountsOfBoth(8), fetchRowCounts(t, c), "the single rounds make up for the merged file")
	require.Len(t, c.SkippedFiles, 1)

	w.DeleteFiles("user", 8, 9)
	requireDamaged(t, fetch(time.Time{}), "module user has no file with transaction 0000000000000008", w.TransactionTime(7))
	require.NoError(t, fetch(w.TransactionTime(7)), "that is the advice")
	require.NoError(t, fetch(time.Time{}, "order"))

	w.DeleteFiles("order", 6, 6)
	requireDamaged(t, fetch(time.Time{}, "order"), "module order has no file with transaction 0000000000000006", w.TransactionTime(5))

	flipBit(t, w.FilePath("order", 0, 4, 4), 200)
	requireDamaged(t, fetch(w.TransactionTime(5)), "0000000000000004.ltx of module order at level 0", w.TransactionTime(3))
	requireDamaged(t, fetch(time.Time{}), "has no file", w.TransactionTime(3))

	for _, module := range w.Modules() {
		flipBit(t, w.FilePath(module, 0, 2, 2), 0)
	}
	requireDamaged(t, fetch(w.TransactionTime(2)), "invalid LTX file", w.TransactionTime(1))

	require.NoError(t, os.Remove(w.FilePath("user", 9, 1, 1)))
	requireDamaged(t, fetch(time.Time{}, "user"), "module user has no file with transaction 0000000000000001", before.TransactionTime(1))
	require.NoError(t, os.Truncate(before.FilePath("user", 9, 1, 1), 50))
	requireDamaged(t, fetch(time.Time{}, "user"), "has no file", time.Time{})
}

// TestFileCutOffNearItsEnd covers the lengths at which the decoder of ltx panics.
func TestFileCutOffNearItsEnd(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	w := archivetest.BeginGeneration(t, root, "shop", monday, nil, archivetest.NewStore(t, "user"))
	w.WriteRounds(1)
	path := w.FilePath("user", 0, 2, 2)
	info, err := os.Stat(path)
	require.NoError(t, err)
	for size := info.Size() - 1; size > info.Size()-60; size-- {
		require.NoError(t, os.Truncate(path, size))
		_, err := findRestorePoint(t, root.String(), time.Time{}).Fetch(t.Context(), t.TempDir(), nil)
		requireDamaged(t, err, "of module user", w.TransactionTime(1))
	}
}

func TestFetchIsPrivateAndReportsProgress(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var done, total int64
	_, err := findRestorePoint(t, filepath.Join("testdata", "format-1"), time.Time{}).Fetch(t.Context(), dir, func(d, all int64) { done, total = d, all })
	require.NoError(t, err)
	require.Positive(t, total)
	require.Equal(t, total, done)
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, files, 1)
	info, err := files[0].Info()
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
}

func TestFetchChecksFreeSpaceFirst(t *testing.T) {
	t.Parallel()
	root := targettest.NewFolderTarget(t)
	w := archivetest.BeginGeneration(t, root, "shop", monday, nil, archivetest.NewStore(t, "user"))
	var grown bytes.Buffer // to 16 TiB
	e, err := ltx.NewEncoder(&grown)
	require.NoError(t, err)
	require.NoError(t, e.EncodeHeader(ltx.Header{Version: ltx.Version, Flags: ltx.HeaderFlagNoChecksum, PageSize: 4096, Commit: math.MaxUint32, MinTXID: 2, MaxTXID: 2}))
	require.NoError(t, e.Close())
	_, err = w.ModuleFolder("user").LitestreamClient().WriteLTXFile(t.Context(), 0, 2, 2, &grown)
	require.NoError(t, err)

	_, err = findRestorePoint(t, root.String(), time.Time{}).Fetch(t.Context(), t.TempDir(), func(int64, int64) { t.Error("it has begun to read") })
	require.ErrorAs(t, err, new(*backup.NoSpaceError))
}
