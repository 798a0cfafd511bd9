package backup_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
)

func TestNamesWithADash(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	dash, underscore := openStore(t, "gift-card", dir), openStore(t, "gift_card", dir)
	p := params(t, dash, underscore)
	for _, taken := range []string{"top-up.db", "top-up.db-wal", "top-up.lock", "top-up.store"} {
		p.To = filepath.Join(dir, taken)
		_, err := backup.Take(t.Context(), p)
		require.ErrorContains(t, err, "the data dir uses this name", taken)
	}
	p.To = filepath.Join(dir, "before-v1.2")
	_, err := backup.Take(t.Context(), p)
	require.NoError(t, err)

	other := t.TempDir()
	_, err = backup.Restore(t.Context(), backup.RestoreParams{From: p.To, DataDir: other, Prepare: rearm})
	require.NoError(t, err)
	require.FileExists(t, filepath.Join(other, "gift-card.db"))
	require.NotEqual(t, openStore(t, "gift-card", other).StoreID(), openStore(t, "gift_card", other).StoreID())
}
