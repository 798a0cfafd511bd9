package store

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"holon/modules/user"
	"holon/modules/user/internal/store/db"
)

// revocationRows reads and writes the table of revoked tokens, as a core.RevocationRows.
type revocationRows struct{ q *db.Queries }

func (r revocationRows) LastSeq(ctx context.Context) (int64, error) {
	seq, err := r.q.LastRevocation(ctx)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, nil
	}
	return seq, err
}

func (r revocationRows) LastSeqForUser(ctx context.Context, userID string) (int64, error) {
	seq, err := r.q.LastRevocationForUser(ctx, userID)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, nil
	}
	return seq, err
}

func (r revocationRows) LastForSession(ctx context.Context, userID, session string) (user.Revocation, error) {
	row, err := r.q.LastRevocationOf(ctx, db.LastRevocationOfParams{UserID: userID, SessionID: session})
	return revocationFromRow(row), translateNoRowsError(err)
}

func (r revocationRows) ListFrom(ctx context.Context, seq int64, limit int) ([]user.Revocation, error) {
	list, err := r.q.RevocationsFrom(ctx, db.RevocationsFromParams{Seq: seq, Limit: int32(limit)})
	return convertAll(list, err, func(row db.Revocation) (user.Revocation, error) { return revocationFromRow(row), nil })
}

func (r revocationRows) Insert(ctx context.Context, v user.Revocation) error {
	return r.q.InsertRevocation(ctx, db.InsertRevocationParams{
		Seq: v.Seq, UserID: v.User, SessionID: v.Session, ExceptSession: v.Except, Role: v.Role, TokenUntil: toMicros(v.Until),
	})
}

func (r revocationRows) RemoveExpired(ctx context.Context, before time.Time) error {
	return r.q.RemoveOldRevocations(ctx, toMicros(before))
}

func revocationFromRow(row db.Revocation) user.Revocation {
	return user.Revocation{
		Seq: row.Seq, User: row.UserID, Session: row.SessionID, Except: row.ExceptSession, Role: row.Role, Until: fromMicros(row.TokenUntil),
	}
}
