package sqlite_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestJournalIsBoundedWhileReadsNeverPause keeps overlapping reads of some milliseconds running all the time.
func TestJournalIsBoundedWhileReadsNeverPause(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	p, metrics := storagetest.Params(t.TempDir()), prometheus.NewRegistry()
	p.Metrics = metrics
	s := storagetest.OpenStore(t, p)
	s.Fill(t, "first", 8)
	var over atomic.Bool
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for !over.Load() {
				require.NoError(t, s.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
					var bytes int
					return q.DB.QueryRowContext(ctx, `SELECT sum(length(body)) FROM (SELECT body FROM notes LIMIT 4)`).Scan(&bytes)
				}))
			}
		})
	}
	largest := int64(0)
	for round := range 20 {
		s.Fill(t, fmt.Sprint(round), 5)
		largest = max(largest, s.Stats().Journal)
	}
	over.Store(true)
	readers.Wait()
	t.Logf("100 MiB were written; the journal had %d MiB at most", largest>>20)
	require.Less(t, largest, int64(4*sqlitefile.MaxJournalSize))
	require.InDelta(t, s.Stats().Journal, storagetest.GatherMetrics(t, metrics)["holon_storage_journal_bytes module=order"], 0)
}

// TestJournalOfALongRead checks that a long read blocks no write, and that the journal restarts when the read has ended.
func TestJournalOfALongRead(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	end := s.BeginRead(t)
	s.Fill(t, "during", 40)
	require.Greater(t, s.Stats().Journal, int64(2*sqlitefile.MaxJournalSize))
	require.Len(t, s.All(t, t.Context()), 161, "others read meanwhile")
	end()
	next := 0
	require.Eventually(t, func() bool {
		next++
		return s.Insert(t.Context(), fmt.Sprint("after", next), "1") == nil && s.Stats().Journal <= sqlitefile.MaxJournalSize
	}, time.Minute, 10*time.Millisecond)
}
