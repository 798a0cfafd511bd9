package credentials

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/datadir"
)

// TestAuthorityNamesTheCluster starts a joining node at the same time as a cluster's first node. The cluster ID must equal the
// authority's name, which certificates carry.
func TestAuthorityNamesTheCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	joiners, err := CreateAuthority(dir, true)
	require.NoError(t, err)
	var starting sync.WaitGroup
	var names [2]string
	for i := range names { // both nodes found no authority a moment ago
		starting.Go(func() {
			if a, err := CreateAuthority(dir, false); err == nil {
				names[i] = a.Cluster()
			}
		})
	}
	starting.Wait()
	id, err := datadir.ClusterIDFile{DataDir: dir}.Get()
	require.NoError(t, err)
	require.Equal(t, joiners.Cluster(), id)
	require.Equal(t, [2]string{id, id}, names)
}
