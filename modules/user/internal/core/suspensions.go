package core

import (
	"context"
	"errors"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// errSuspended refuses the owner of a suspended account. A client gets it only with the right password or a valid token, so it tells a
// stranger nothing.
var errSuspended = status.New(status.PermissionDenied, "account_suspended", "this account is suspended").
	With(status.DetailHint, "contact the people who run the service")

// Suspensions suspends accounts and lets them back. A suspended account keeps its data and its address, but gets no tokens, and its
// API keys do not work.
type Suspensions struct {
	store    Store[AccountTables]
	sessions *Sessions
}

// SetSuspended lets an admin suspend an account, or end its suspension.
func (s *Suspensions) SetSuspended(ctx context.Context, req user.SetSuspendedRequest) (user.User, error) {
	if err := requireSignedInAdmin(ctx); err != nil {
		return user.User{}, err
	}
	return s.setSuspended(ctx, AccountReader.ByID, req.ID, req.Suspended)
}

// Suspend lets an operator suspend an account, or end its suspension. It does not check the caller's rights, because the contract
// limits who may call it.
func (s *Suspensions) Suspend(ctx context.Context, req user.SuspendRequest) (user.User, error) {
	return s.setSuspended(ctx, AccountReader.ByEmail, req.Email, !req.Undo)
}

// setSuspended saves the account's state. Like a change of roles, that does not raise the account's version and publishes no event.
func (s *Suspensions) setSuspended(ctx context.Context, find accountLookup, key string, suspended bool) (user.User, error) {
	var account Account
	err := s.store.UpdateToFreeSpace(ctx, func(ctx context.Context, db AccountTables) (err error) {
		if err := checkCallerNotSuspended(ctx, db.Accounts); err != nil {
			return err
		}
		if account, err = find(db.Accounts, ctx, key); err != nil {
			return err
		}
		account.Suspended = suspended
		if suspended {
			account.Pending = PendingEmail{} // a thief may have requested the pending address
		}
		if err := db.Accounts.Save(ctx, account); err != nil || !suspended {
			return err
		}
		return s.sessions.endAllSessions(ctx, db, account.ID, "")
	})
	return profileOrError(account, err)
}

// checkCallerNotSuspended fails if the caller's own account is suspended. Gateways accept the caller's token for a few more seconds, in
// which a suspended admin must not end a suspension.
func checkCallerNotSuspended(ctx context.Context, accounts AccountReader) error {
	caller, err := accounts.ByID(ctx, contract.PrincipalOf(ctx).Subject)
	switch {
	case errors.Is(err, ErrNotFound): // an operator, a module or a user of another issuer
		return nil
	case err == nil && caller.Suspended:
		return errSuspended
	}
	return err
}
