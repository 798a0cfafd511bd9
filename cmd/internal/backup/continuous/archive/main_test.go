package archive_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/archive/archivetest"
	"holon/cmd/internal/backup/continuous/target"
	"holon/configs/runtime/loader"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var monday = time.Date(2026, 11, 23, 5, 0, 0, 0, time.UTC)

func histories(t *testing.T, address string, only ...string) []*archive.History {
	t.Helper()
	found, err := catalog(t, address).Histories(t.Context(), only)
	require.NoError(t, err)
	return found
}

func catalog(t *testing.T, address string) *archive.Catalog {
	t.Helper()
	open := func(address string) (*target.Target, error) {
		opened, err := target.Open(address, loader.Backup{}, nil, nil)
		require.NoError(t, err)
		t.Cleanup(opened.Close)
		return opened, nil
	}
	at, _ := open(address)
	c, err := archive.OpenCatalog(t.Context(), at, open)
	require.NoError(t, err)
	return c
}

func onlyHistory(t *testing.T, address string, only ...string) *archive.History {
	t.Helper()
	found := histories(t, address, only...)
	require.Len(t, found, 1)
	return found[0]
}

func findRestorePoint(t *testing.T, address string, limit time.Time, only ...string) *archive.RestorePoint {
	t.Helper()
	c, err := onlyHistory(t, address, only...).FindRestorePoint(t.Context(), limit)
	require.NoError(t, err)
	return c
}

// fetchRowCounts fetches an instant, and counts the rows of each module.
func fetchRowCounts(t *testing.T, c *archive.RestorePoint) map[string]int {
	t.Helper()
	dir, rows := t.TempDir(), map[string]int{}
	m, err := c.Fetch(t.Context(), dir, nil)
	require.NoError(t, err)
	require.Equal(t, c.Instant.At, m.TakenAt)
	for _, s := range m.Stores {
		rows[s.Module] = archivetest.CountRestoredRows(t, dir, s.Module)
		require.EqualValues(t, rows[s.Module], s.Rows["rows"])
	}
	return rows
}

func rowCountsOfBoth(n int) map[string]int { return map[string]int{"order": n, "user": n} }

func newShopStores(t *testing.T) []*archivetest.Store {
	t.Helper()
	return []*archivetest.Store{archivetest.NewStore(t, "order"), archivetest.NewStore(t, "user")}
}
