package continuous

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/datadir"
	"holon/transport/runtime/testkit/testenv"
)

// TestCopyLeavesTheOriginalsBackupAlone runs a node on a copy of a stopped node's data dir, with the same name and target.
func TestCopyLeavesTheOriginalsBackupAlone(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := newTestNode(t)
	if datadir.BirthTime(n.dir).IsZero() {
		t.Skip("the file system does not record when a folder was created")
	}
	n.start("order")
	original := n.waitUntilCaughtUp()
	n.stop()
	before := n.files(original, "order", 0)

	copied := t.TempDir()
	require.NoError(t, os.CopyFS(copied, os.DirFS(n.dir)))
	n.dir = copied
	n.start("order")
	n.write()
	own := n.waitUntilCaughtUp()
	require.NoError(t, n.w.retention.deleteExpiredGenerations(t.Context(), time.Now().Add(time.Hour)))
	require.Equal(t, before, n.files(original, "order", 0))
	require.Empty(t, n.generation(own).Follows)
}

// TestRetention rotates generations under load. Expired generations are deleted only if they are ancestors of the current one.
func TestRetention(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := newTestNode(t)
	n.start("order")
	lost := n.waitUntilCaughtUp()
	n.stop()
	require.NoError(t, os.Remove(filepath.Join(n.dir, "order.db"))) // a new store of the same node

	n.configure = func(w *Writer) { w.shared.limits.maxGenerationRounds = 3 }
	n.start("order")
	var ids []archive.ID
	for len(ids) < 3 {
		n.write()
		require.Empty(t, slices.DeleteFunc(n.w.Status().UnsavedModules, func(string) bool { return len(ids) == 0 }))
		ids = slices.Compact(append(ids, n.waitUntilCaughtUp()))
	}
	n.stop()
	require.GreaterOrEqual(t, len(n.folders()), 4)
	require.Empty(t, n.generation(ids[0]).Follows)
	require.NoError(t, os.Remove(filepath.Join(n.to, string(ids[0]), archive.GenerationFile))) // simulate a crash during the deletion

	n.configure = func(w *Writer) { w.shared.Retention = -time.Hour }
	n.start("order")
	id := n.waitUntilCaughtUp()
	n.eventually("old generations go", func() bool { return len(n.folders()) == 2 })
	n.stop()
	n.generation(lost)
	n.requireAllWrites(id, "order")
}
