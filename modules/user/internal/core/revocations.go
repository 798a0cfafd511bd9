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
	// clockMargin is how long rows outlive their last access token, for clocks that disagree.
	clockMargin = 10 * time.Minute
	// revocationPage is how many revocations a reply holds.
	revocationPage = 2000
)

// RevocationRows are the operations on the list that gateways follow.
type RevocationRows interface {
	// LastRevocation returns the highest Seq, 0 for an empty list.
	LastRevocation(ctx context.Context) (int64, error)
	// LastRevocationOf returns the last revocation of a session, or of all sessions of the account if session is empty.
	LastRevocationOf(ctx context.Context, userID, session string) (user.Revocation, error)
	RevocationsFrom(ctx context.Context, seq int64, limit int) ([]user.Revocation, error)
	InsertRevocation(ctx context.Context, r user.Revocation) error
	// RemoveOldRevocations removes some of those whose Until is before a time.
	RemoveOldRevocations(ctx context.Context, before time.Time) error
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
func (c *Revocations) revoke(ctx context.Context, rows RevocationRows, r user.Revocation) error {
	last, err := rows.LastRevocation(ctx)
	if err != nil {
		return err
	}
	now := c.now()
	r.Seq = max(last+1, now.UnixMicro())
	if r.Until.IsZero() {
		r.Until = now.Add(MaxTokenTTL)
	}
	// Only this function removes rows, and it does so first: the last Seq always stays.
	if err := rows.RemoveOldRevocations(ctx, now.Add(-clockMargin)); err != nil {
		return err
	}
	return rows.InsertRevocation(ctx, r)
}

// justRevoked reports whether all tokens of an account were revoked within the last second.
func (c *Revocations) justRevoked(ctx context.Context, rows RevocationRows, userID string) (bool, error) {
	last, err := rows.LastRevocationOf(ctx, userID, "")
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return last.Except == "" && c.now().Add(MaxTokenTTL).Sub(last.Until).Abs() < time.Second, err
}

// ListRevocations returns what was revoked since a gateway last asked.
func (c *Revocations) ListRevocations(ctx context.Context, r user.ListRevocationsRequest) (page user.RevocationPage, err error) {
	err = c.store.View(ctx, func(ctx context.Context, rows RevocationRows) error {
		list, err := rows.RevocationsFrom(ctx, r.After, revocationPage)
		page = user.RevocationPage{Items: list, More: len(list) == revocationPage}
		switch {
		case err != nil || r.After == 0:
		case len(list) > 0 && list[0].Seq == r.After:
			page.Items = list[1:]
		default:
			list, err = rows.RevocationsFrom(ctx, 0, revocationPage)
			page = user.RevocationPage{Items: list, More: len(list) == revocationPage, Reset: true}
		}
		return err
	})
	return page, err
}
