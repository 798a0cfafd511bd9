package consumer

import "time"

// batchSizer decides how many handlers run in one transaction (a batch), and how many batches run at once.
//
// On SQLite batches run one at a time, because there is only one writer. On PostgreSQL they also run one at a time while handlers only
// write, because writes are pipelined. A handler that reads must wait for a round trip, so several small batches then run in parallel.
// If PostgreSQL rolls back many of these for serialization conflicts, batches run one at a time again for a while.
//
// Pipelining is suspended for a while after a batch that failed, conflicted, had many statements rejected, or was slow. Handlers that
// write then wait for the server too, and run in small parallel batches. So few handlers have to run again, and slow statements overlap.
//
// If the store finds that handlers could notice each other, each handler gets its own transaction for a while.
type batchSizer struct {
	// concurrency is how many batch transactions may run at once, and size is the maximum number of handlers in each.
	concurrency, size int
	// shared is true on PostgreSQL.
	shared bool
	// sizeLimit caps the number of handlers in one transaction after conflicts. When a transaction keeps conflicting, the limit drops
	// to half of that transaction's handlers. It then rises by one with each transaction.
	sizeLimit int
	// rollbackScore measures how much the parallel transactions of handlers conflict with each other. Each rollback of such a
	// transaction adds 1. Each transaction that ran alone, or needed no retry, subtracts 1.
	rollbackScore int
	// serialUntil is the time until which the handlers' transactions run one at a time, because parallel transactions conflicted too
	// often.
	serialUntil time.Time
	// separateUntil is the time until which each transaction has one handler.
	separateUntil time.Time
	// Pipelining is suspended until suspendedUntil. suspension is the length of that period.
	suspendedUntil time.Time
	suspension     time.Duration
}

const (
	// The most handlers in one transaction: on SQLite, on PostgreSQL, and on PostgreSQL if the handlers also read. The last limit is
	// low because a handler that reads keeps rows locked for longer.
	sqliteBatchSize, postgresBatchSize, readingBatchSize = 128, 512, 64
	// In parallel mode, up to parallelBatches transactions run at once, each with up to parallelBatchSize handlers. More handlers in
	// flight would make conflicts more likely.
	parallelBatches, parallelBatchSize = 8, 2
	// A handler that takes at least minRoundTrip is assumed to have waited for a response from PostgreSQL.
	minRoundTrip = 150 * time.Microsecond
	// maxBatchRuns is how often a batch's transaction may be tried before the batch is split into smaller batches.
	maxBatchRuns = 4
	// maxRollbackScore limits the rollbacks of parallel transactions, as batchSizer.rollbackScore counts them. At this limit,
	// transactions run one at a time for serialPeriod.
	maxRollbackScore = 24
	serialPeriod     = 30 * time.Second
	// A pipelined batch is slow if it takes longer than slowBatchTime, plus slowHandlerTime for each handler. The size limit grows
	// to batchGrowth times a batch that was fast, so that slow statements are noticed before hundreds of them share a round trip.
	slowBatchTime, slowHandlerTime, batchGrowth = 100 * time.Millisecond, time.Millisecond, 8
	// A batch has many rejected statements if more than one in maxRejectedShare of its handlers has one.
	maxRejectedShare = 8
	// Pipelining is suspended for minSuspension at first. The period doubles, up to serialPeriod, while the trouble keeps returning.
	minSuspension = time.Second
)

func newBatchSizer(onPostgres bool) batchSizer {
	if onPostgres {
		return batchSizer{concurrency: 1, size: readingBatchSize, sizeLimit: postgresBatchSize, shared: true}
	}
	return batchSizer{concurrency: 1, size: sqliteBatchSize, sizeLimit: postgresBatchSize}
}

// nextBatchSize returns the maximum number of handlers in the next batch transaction.
func (s *batchSizer) nextBatchSize() int { return min(s.size, s.sizeLimit) }

// mayPipeline reports whether the store may delay the writes of the next batch.
func (s *batchSizer) mayPipeline(now time.Time) bool {
	return s.shared && !now.Before(s.suspendedUntil)
}

// suspendPipelining is called at now, for trouble with a batch that began at began.
func (s *batchSizer) suspendPipelining(began, now time.Time) {
	if began.Sub(s.suspendedUntil) > s.suspension {
		s.suspension = 0
	}
	s.suspension = min(max(2*s.suspension, minSuspension), serialPeriod)
	s.suspendedUntil = now.Add(s.suspension)
}

// adjustAfterBatch tunes how many handlers share a transaction, and how many transactions run at once. It uses the durations,
// the rollbacks and the outcome of the transaction that has just ended.
func (s *batchSizer) adjustAfterBatch(batch []*queuedHandlerCall, took time.Duration, failed bool, now time.Time) {
	if batch[0].effect.NeedsOwnTransaction {
		s.separateUntil = now.Add(serialPeriod)
	}
	separate := now.Before(s.separateUntil)
	if s.sizeLimit = min(s.sizeLimit+1, postgresBatchSize); separate {
		s.sizeLimit = 1
	}
	ran, waited, runs, rejected := 0, 0, 0, 0
	for _, call := range batch {
		ran, runs = ran+min(call.runs, 1), max(runs, call.runs)
		if call.lastDuration >= minRoundTrip {
			waited++
		}
		if call.effect.Undone && call.effect.Ran && call.runs > 0 && call.handlerErr == nil {
			rejected++
		}
	}
	if !s.shared || ran == 0 {
		return
	}
	onlyWrote := 2*waited <= ran && !separate
	slow := onlyWrote && took > slowBatchTime+time.Duration(ran)*slowHandlerTime
	conflicted := onlyWrote && runs > 1 && ran > parallelBatchSize
	if batch[0].effect.Pipelined && s.mayPipeline(now) && (failed || slow || conflicted || rejected > 1+ran/maxRejectedShare) {
		s.suspendPipelining(now.Add(-took), now)
		onlyWrote = false // the next handlers will wait for the server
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
	case onlyWrote:
		s.concurrency, s.size = 1, min(max(s.size, batchGrowth*len(batch), readingBatchSize), postgresBatchSize)
	case now.Before(s.serialUntil):
		s.concurrency, s.size = 1, readingBatchSize
	default:
		s.concurrency, s.size = parallelBatches, parallelBatchSize
	}
}
