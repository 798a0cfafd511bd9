package schedule

import (
	"context"
	"errors"
	"sync"
	"time"

	"holon/modules/storage"
	"holon/transport/wake"
)

// Where a server has the module's data, several nodes have the same book. The one that holds a schedule's claim keeps it, as the only node
// does where the data is in a file. The server's clock says when a claim is over, and its holder counts from before it asked, so no clocks of
// two machines are compared.

const (
	// claimInterval is how often a node renews its claim, or asks for one, and kept for how long a claim holds.
	claimInterval = time.Second
	claimDuration = 10 * time.Second
	// returnGrace is how long before the end of a claim that was not renewed a run's context ends: the time that the run has to return.
	returnGrace = 3 * time.Second

	acquireClaimSQL = `INSERT INTO schedule_keepers (name, node, until, asked) VALUES ($1, $2, now() + $3 * interval '1 microsecond', 0)
		ON CONFLICT (name) DO UPDATE SET node = excluded.node, until = excluded.until
		WHERE schedule_keepers.node = excluded.node OR schedule_keepers.until < now()`
	isClaimedSQL = `SELECT EXISTS (SELECT FROM schedule_keepers WHERE name = $1 AND node <> $2 AND until >= now())`
	// renewClaimSQL takes no claim back that another node has had meanwhile.
	renewClaimSQL     = `UPDATE schedule_keepers SET until = now() + $3 * interval '1 microsecond' WHERE name = $1 AND node = $2`
	releaseClaimSQL   = `UPDATE schedule_keepers SET until = now() WHERE name = $1 AND node = $2`
	requestRunSQL     = `UPDATE schedule_keepers SET asked = 1 WHERE name = $1`
	takeRunRequestSQL = `UPDATE schedule_keepers SET asked = 0 WHERE name = $1 AND asked = 1`
)

var (
	errClaimLost       = errors.New("another node has taken the schedule over")
	errClaimNotRenewed = errors.New("the database has not renewed this node's claim to the schedule in time")
)

// claimLoop keeps a schedule whenever no other node does, until ctx ends.
func (s *Scheduler) claimLoop(ctx context.Context, e *entry) {
	tick := time.NewTicker(claimInterval)
	defer tick.Stop()
	for runRequested := false; ; {
		sentAt := time.Now()
		if s.tryClaim(ctx, e) && safeRunTime(sentAt) > 0 {
			if runRequested {
				s.Run(e.Name)
			}
			runRequested = false
			s.runWhileClaimed(ctx, e, sentAt)
		} else if runRequested { // who is asked for a run may not be the one who keeps the schedule
			stored, _ := s.execInTransaction(ctx, requestRunSQL, e.Name) // or it is told the next time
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

// tryClaim asks for a schedule's claim, and reports whether this node has got it. It reads first, as mostly another node has the claim.
func (s *Scheduler) tryClaim(ctx context.Context, e *entry) bool {
	var taken bool
	err := s.claimReads.Read(ctx, func(ctx context.Context, q storage.DBTX) error {
		return q.QueryRowContext(ctx, isClaimedSQL, e.Name, s.claimantID).Scan(&taken)
	})
	if err != nil || taken {
		return false
	}
	claimed, _ := s.execInTransaction(ctx, acquireClaimSQL, e.Name, s.claimantID, claimDuration.Microseconds()) // or it asks again
	return claimed
}

// safeRunTime returns how much longer a run may go on under a claim that was asked for, or renewed, at a time.
func safeRunTime(sentAt time.Time) time.Duration {
	return claimDuration - returnGrace - time.Since(sentAt)
}

// runWhileClaimed keeps a schedule until ctx or the claim ends, and returns when no run is at work. A timer ends the run's context, as a statement
// may hang for longer than a claim lasts. The claim is renewed for as long as the run has not returned.
func (s *Scheduler) runWhileClaimed(ctx context.Context, e *entry, sentAt time.Time) {
	runCtx, cancelRun := context.WithCancelCause(ctx)
	expiry := time.AfterFunc(safeRunTime(sentAt), func() { cancelRun(errClaimNotRenewed) })
	holdCtx, endHold := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	defer func() {
		cancelRun(nil)
		endHold()
		background.Wait()
		expiry.Stop()
		releaseCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), claimInterval)
		defer cancel()
		_, _ = s.execInTransaction(releaseCtx, releaseClaimSQL, e.Name, s.claimantID) // or another node takes over a little later
	}()
	background.Go(func() { s.warnIfRunLingers(holdCtx, runCtx, e) })
	background.Go(func() {
		renewing, stopRenewing := context.WithCancel(holdCtx)
		defer stopRenewing()
		wake.Every(renewing, claimInterval, func(ctx context.Context) {
			sentAt := time.Now()
			if err := s.renewClaim(ctx, e, runCtx.Err() == nil); err == nil {
				expiry.Reset(safeRunTime(sentAt))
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

// renewClaim also takes a run that was asked for on another node, if this one still begins runs.
func (s *Scheduler) renewClaim(ctx context.Context, e *entry, acceptsRuns bool) error {
	runRequested := false
	err := s.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q storage.DBTX) (err error) {
		if err = s.fence(ctx, q, e); err == nil && acceptsRuns {
			runRequested, err = execChangesRow(ctx, q, takeRunRequestSQL, e.Name)
		}
		return err
	})
	if err == nil && runRequested {
		s.Run(e.Name)
	}
	return err
}

// warnIfRunLingers warns of a run that is still working when its time to return is over.
func (s *Scheduler) warnIfRunLingers(holdCtx, runCtx context.Context, e *entry) {
	<-runCtx.Done()
	if wake.Sleep(holdCtx, returnGrace) == nil {
		s.log.Warn("scheduled work has not returned since its context ended, and may overlap with a run on another node",
			"schedule", e.Name, "err", context.Cause(runCtx))
	}
}

// fence renews this node's claim in a transaction, and returns errClaimLost if another node has it. Nobody takes it before the commit.
func (s *Scheduler) fence(ctx context.Context, q storage.DBTX, e *entry) error {
	if s.claimantID == "" {
		return nil
	}
	held, err := execChangesRow(ctx, q, renewClaimSQL, e.Name, s.claimantID, claimDuration.Microseconds())
	if err == nil && !held {
		return errClaimLost
	}
	return err
}

// execInTransaction runs a statement that changes one row or none in a transaction of its own, and reports whether it did.
func (s *Scheduler) execInTransaction(ctx context.Context, statement string, args ...any) (changed bool, err error) {
	err = s.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q storage.DBTX) (err error) {
		changed, err = execChangesRow(ctx, q, statement, args...)
		return err
	})
	return changed && err == nil, err
}

func execChangesRow(ctx context.Context, q storage.DBTX, statement string, args ...any) (bool, error) {
	r, err := q.ExecContext(ctx, statement, args...)
	if err != nil {
		return false, err
	}
	n, err := r.RowsAffected()
	return n > 0, err
}
