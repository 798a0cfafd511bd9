package consumer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/events/internal/model"
)

// The batch sizer adapts to whether handlers wait for PostgreSQL, and to whether they conflict.
func TestBatchSizer(t *testing.T) {
	t.Parallel()
	p, now := batchSizer{concurrency: 1, size: readingBatchSize, shared: true}, time.Now()
	learn := func(times, runs int, took time.Duration) [2]int {
		for range times {
			p.adjustAfterBatch([]*queuedHandlerCall{{runs: runs, lastDuration: took}, {runs: runs, lastDuration: took}, {runs: runs, lastDuration: time.Second}, {}}, 0, false, now)
		}
		return [2]int{p.concurrency, p.size}
	}
	wide := [2]int{parallelBatches, parallelBatchSize}
	require.Equal(t, [2]int{1, readingBatchSize}, learn(1, 1, time.Microsecond), "one slow handler does not count")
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

// Pipelined batches grow step by step. A failure or slow statements suspend pipelining, and for longer if the trouble returns.
func TestBatchSizerPipelining(t *testing.T) {
	t.Parallel()
	s, now := newBatchSizer(true), time.Now()
	finish := func(size int, took time.Duration, failed bool) {
		batch := make([]*queuedHandlerCall, size)
		for i := range batch {
			batch[i] = &queuedHandlerCall{runs: 1, effect: model.Effect{Pipelined: s.mayPipeline(now)}}
		}
		s.adjustAfterBatch(batch, took, failed, now)
	}
	awaitPipelining := func() (waited time.Duration) {
		for ; !s.mayPipeline(now); waited += time.Second {
			now = now.Add(time.Second)
		}
		return waited
	}
	finish(16, slowBatchTime, false)
	require.Equal(t, 16*batchGrowth, s.nextBatchSize())
	finish(128, 2*slowBatchTime, false)
	require.Equal(t, postgresBatchSize, s.nextBatchSize())
	require.Zero(t, awaitPipelining())

	finish(16, 2*slowBatchTime, false)
	require.Equal(t, parallelBatches, s.concurrency, "slow statements overlap")
	require.Equal(t, minSuspension, awaitPipelining(), "after slow statements")
	for _, seconds := range []time.Duration{2, 4, 8, 16, 30, 30} {
		finish(16, 0, true)
		finish(16, 0, true) // not pipelined, so it changes nothing
		require.Equal(t, seconds*time.Second, awaitPipelining())
	}
	now = now.Add(time.Minute)
	finish(16, 0, true)
	require.Equal(t, minSuspension, awaitPipelining(), "after a good while")

	s = newBatchSizer(false)
	require.False(t, s.mayPipeline(now), "SQLite has no round trips")
}

// Handlers that could notice each other run alone for a while, and in parallel.
func TestBatchSizerSeparates(t *testing.T) {
	t.Parallel()
	s, now := newBatchSizer(true), time.Now()
	s.adjustAfterBatch([]*queuedHandlerCall{{runs: 1, effect: model.Effect{NeedsOwnTransaction: true}}, {}}, 0, true, now)
	s.adjustAfterBatch([]*queuedHandlerCall{{runs: 1}}, 0, false, now.Add(time.Second))
	require.Equal(t, [2]int{parallelBatches, 1}, [2]int{s.concurrency, s.nextBatchSize()})
	s.adjustAfterBatch([]*queuedHandlerCall{{runs: 1}}, 0, false, now.Add(serialPeriod))
	require.Greater(t, s.nextBatchSize(), 1)
}
