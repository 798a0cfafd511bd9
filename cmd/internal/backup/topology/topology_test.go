package topology

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/db/moduledb"
	"holon/transport/runtime/formats"
)

// TestRecordSurvivesARestore restores a record of format 1, and expects the next backup of that data dir to record the same.
func TestRecordSurvivesARestore(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/format-1/topology.json")
	require.NoError(t, err)
	saved, err := Parse(text)
	require.NoError(t, err)
	require.Equal(t, []string{"order", "payment", "stock"}, saved.ModulesNotIn([]string{"user"}))

	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, admin.NodesDir, "a"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "cluster.id"), []byte(saved.Cluster), 0o600))
	require.NoError(t, moduledb.RecordStore(dir, "user", "user-1"))
	require.NoError(t, saved.Restore(dir, "", []string{"user"}))
	require.JSONEq(t, string(text), string(CaptureSnapshot(dir, slog.New(slog.DiscardHandler), "10.0.0.6:7946")))

	require.NoError(t, moduledb.RecordStore(dir, "stock", "stock-2"))
	require.NoError(t, saved.Restore(dir, "", []string{"user"}))
	kept, err := moduledb.RecordedStoreID(dir, "stock")
	require.NoError(t, err)
	require.Equal(t, "stock-2", kept, "a module that is not restored keeps its store")
}

func TestParseRefusesPaths(t *testing.T) {
	t.Parallel()
	_, err := Parse([]byte(`{"stores": {"../order": {"id": "1"}}}`))
	require.ErrorContains(t, err, `"../order" is not a module`)
}

func TestReadOrigins(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/format-1")))
	require.NoError(t, os.MkdirAll(filepath.Join(dir, admin.NodesDir, "renamed"), 0o700))
	require.NoError(t, RestoreOrigin{StoreID: "order-2"}.Write(dir, "order"))
	origins, err := ReadOrigins(dir, []string{"order", "stock", "user"})
	require.NoError(t, err)
	require.Len(t, origins, 2)
	require.Equal(t, RestoreOrigin{
		Mark: formats.Mark{Format: 1}, StoreID: "user-2", TakenAt: time.Date(2026, 11, 23, 5, 6, 7, 0, time.UTC),
		Nodes: []string{"a", "renamed"}, Peers: []string{"10.0.0.6:7946"}, NamedByOperator: true,
	}, origins["user"])
	require.False(t, origins["user"].ShouldReplaceDataOnNode("b"))
	require.True(t, origins["order"].ShouldReplaceDataOnNode("b"), "a backup that names no node may be of any")
}
