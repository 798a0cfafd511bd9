package datadir

import (
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestClusterID checks that concurrent callers all get the first ID, and leave no temporary file.
func TestClusterID(t *testing.T) {
	t.Parallel()
	c := ClusterIDFile{t.TempDir()}
	id, err := c.Get()
	require.NoError(t, err)
	require.Empty(t, id)
	kept := make([]string, 8)
	var all sync.WaitGroup
	for i := range kept {
		all.Go(func() {
			var err error
			if kept[i], err = c.Adopt(fmt.Sprint("id", i)); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	for _, k := range kept {
		require.Equal(t, kept[0], k)
	}
	files, err := os.ReadDir(c.DataDir)
	require.NoError(t, err)
	require.Len(t, files, 1)

	require.NoError(t, os.WriteFile(c.path(), nil, 0o600)) // as after a power failure
	id, err = c.Adopt("another")
	require.NoError(t, err)
	require.Equal(t, "another", id)
}
