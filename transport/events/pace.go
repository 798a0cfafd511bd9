package events

import "time"

// batchSizer says how an applier divides effects into transactions. A file has one writer, so there it is one batch after the other. So it is on a
// server as long as handlers only write: their statements travel together. But a handler that reads waits for a round trip each time, and then
// several small batches run at once. The server keeps them in one order. If it has to undo many for that, it is one batch again for a while.
type batchSizer struct {
	// concurrency is how many batches are written at once, and size how many effects each has at most.
	concurrency, size int
	shared            bool
	// sizeLimit caps the size after conflicts. It drops to half of a contended batch, and rises by one with each batch after that.
	sizeLimit int
	// rollbackScore rises with each run of a batch that was undone, and falls with each batch that needed only one.
	rollbackScore int
	// serialUntil is when several batches may be tried again.
	serialUntil time.Time
}

const (
	// The sizes of batches: in a file, on a server, and on a server when handlers wait, which keeps rows locked.
	sqliteBatchSize, postgresBatchSize, readingBatchSize = 128, 512, 64
	// parallelBatches of parallelBatchSize effects run at once. The more effects are under way, the likelier two change the same row.
	parallelBatches, parallelBatchSize = 8, 2
	// minRoundTrip is the least time that a handler takes which waits for a server.
	minRoundTrip = 150 * time.Microsecond
	// maxBatchRuns is how often a batch may run before it is divided.
	maxBatchRuns = 4
	// Batches run one at a time for serialPeriod when undone has reached maxRollbackScore.
	maxRollbackScore = 24
	serialPeriod     = 30 * time.Second
)

func newBatchSizer(shared bool) batchSizer {
	if shared {
		return batchSizer{concurrency: 1, size: readingBatchSize, sizeLimit: postgresBatchSize, shared: true}
	}
	return batchSizer{concurrency: 1, size: sqliteBatchSize, sizeLimit: postgresBatchSize}
}

// nextSize is how many effects the next batch may have.
func (s *batchSizer) nextSize() int { return min(s.size, s.sizeLimit) }

// observe sets the pace by a batch that has ended.
func (s *batchSizer) observe(batch []*pendingEffect, now time.Time) {
	s.sizeLimit = min(s.sizeLimit+1, postgresBatchSize)
	ran, waited, runs := 0, 0, 0
	for _, effect := range batch {
		ran, runs = ran+min(effect.runs, 1), max(runs, effect.runs)
		if effect.lastDuration >= minRoundTrip {
			waited++
		}
	}
	if !s.shared || ran == 0 {
		return
	}
	if runs == 1 || s.concurrency == 1 {
		s.rollbackScore = max(s.rollbackScore-1, 0)
	} else {
		s.rollbackScore += runs - 1
	}
	if s.rollbackScore >= maxRollbackScore {
		s.rollbackScore, s.serialUntil = 0, now.Add(serialPeriod)
	}
	switch {
	case 2*waited <= ran:
		s.concurrency, s.size = 1, postgresBatchSize
	case now.Before(s.serialUntil):
		s.concurrency, s.size = 1, readingBatchSize
	default:
		s.concurrency, s.size = parallelBatches, parallelBatchSize
	}
}
