package eventlog

import (
	"context"
	"fmt"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
)

const (
	upsertClaim = `INSERT INTO holon_claims AS c (event, subscriber, replay, holder, until)
		VALUES ($1, $2, $3, $4, now() + $5 * interval '1 microsecond') ON CONFLICT (event, subscriber, replay)
		DO UPDATE SET holder = excluded.holder, until = excluded.until WHERE c.holder = excluded.holder OR c.until < now()`
	// deleteClaim also removes the claims that nobody came back for.
	deleteClaim = `DELETE FROM holon_claims WHERE (event, subscriber, replay, holder) = ($1, $2, $3, $4) OR until < now() - interval '1 day'`
)

// Claim reserves the job of a receipt for a holder, for some time from now on, and reports false while another holder has it. No time
// gives it back. It is for a shared log only.
func (l *Log) Claim(ctx context.Context, r events.Receipt, holder string, during time.Duration) (mine bool, err error) {
	err = l.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) error {
		if during == 0 {
			_, err := q.deleteClaim.ExecContext(ctx, r.Event, r.Subscriber, r.Replay, holder)
			return err
		}
		result, err := q.upsertClaim.ExecContext(ctx, r.Event, r.Subscriber, r.Replay, holder, during.Microseconds())
		if err != nil {
			return err
		}
		n, err := result.RowsAffected()
		mine = n > 0
		return err
	})
	if err != nil {
		return false, fmt.Errorf("claim event %s for %s: %w", r.Event, r.Subscriber, err)
	}
	return mine, nil
}
