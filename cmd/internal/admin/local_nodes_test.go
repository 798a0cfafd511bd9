package admin_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/program"
	"holon/modules/runtime/db/disk"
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
	lock, err := disk.Acquire(filepath.Join(dir, admin.LockFile), disk.Owner{PID: os.Getppid(), Host: "container"})
	require.NoError(t, err)
	require.ErrorContains(t, admin.CheckForHungNodes(nodes), `node shop runs on host "container"`)
	require.NoError(t, lock.Release())
	require.NoError(t, admin.CheckForHungNodes(nodes))
}

// Containers can share a data dir and a host name. The node's process ID then names another process here.
func TestOnlyTheHolderOfTheLockIsCalledHung(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has PID namespaces")
	}
	for pid, want := range map[int]string{os.Getppid(): "does not respond on", os.Getpid(): "is still there"} {
		node, _ := lockedNode(t, pid)
		require.ErrorContains(t, admin.CheckForHungNodes([]admin.Client{node}), want)
	}
}

// The recorded process ID of a node in another container may name no process here, or one that outlives the node.
func TestStopOfANodeInAnotherContainer(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has PID namespaces")
	}
	for _, pid := range []int{os.Getppid(), math.MaxInt32} {
		node, dir := lockedNode(t, pid)
		hasStopped := node.WatchForStop()
		require.False(t, hasStopped())
		require.NoError(t, dir.Release())
		require.True(t, hasStopped())
		next, err := datadir.LockNamedNodeDir(filepath.Dir(filepath.Dir(dir.Path)), dir.Name)
		require.NoError(t, err)
		require.True(t, hasStopped(), "the node has started again")
		require.NoError(t, next.Release())
	}
}

// lockedNode returns a node that has recorded pid and this host's name. Its lock is really held by the test's process.
func lockedNode(t *testing.T, pid int) (admin.Client, *datadir.NodeDir) {
	t.Helper()
	dataDir := t.TempDir()
	dir, err := datadir.LockNamedNodeDir(dataDir, "shop")
	require.NoError(t, err)
	t.Cleanup(func() { _ = dir.Release() }) // the test may have released it
	require.NoError(t, dir.WriteAdminAddr("127.0.0.1:1", pid))
	nodes, err := admin.LocalNodeClients(program.Program{}, dataDir)
	require.NoError(t, err)
	return nodes[0], dir
}
