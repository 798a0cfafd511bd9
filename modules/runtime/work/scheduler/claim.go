package scheduler

import (
	"context"
	"errors"
	"sync"
	"time"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/write"
	"holon/transport/runtime/wake"
)

// On PostgreSQL, several nodes have a Scheduler for the same module. Only the node that holds a schedule's claim runs that schedule.
// The database's clock decides when a claim expires. The holder measures the remaining time on its own clock, from the moment before
// it sent the request, so the clocks of two machines are never compared.

const (
	// A claim is a lease that lets one node run a schedule. claimInterval is how often a node renews its claim or tries to get one.
	// claimDuration is how long a claim lasts without renewal.
	claimInterval = time.Second
	claimDuration = 10 * time.Second
	// returnGrace is how long scheduled work has to return after its context is cancelled. The context is cancelled this long before
	// the node's lease on the schedule expires.
	returnGrace = 3 * time.Second

	acquireClaimSQL = `INSERT INTO {schedule_keepers} (name, node, until, asked) VALUES ($1, $2, now() + $3 * interval '1 microsecond', 0)
		ON CONFLICT (name) DO UPDATE SET node = excluded.node, until = excluded.until
		WHERE schedule_keepers.node = excluded.node OR schedule_keepers.until < now()`
	isClaimedSQL = `SELECT EXISTS (SELECT FROM {schedule_keepers} WHERE name = $1 AND node <> $2 AND until >= now())`
	// renewClaimSQL extends this node's lease on a schedule. It changes no row if another node has taken the lease meanwhile, even if
	// that node's lease has expired.
	renewClaimSQL     = `UPDATE {schedule_keepers} SET until = now() + $3 * interval '1 microsecond' WHERE name = $1 AND node = $2`
	releaseClaimSQL   = `UPDATE {schedule_keepers} SET until = now() WHERE name = $1 AND node = $2`
	requestRunSQL     = `UPDATE {schedule_keepers} SET asked = 1 WHERE name = $1`
	takeRunRequestSQL = `UPDATE {schedule_keepers} SET asked = 0 WHERE name = $1 AND asked = 1`
)

var (
	errClaimLost       = errors.New("another node has taken the schedule over")
	errClaimNotRenewed = errors.New("the database has not renewed this node's claim to the schedule in time")
)

// runWhenLeaseAvailable runs a schedule on this node whenever it can get the schedule's lease, which only one node can hold. It keeps trying to
// get the lease until ctx ends.
func (s *Scheduler) runWhenLeaseAvailable(ctx context.Context, e *parsedSchedule) {
	tick := time.NewTicker(claimInterval)
	defer tick.Stop()
	for runRequested := false; ; {
		sentAt := time.Now()
		if s.tryAcquireLease(ctx, e) && timeUntilJobMustStop(sentAt) > 0 {
			if runRequested {
				s.Run(e.Name)
			}
			runRequested = false
			s.runWhileLeaseHeld(ctx, e, sentAt)
		} else if runRequested { // pass the request on to the node that holds the claim
			stored, _ := s.execInTransaction(ctx, requestRunSQL, e.storedName()) // after a failure, the next round tries again
			runRequested = !stored
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-e.runRequests:
			runRequested = true
		}
	}
}

// tryAcquireLease tries to take the lease that lets this node run a schedule, and reports whether it succeeded. It reads before it writes,
// because usually another node holds the lease.
func (s *Scheduler) tryAcquireLease(ctx context.Context, e *parsedSchedule) bool {
	var taken bool
	err := s.claimReads.Read(ctx, func(ctx context.Context, q sqlconn.DBTX) error {
		return q.QueryRowContext(ctx, isClaimedSQL, e.storedName(), s.claimantID).Scan(&taken)
	})
	if err != nil || taken {
		return false
	}
	// Ignore the error, because the caller retries.
	claimed, _ := s.execInTransaction(ctx, acquireClaimSQL, e.storedName(), s.claimantID, claimDuration.Microseconds())
	return claimed
}

// timeUntilJobMustStop returns how much longer scheduled work may run before it must be cancelled. leaseRequestedAt is when the node sent its last
// successful request to take or renew its lease on the schedule.
func timeUntilJobMustStop(leaseRequestedAt time.Time) time.Duration {
	return claimDuration - returnGrace - time.Since(leaseRequestedAt)
}

// runWhileLeaseHeld runs a schedule until ctx ends or the node loses its lease on the schedule. It keeps renewing the lease until the
// running job has returned. A timer cancels the job before the lease expires, because a renewal may hang for longer than that.
func (s *Scheduler) runWhileLeaseHeld(ctx context.Context, e *parsedSchedule, leaseRequestedAt time.Time) {
	runCtx, cancelRun := context.WithCancelCause(ctx)
	expiry := time.AfterFunc(timeUntilJobMustStop(leaseRequestedAt), func() { cancelRun(errClaimNotRenewed) })
	holdCtx, endHold := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	defer func() {
		cancelRun(nil)
		endHold()
		background.Wait()
		expiry.Stop()
		releaseCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), claimInterval)
		defer cancel()
		_, _ = s.execInTransaction(releaseCtx, releaseClaimSQL, e.storedName(), s.claimantID) // if this fails, the claim expires by itself
	}()
	background.Go(func() { s.warnIfRunIgnoresCancel(holdCtx, runCtx, e) })
	background.Go(func() {
		renewing, stopRenewing := context.WithCancel(holdCtx)
		defer stopRenewing()
		wake.Every(renewing, claimInterval, func(ctx context.Context) {
			leaseRequestedAt := time.Now()
			if err := s.renewLease(ctx, e, runCtx.Err() == nil); err == nil {
				expiry.Reset(timeUntilJobMustStop(leaseRequestedAt))
			} else if errors.Is(err, errClaimLost) {
				cancelRun(errClaimLost)
				stopRenewing()
			}
		})
	})
	s.runLoop(runCtx, e)
	if ctx.Err() == nil {
		s.log.Warn("this node has lost its claim to a schedule", "schedule", e.Name, "err", context.Cause(runCtx))
	}
}

// renewLease extends this node's lease on a schedule. If acceptsRuns is true, it also takes a request for an immediate run that
// another node has stored, and passes it to Run.
func (s *Scheduler) renewLease(ctx context.Context, e *parsedSchedule, acceptsRuns bool) error {
	runRequested := false
	// This write frees no disk space. write.MarkFreeing is used for its other effects: the write runs at READ COMMITTED on PostgreSQL,
	// and it is allowed on a full disk.
	err := s.queries.Write(write.MarkFreeing(ctx), func(ctx context.Context, q sqlconn.DBTX) (err error) {
		if err = s.renewLeaseInTx(ctx, q, e); err == nil && acceptsRuns {
			runRequested, err = execAndReportRowChanged(ctx, q, takeRunRequestSQL, e.storedName())
		}
		return err
	})
	if err == nil && runRequested {
		s.Run(e.Name)
	}
	return err
}

// warnIfRunIgnoresCancel logs a warning if a scheduled job is still running returnGrace after its context was cancelled.
func (s *Scheduler) warnIfRunIgnoresCancel(holdCtx, runCtx context.Context, e *parsedSchedule) {
	<-runCtx.Done()
	if wake.Sleep(holdCtx, returnGrace) == nil {
		s.log.Warn("scheduled work has not returned since its context ended, and may overlap with a run on another node",
			"schedule", e.Name, "err", context.Cause(runCtx))
	}
}

// renewLeaseInTx ensures that the transaction q commits only while this node holds the schedule's lease. It renews the lease, or
// returns errClaimLost if another node has taken it. The lease's row stays locked until the commit. On SQLite it does nothing.
func (s *Scheduler) renewLeaseInTx(ctx context.Context, q sqlconn.DBTX, e *parsedSchedule) error {
	if s.claimantID == "" {
		return nil
	}
	held, err := execAndReportRowChanged(ctx, q, renewClaimSQL, e.storedName(), s.claimantID, claimDuration.Microseconds())
	if err == nil && !held {
		return errClaimLost
	}
	return err
}

// execInTransaction runs a statement in its own transaction, and reports whether it changed a row.
func (s *Scheduler) execInTransaction(ctx context.Context, statement string, args ...any) (changed bool, err error) {
	// This write frees no disk space. write.MarkFreeing is used for its other effects: the write runs at READ COMMITTED on PostgreSQL,
	// and it is allowed on a full disk.
	err = s.queries.Write(write.MarkFreeing(ctx), func(ctx context.Context, q sqlconn.DBTX) (err error) {
		changed, err = execAndReportRowChanged(ctx, q, statement, args...)
		return err
	})
	return changed && err == nil, err
}

// execAndReportRowChanged runs a statement, and reports whether it changed a row.
func execAndReportRowChanged(ctx context.Context, q sqlconn.DBTX, statement string, args ...any) (bool, error) {
	r, err := q.ExecContext(ctx, statement, args...)
	if err != nil {
		return false, err
	}
	n, err := r.RowsAffected()
	return n > 0, err
}
