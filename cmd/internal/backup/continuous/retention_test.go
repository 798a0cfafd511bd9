package continuous

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/transport/runtime/testkit/testenv"
)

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
