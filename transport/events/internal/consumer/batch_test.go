package consumer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/events/internal/model"
)

// Batches adapt to whether handlers wait for PostgreSQL, and to whether they conflict.
func TestParallelBatches(t *testing.T) {
	t.Parallel()
	w, now := newBatchWriter(&Config{Ports: &model.Ports{Shared: true}}, nil), time.Now()
	learn := func(times, runs int, took time.Duration) [2]int {
		for range times {
			w.resize([]*queuedHandlerCall{{runs: runs, lastDuration: took}, {runs: runs, lastDuration: took}, {runs: runs, lastDuration: time.Second}, {}}, false, now)
		}
		return [2]int{w.queue.maxWorkers, w.size}
	}
	wide := [2]int{parallelTransactions, parallelBatchSize}
	require.Equal(t, [2]int{1, readingBatchSize}, learn(1, 1, time.Microsecond), "one slow handler does not count")
	require.Equal(t, wide, learn(1, 1, time.Millisecond))
	for range 100 {
		learn(1, 2, time.Millisecond)
		require.Equal(t, wide, learn(2, 1, time.Millisecond), "one batch in three runs again")
	}
	require.Equal(t, [2]int{1, readingBatchSize}, learn(maxConflictScore/2, 3, time.Millisecond))
	require.Equal(t, [2]int{1, readingBatchSize}, learn(100, 1, time.Millisecond))
	now = now.Add(serialPeriod)
	require.Equal(t, wide, learn(1, 1, time.Millisecond))
}

// Batches of handlers that only write grow step by step, and shrink after trouble.
func TestBatchSize(t *testing.T) {
	t.Parallel()
	w := newBatchWriter(&Config{Ports: &model.Ports{Shared: true}}, nil)
	sizeAfter := func(size, undone int, failed bool) int {
		batch := make([]*queuedHandlerCall, size)
		for i := range batch {
			batch[i] = &queuedHandlerCall{runs: 1, effect: model.Effect{Undone: i < undone}}
		}
		w.resize(batch, failed, time.Now())
		return min(w.size, w.sizeLimit)
	}
	require.Equal(t, 16*batchGrowth, sizeAfter(16, 0, false))
	require.Equal(t, postgresBatchSize, sizeAfter(128, 3, false))
	require.Equal(t, postgresBatchSize, sizeAfter(1, 0, true), "the retry of a failing event")
	require.Equal(t, 64, sizeAfter(128, 0, true))
	require.Equal(t, 32, sizeAfter(64, 20, false))
	require.Equal(t, 33, sizeAfter(32, 0, false))
}
