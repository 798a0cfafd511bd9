package admin_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/modules/storage"
)

// A node in another container has recorded a process ID that means another process here.
func TestOnlyTheLockShowsThatANodeRuns(t *testing.T) {
	t.Parallel()
	dataDir := t.TempDir()
	dir := filepath.Join(dataDir, admin.NodesDir, "shop")
	require.NoError(t, os.MkdirAll(dir, 0o700))
	for _, name := range []string{admin.RecordFile, admin.TokenFile} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), fmt.Appendf(nil, `{"name": "shop", "pid": %d}`, os.Getppid()), 0o600))
	}
	nodes, err := admin.LocalNodeClients(program.Program{}, dataDir)
	require.NoError(t, err)
	lock, err := storage.Acquire(filepath.Join(dir, admin.LockFile), storage.Owner{PID: os.Getppid(), Host: "container"})
	require.NoError(t, err)
	require.ErrorContains(t, admin.CheckForHungNodes(nodes), `node shop runs on host "container"`)
	require.NoError(t, lock.Release())
	require.NoError(t, admin.CheckForHungNodes(nodes))
}
