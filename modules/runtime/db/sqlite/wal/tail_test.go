package wal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFailedCommitIsRememberedBetweenFollowers(t *testing.T) {
	t.Parallel()
	path, tail := filepath.Join(t.TempDir(), "order.db-wal"), NewTail()
	journal := journalOfCommits([]uint32{2, 3, 4})
	write := func() error { return os.WriteFile(path, journal, 0o600) }
	require.Error(t, tail.EndTransaction(func() error { return errors.Join(write(), errors.New("the sync has failed")) }))
	var first, second PageSet
	require.NoError(t, tail.AddPageSet(&first, path, smallPage))
	tail.RemovePageSet(&first)
	require.NoError(t, tail.AddPageSet(&second, path, smallPage))
	defer tail.RemovePageSet(&second)
	second.TakeChangedPages(100, 0)

	copy(journal, journalOfCommits([]uint32{2, 5}))
	require.NoError(t, tail.EndTransaction(write))
	numbers, _, _ := second.TakeChangedPages(100, 0)
	require.Equal(t, []uint32{2, 5}, numbers)
}
