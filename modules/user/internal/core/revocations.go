package core

import (
	"context"
	"errors"
	"time"

	"holon/modules/user"
)

const (
	// MaxTokenTTL is the longest lifetime that any access token can have, even one that was issued under an earlier setting.
	MaxTokenTTL = 24 * time.Hour
	// expiryMargin is how long sessions and revocations are kept after their last access token has expired, in case clocks differ.
	expiryMargin = 10 * time.Minute
	// revocationPageSize is the largest number of revocations in one reply.
	revocationPageSize = 2000
)

// RevocationRows are the operations on the table of revocations.
type RevocationRows interface {
	// LastSeq returns the sequence number of the newest revocation, or 0 if the table is empty.
	LastSeq(ctx context.Context) (int64, error)
	// LastSeqForUser is like LastSeq, for the revocations that may apply to any token of an account.
	LastSeqForUser(ctx context.Context, userID string) (int64, error)
	// LastForSession returns the last revocation of a session. If session is empty, it returns the last revocation of the whole
	// account.
	LastForSession(ctx context.Context, userID, session string) (user.Revocation, error)
	ListFrom(ctx context.Context, seq int64, limit int) ([]user.Revocation, error)
	Insert(ctx context.Context, revocation user.Revocation) error
	// RemoveExpired removes a limited number of the revocations that expired before the given time.
	RemoveExpired(ctx context.Context, before time.Time) error
}

// Revocations keeps the list of revoked access tokens, which gateways poll.
type Revocations struct {
	store Store[RevocationRows]
	now   func() time.Time
}

// revoke adds a revocation to the list that gateways poll, in the caller's transaction. If its Until is zero, the revocation is kept
// until every token issued so far has expired.
//
// A revocation applies only to older tokens, and sequence numbers decide which tokens are older. Each token carries the highest
// sequence number at the time of its issue. Each new revocation gets a higher number. Transactions are serializable, so this order
// holds across replicas, whatever their clocks show.
func (r *Revocations) revoke(ctx context.Context, rows RevocationRows, revocation user.Revocation) error {
	last, err := rows.LastSeq(ctx)
	if err != nil {
		return err
	}
	now := r.now()
	revocation.Seq = max(last+1, now.UnixMicro())
	if revocation.Until.IsZero() {
		revocation.Until = now.Add(MaxTokenTTL)
	}
	// The highest sequence number in the table never decreases: this is the only place that removes rows, and a newer row is inserted
	// next.
	if err := rows.RemoveExpired(ctx, now.Add(-expiryMargin)); err != nil {
		return err
	}
	return rows.Insert(ctx, revocation)
}

// wasJustRevoked reports whether all tokens of an account were revoked within the last second.
func (r *Revocations) wasJustRevoked(ctx context.Context, rows RevocationRows, userID string) (bool, error) {
	last, err := rows.LastForSession(ctx, userID, "")
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return last.Except == "" && r.now().Add(MaxTokenTTL).Sub(last.Until).Abs() < time.Second, err
}

// ListRevocations returns the revocations that follow req.After. If the list does not contain req.After, the page starts from the
// beginning.
func (r *Revocations) ListRevocations(ctx context.Context, req user.ListRevocationsRequest) (page user.RevocationPage, err error) {
	err = r.store.View(ctx, func(ctx context.Context, rows RevocationRows) error {
		list, err := rows.ListFrom(ctx, req.After, revocationPageSize)
		page = user.RevocationPage{Items: list, More: len(list) == revocationPageSize}
		switch {
		case err != nil || req.After == 0:
		case len(list) > 0 && list[0].Seq == req.After:
			page.Items = list[1:]
		default:
			list, err = rows.ListFrom(ctx, 0, revocationPageSize)
			page = user.RevocationPage{Items: list, More: len(list) == revocationPageSize, Reset: true}
		}
		return err
	})
	return page, err
}
