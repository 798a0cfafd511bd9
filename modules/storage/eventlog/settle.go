package eventlog

import (
	"context"
	"fmt"
	"slices"

	"holon/modules/storage"
	"holon/modules/storage/postgres"
	"holon/transport/events"
)

const (
	deleteDone    = `DELETE FROM deliveries WHERE id BETWEEN ? AND ?`
	updateRefused = `UPDATE deliveries SET attempts = ?, due = ?, parked = ?, reason = ? WHERE id = ?`

	// isMarked takes the deliveries with the ids $1, if the epoch $2 is not over.
	isMarked = `$2 IN ('', (` + selectEpoch + `))
		AND ctid = ANY (ARRAY(SELECT (SELECT ctid FROM deliveries WHERE ` + hasID + `) FROM json_array_elements_text($1::json) AS value))`
	deleteMarked = `DELETE FROM deliveries WHERE ` + isMarked
	updateMarked = `UPDATE deliveries SET attempts = $3, due = $4, parked = $5, reason = $6 WHERE ` + isMarked
)

// Settle writes down, in one transaction, what became of deliveries. Those that are no longer there are passed over, and so are those of an
// epoch that is over: the server may have given their ids out again, or have lost their effects.
func (l *Log) Settle(ctx context.Context, outcomes []events.Outcome) error {
	if len(outcomes) == 0 {
		return nil
	}
	return l.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) error {
		done := make(map[string][]int64, 1) // by epoch
		for i := range outcomes {
			switch o := &outcomes[i]; o.State {
			case events.Delivered:
				done[o.Epoch] = append(done[o.Epoch], o.ID)
			case events.Retrying, events.Parked:
				if err := l.markRefused(ctx, q, o); err != nil {
					return fmt.Errorf("settle refused delivery: %w", err)
				}
			default:
				return fmt.Errorf("settle delivery %d: nothing is done about state %q", o.ID, o.State)
			}
		}
		for epoch, ids := range done {
			if err := l.markDone(ctx, q, ids, epoch); err != nil {
				return fmt.Errorf("settle delivered deliveries: %w", err)
			}
		}
		return nil
	})
}

// markRefused writes down an attempt that failed.
func (l *Log) markRefused(ctx context.Context, q *statements, o *events.Outcome) error {
	attempts, due, parked := o.Attempts, micros(o.Due), bit(o.State == events.Parked)
	if l.shared {
		return storage.WithCommit(ctx, postgres.Last{SQL: updateMarked, Args: []any{list([]int64{o.ID}), o.Epoch, attempts, due, parked, o.Reason}})
	}
	_, err := q.updateRefused.ExecContext(ctx, attempts, due, parked, o.Reason, o.ID)
	return err
}

// markDone deletes deliveries that were read in an epoch.
func (l *Log) markDone(ctx context.Context, q *statements, ids []int64, epoch string) error {
	slices.Sort(ids)
	if l.shared {
		return storage.WithCommit(ctx, postgres.Last{SQL: deleteMarked, Args: []any{list(ids), epoch}})
	}
	return deleteRuns(ctx, q, ids)
}

// bit is how a table keeps whether something is so.
func bit(is bool) int64 {
	if is {
		return 1
	}
	return 0
}

// deleteRuns deletes the deliveries with the given ascending ids, those that follow each other without a gap in one
// statement. Such a range holds no other's delivery, because every integer in it was given.
func deleteRuns(ctx context.Context, q *statements, ids []int64) error {
	for len(ids) > 0 {
		n := 1
		for n < len(ids) && ids[n]-ids[n-1] <= 1 {
			n++
		}
		if _, err := q.deleteDone.ExecContext(ctx, ids[0], ids[n-1]); err != nil {
			return err
		}
		ids = ids[n:]
	}
	return nil
}
