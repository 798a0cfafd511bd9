package store

import (
	"context"
	"time"

	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

// sessionRows reads and writes the table of sessions, as a core.SessionRows.
type sessionRows struct{ q *db.Queries }

func (r sessionRows) ByID(ctx context.Context, id string) (core.Session, error) {
	row, err := r.q.Session(ctx, id)
	return sessionFromRow(row), translateNoRowsError(err)
}

func (r sessionRows) ListByUser(ctx context.Context, userID string, now time.Time) ([]core.Session, error) {
	list, err := r.q.SessionsOf(ctx, db.SessionsOfParams{UserID: userID, ExpiresAt: toMicros(now)})
	return convertAll(list, err, func(row db.Session) (core.Session, error) { return sessionFromRow(row), nil })
}

func (r sessionRows) Put(ctx context.Context, s core.Session) error {
	return r.q.PutSession(ctx, db.PutSessionParams{
		ID: s.ID, UserID: s.UserID, Family: s.Family, Secret: s.Secret, Salt: s.Salt, Client: s.Client,
		CreatedAt: toMicros(s.CreatedAt), UsedAt: toMicros(s.UsedAt), ExpiresAt: toMicros(s.ExpiresAt), TokenUntil: toMicros(s.TokenUntil),
		KeptUntil: max(toMicros(s.ExpiresAt), toMicros(s.TokenUntil)), PresentedAt: toMicros(s.PresentedAt),
	})
}

func (r sessionRows) Remove(ctx context.Context, id string) error {
	return r.q.RemoveSession(ctx, id)
}

func (r sessionRows) RemoveByUser(ctx context.Context, userID, except string) (bool, error) {
	n, err := r.q.RemoveSessionsOf(ctx, db.RemoveSessionsOfParams{UserID: userID, ID: except})
	return n > 0, err
}

func (r sessionRows) RemoveAll(ctx context.Context) error { return r.q.RemoveAllSessions(ctx) }

func (r sessionRows) RemoveExpired(ctx context.Context, before time.Time) error {
	return r.q.RemoveOldSessions(ctx, toMicros(before))
}

func sessionFromRow(row db.Session) core.Session {
	return core.Session{
		ID: row.ID, UserID: row.UserID, Family: row.Family, Secret: row.Secret, Salt: row.Salt, Client: row.Client,
		CreatedAt: fromMicros(row.CreatedAt), UsedAt: fromMicros(row.UsedAt), ExpiresAt: fromMicros(row.ExpiresAt),
		TokenUntil: fromMicros(row.TokenUntil), PresentedAt: fromMicros(row.PresentedAt),
	}
}
