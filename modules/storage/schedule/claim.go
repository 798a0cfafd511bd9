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
	// claimEvery is how often a node renews its claim, or asks for one, and kept for how long a claim holds.
	claimEvery = time.Second
	kept       = 10 * time.Second
	// windDown is how long before the end of a claim that was not renewed a run's context ends: the time that the run has to return.
	windDown = 3 * time.Second

	claim = `INSERT INTO schedule_keepers (name, node, until, asked) VALUES ($1, $2, now() + $3 * interval '1 microsecond', 0)
		ON CONFLICT (name) DO UPDATE SET node = excluded.node, until = excluded.until
		WHERE schedule_keepers.node = excluded.node OR schedule_keepers.until < now()`
	selectClaimed = `SELECT EXISTS (SELECT FROM schedule_keepers WHERE name = $1 AND node <> $2 AND until >= now())`
	// renew takes no claim back that another node has had meanwhile.
	renew   = `UPDATE schedule_keepers SET until = now() + $3 * interval '1 microsecond' WHERE name = $1 AND node = $2`
	giveUp  = `UPDATE schedule_keepers SET until = now() WHERE name = $1 AND node = $2`
	askFor  = `UPDATE schedule_keepers SET asked = 1 WHERE name = $1`
	takeAsk = `UPDATE schedule_keepers SET asked = 0 WHERE name = $1 AND asked = 1`
)

var (
	errClaimLost       = errors.New("another node has taken the schedule over")
	errClaimNotRenewed = errors.New("the database has not renewed this node's claim to the schedule in time")
)

// share keeps a schedule whenever no other node does, until ctx ends.
func (b *Scheduler) share(ctx context.Context, e *entry) {
	tick := time.NewTicker(claimEvery)
	defer tick.Stop()
	for asked := false; ; {
		sent := time.Now()
		if b.claim(ctx, e) && safeFor(sent) > 0 {
			if asked {
				b.Run(e.Name)
			}
			asked = false
			b.hold(ctx, e, sent)
		} else if asked { // who is asked for a run may not be the one who keeps the schedule
			told, _ := b.touch(ctx, askFor, e.Name) // or it is told the next time
			asked = !told
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-e.asked:
			asked = true
		}
	}
}

// claim asks for a schedule's claim, and reports whether this node has got it. It reads first, as mostly another node has the claim.
func (b *Scheduler) claim(ctx context.Context, e *entry) bool {
	var taken bool
	err := b.claims.Read(ctx, func(ctx context.Context, q storage.DBTX) error {
		return q.QueryRowContext(ctx, selectClaimed, e.Name, b.node).Scan(&taken)
	})
	if err != nil || taken {
		return false
	}
	claimed, _ := b.touch(ctx, claim, e.Name, b.node, kept.Microseconds()) // or it asks again
	return claimed
}

// safeFor returns how much longer a run may go on under a claim that was asked for, or renewed, at a time.
func safeFor(sent time.Time) time.Duration { return kept - windDown - time.Since(sent) }

// hold keeps a schedule until ctx or the claim ends, and returns when no run is at work. A timer ends the run's context, as a statement
// may hang for longer than a claim lasts. The claim is renewed for as long as the run has not returned.
func (b *Scheduler) hold(ctx context.Context, e *entry, sent time.Time) {
	turn, end := context.WithCancelCause(ctx)
	expiry := time.AfterFunc(safeFor(sent), func() { end(errClaimNotRenewed) })
	working, returned := context.WithCancel(context.WithoutCancel(ctx))
	var beside sync.WaitGroup
	defer func() {
		end(nil)
		returned()
		beside.Wait()
		expiry.Stop()
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), claimEvery)
		defer cancel()
		_, _ = b.touch(last, giveUp, e.Name, b.node) // or another node takes over a little later
	}()
	beside.Go(func() { b.watch(working, turn, e) })
	beside.Go(func() {
		renewing, stopRenewing := context.WithCancel(working)
		defer stopRenewing()
		wake.Every(renewing, claimEvery, func(ctx context.Context) {
			sent := time.Now()
			if err := b.renewClaim(ctx, e, turn.Err() == nil); err == nil {
				expiry.Reset(safeFor(sent))
			} else if errors.Is(err, errClaimLost) {
				end(errClaimLost)
				stopRenewing()
			}
		})
	})
	b.keep(turn, e)
	if ctx.Err() == nil {
		b.log.Warn("schedule left to other nodes", "schedule", e.Name, "err", context.Cause(turn))
	}
}

// renewClaim also takes a run that was asked for on another node, if this one still begins runs.
func (b *Scheduler) renewClaim(ctx context.Context, e *entry, begins bool) error {
	asked := false
	err := b.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q storage.DBTX) (err error) {
		if err = b.fence(ctx, q, e); err == nil && begins {
			asked, err = changes(ctx, q, takeAsk, e.Name)
		}
		return err
	})
	if err == nil && asked {
		b.Run(e.Name)
	}
	return err
}

// watch warns of a run that is still working when its time to return is over.
func (b *Scheduler) watch(working, turn context.Context, e *entry) {
	<-turn.Done()
	if wake.Sleep(working, windDown) == nil {
		b.log.Warn("scheduled work has not returned since its context ended, and may overlap with a run on another node",
			"schedule", e.Name, "err", context.Cause(turn))
	}
}

// fence renews this node's claim in a transaction, and returns errClaimLost if another node has it. Nobody takes it before the commit.
func (b *Scheduler) fence(ctx context.Context, q storage.DBTX, e *entry) error {
	if b.node == "" {
		return nil
	}
	held, err := changes(ctx, q, renew, e.Name, b.node, kept.Microseconds())
	if err == nil && !held {
		return errClaimLost
	}
	return err
}

// touch runs a statement that changes one row or none in a transaction of its own, and reports whether it did.
func (b *Scheduler) touch(ctx context.Context, statement string, args ...any) (changed bool, err error) {
	err = b.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q storage.DBTX) (err error) {
		changed, err = changes(ctx, q, statement, args...)
		return err
	})
	return changed && err == nil, err
}

func changes(ctx context.Context, q storage.DBTX, statement string, args ...any) (bool, error) {
	r, err := q.ExecContext(ctx, statement, args...)
	if err != nil {
		return false, err
	}
	n, err := r.RowsAffected()
	return n > 0, err
}
