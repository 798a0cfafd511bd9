package storage_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
)

// beginRead begins a read, and returns a function that ends it.
func (s store) beginRead(t *testing.T) (end func()) {
	t.Helper()
	begun, let := make(chan struct{}), make(chan struct{})
	done := make(chan error, 1)
	go func() {
		done <- s.Read(context.WithoutCancel(t.Context()), func(ctx context.Context, q *notes) error {
			rows, err := q.bodies.QueryContext(ctx)
			if err != nil {
				close(begun)
				return err
			}
			rows.Next()
			close(begun)
			<-let
			return errors.Join(rows.Err(), rows.Close())
		})
	}()
	<-begun
	return func() {
		t.Helper()
		close(let)
		require.NoError(t, <-done)
	}
}

// fill writes so many MiB.
func (s store) fill(t *testing.T, round string, mib int) {
	t.Helper()
	body := strings.Repeat("x", 1<<18)
	for i := range mib {
		var wg sync.WaitGroup
		for part := range 4 {
			wg.Go(func() { require.NoError(t, s.insert(t.Context(), fmt.Sprint(round, i, " ", part), body)) })
		}
		wg.Wait()
	}
}

// TestJournalIsBoundedWhileReadsNeverPause keeps overlapping reads of some milliseconds running all the time.
func TestJournalIsBoundedWhileReadsNeverPause(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	p, metrics := params(t.TempDir()), prometheus.NewRegistry()
	p.Metrics = metrics
	s := openStore(t, p)
	s.fill(t, "first", 8)
	var over atomic.Bool
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for !over.Load() {
				require.NoError(t, s.Read(t.Context(), func(ctx context.Context, q *notes) error {
					var bytes int
					return q.db.QueryRowContext(ctx, `SELECT sum(length(body)) FROM (SELECT body FROM notes LIMIT 4)`).Scan(&bytes)
				}))
			}
		})
	}
	largest := int64(0)
	for round := range 20 {
		s.fill(t, fmt.Sprint(round), 5)
		largest = max(largest, s.Stats().Journal)
	}
	over.Store(true)
	readers.Wait()
	t.Logf("100 MiB were written; the journal had %d MiB at most", largest>>20)
	require.Less(t, largest, int64(4*storage.JournalLimit))
	require.InDelta(t, s.Stats().Journal, gatherMetrics(t, metrics)["holon_storage_journal_bytes module=order"], 0)
}

// TestJournalOfALongRead checks that a long read blocks no write, and that the journal restarts when the read has ended.
func TestJournalOfALongRead(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := openStore(t, params(t.TempDir()))
	require.NoError(t, s.insert(t.Context(), "a", "1"))
	end := s.beginRead(t)
	s.fill(t, "during", 40)
	require.Greater(t, s.Stats().Journal, int64(2*storage.JournalLimit))
	require.Len(t, s.all(t, t.Context()), 161, "others read meanwhile")
	end()
	next := 0
	require.Eventually(t, func() bool {
		next++
		return s.insert(t.Context(), fmt.Sprint("after", next), "1") == nil && s.Stats().Journal <= storage.JournalLimit
	}, time.Minute, 10*time.Millisecond)
}
