package core

import (
	"context"
	"errors"
	"time"

	"holon/modules/user"
)

const (
	// MaxTokenTTL is the longest lifetime that an access token may have been issued with, whatever the setting is now.
	MaxTokenTTL = 24 * time.Hour
	// expiryMargin is how long rows outlive their last access token, for clocks that disagree.
	expiryMargin = 10 * time.Minute
	// revocationPageSize is how many revocations a reply holds.
	revocationPageSize = 2000
)

// RevocationRows are the operations on the list that gateways follow.
type RevocationRows interface {
	// LastSeq returns the highest Seq, 0 for an empty list.
	LastSeq(ctx context.Context) (int64, error)
	// LastForSession returns the last revocation of a session, or of all sessions of the account if session is empty.
	LastForSession(ctx context.Context, userID, session string) (user.Revocation, error)
	ListFrom(ctx context.Context, seq int64, limit int) ([]user.Revocation, error)
	Insert(ctx context.Context, revocation user.Revocation) error
	// RemoveExpired removes some of those whose Until is before a time.
	RemoveExpired(ctx context.Context, before time.Time) error
}

// Revocations keeps the list of access tokens that have ended early. Gateways poll that list.
type Revocations struct {
	store Store[RevocationRows]
	now   func() time.Time
}

// revoke appends to the list. A zero Until covers every token that was issued so far.
//
// The list is a logical clock. Transactions are serializable, and each one that appends has read the last Seq, so Seq grows in
// the order of the commits on any number of replicas. Each token carries the last Seq of the transaction that issued it. So no
// wall clock decides whether a token is older than a revocation.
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
	// Only this function removes rows, and it does so first: the last Seq always stays.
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

// ListRevocations returns what was revoked since a gateway last asked.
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
