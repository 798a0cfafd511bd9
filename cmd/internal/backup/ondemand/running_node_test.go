package ondemand

import (
	"encoding/json"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/modules/runtime/db/moduledb"
	"holon/transport/status"
)

func TestBackupOfAStoppedModuleNamesTheRemedy(t *testing.T) {
	t.Parallel()
	dir, log, metrics := t.TempDir(), slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	closed, err := moduledb.New(moduledb.Params{Module: "order", Dir: dir, Migrations: fstest.MapFS{}, Log: log, Metrics: metrics})
	require.NoError(t, err)
	m, err := NewManager(Params{
		Folder: &datadir.NodeDir{Path: dir}, Stores: func() []*moduledb.DB { return []*moduledb.DB{closed} }, Ready: func() bool { return true }, Log: log,
		Topology: func() json.RawMessage { return nil },
	}, metrics)
	require.NoError(t, err)
	defer m.Stop()

	_, err = m.TakeBackup(t.Context(), admin.BackupRequest{To: filepath.Join(t.TempDir(), "backup")})
	require.ErrorContains(t, err, "the storage of module order is not open")
	require.Contains(t, status.From(err).Details[status.DetailHint], "holon restart")
}
