package store

import (
	"context"
	"time"

	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

// wrongPasswordRows reads and writes the table that counts wrong passwords, as a core.AttemptRows.
type wrongPasswordRows struct{ q *db.Queries }

func (r wrongPasswordRows) Expiries(ctx context.Context, names []string) (core.ExpiryTimes, error) {
	var n [4]string
	copy(n[:], names)
	list, err := r.q.AttemptExpiries(ctx, db.AttemptExpiriesParams{Name: n[0], Name_2: n[1], Name_3: n[2], Name_4: n[3]})
	out := make(core.ExpiryTimes, len(list))
	for _, row := range list {
		out[row.Name] = fromMicros(row.EndsAt)
	}
	return out, err
}

func (r wrongPasswordRows) PutExpiry(ctx context.Context, name string, until time.Time) error {
	return r.q.PutAttemptExpiry(ctx, db.PutAttemptExpiryParams{Name: name, EndsAt: toMicros(until)})
}

func (r wrongPasswordRows) RemoveExpired(ctx context.Context, before time.Time) error {
	return r.q.RemoveExpiredAttempts(ctx, toMicros(before))
}
