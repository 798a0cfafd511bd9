package eventlog

import (
	"context"
	"fmt"
	"slices"

	"holon/modules/storage"
	"holon/transport/events"
)

const (
	deleteDone    = `DELETE FROM deliveries WHERE id BETWEEN ? AND ?`
	updateRefused = `UPDATE deliveries SET attempts = ?, due = ?, parked = ?, reason = ? WHERE id = ?`
)

// Settle writes down, in one transaction, what became of deliveries. Those that are no longer there are passed over, and so are those of an
// epoch that is over: the server may have given their ids out again, or have lost their effects.
func (l *Log) Settle(ctx context.Context, outcomes []events.Outcome) error {
	if len(outcomes) == 0 {
		return nil
	}
	return l.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) error {
		epoch := ""
		if l.shared {
			if err := q.selectEpoch.QueryRowContext(ctx).Scan(&epoch); err != nil {
				return fmt.Errorf("settle deliveries: %w", err)
			}
		}
		done := make([]int64, 0, len(outcomes))
		for i := range outcomes {
			o := &outcomes[i]
			if o.Epoch != "" && o.Epoch != epoch {
				continue
			}
			switch o.State {
			case events.Delivered:
				done = append(done, o.ID)
			case events.Retrying, events.Parked:
				_, err := q.updateRefused.ExecContext(ctx, o.Attempts, micros(o.Due), bit(o.State == events.Parked), o.Reason, o.ID)
				if err != nil {
					return fmt.Errorf("settle refused delivery: %w", err)
				}
			default:
				return fmt.Errorf("settle delivery %d: nothing is done about state %q", o.ID, o.State)
			}
		}
		slices.Sort(done)
		return deleteRuns(ctx, q, done)
	})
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
			return fmt.Errorf("settle delivered deliveries: %w", err)
		}
		ids = ids[n:]
	}
	return nil
}
