package consumer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The batch sizer adapts to whether handlers wait for PostgreSQL, and to whether they conflict.
func TestBatchSizer(t *testing.T) {
	t.Parallel()
	p, now := batchSizer{concurrency: 1, size: readingBatchSize, shared: true}, time.Now()
	learn := func(times, runs int, took time.Duration) [2]int {
		for range times {
			p.adjustAfterBatch([]*queuedHandlerCall{{runs: runs, lastDuration: took}, {runs: runs, lastDuration: took}, {runs: runs, lastDuration: time.Second}, {}}, now)
		}
		return [2]int{p.concurrency, p.size}
	}
	wide := [2]int{parallelBatches, parallelBatchSize}
	require.Equal(t, [2]int{1, postgresBatchSize}, learn(1, 1, time.Microsecond), "one slow handler does not count")
	require.Equal(t, wide, learn(1, 1, time.Millisecond))
	for range 100 {
		learn(1, 2, time.Millisecond)
		require.Equal(t, wide, learn(2, 1, time.Millisecond), "one batch in three runs again")
	}
	require.Equal(t, [2]int{1, readingBatchSize}, learn(maxRollbackScore/2, 3, time.Millisecond))
	require.Equal(t, [2]int{1, readingBatchSize}, learn(100, 1, time.Millisecond))
	now = now.Add(serialPeriod)
	require.Equal(t, wide, learn(1, 1, time.Millisecond))

	p = newBatchSizer(false)
	require.Equal(t, [2]int{1, sqliteBatchSize}, learn(1, 1, time.Millisecond), "a file has one writer")
}
