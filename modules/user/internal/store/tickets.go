package store

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"holon/modules/user/internal/store/db"
)

// ticketRows reads and writes the table of used tickets, as a core.TicketRows.
type ticketRows struct{ q *db.Queries }

func (r ticketRows) Contains(ctx context.Context, digest []byte) (bool, error) {
	_, err := r.q.UsedTicket(ctx, digest)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

func (r ticketRows) Insert(ctx context.Context, digest []byte, keptUntil time.Time) (bool, error) {
	n, err := r.q.InsertUsedTicket(ctx, db.InsertUsedTicketParams{Digest: digest, KeptUntil: toMicros(keptUntil)})
	return n > 0, err
}

func (r ticketRows) RemoveExpired(ctx context.Context, before time.Time) error {
	return r.q.RemoveOldTickets(ctx, toMicros(before))
}
