package core

import (
	"context"
	"time"

	"holon/modules/user"
)

// AddressVerifier changes an account after its user has opened a mailed link: it verifies the email address or resets the password.
// Its methods run in the caller's transaction, except Peek.
//
// An address has two separate properties:
//   - It is verified when a link that was sent to it has been opened.
//   - It is confirmed when the owner has entered it.
//
// Only a confirmed address gets a reset link. Otherwise an admin could change the address and take over the account. An address that
// someone else has set becomes confirmed when the owner signs in with it. The cost is that a user who forgets the password before then
// needs an operator.
type AddressVerifier struct {
	store     Store[AccountTables]
	accounts  *Accounts
	passwords *Passwords
	publisher Publisher
	now       func() time.Time
}

// ByID reads an account in the transaction of ctx.
func (a *AddressVerifier) ByID(ctx context.Context, id string) (Account, error) {
	return readAccount(ctx, a.store.Join, AccountReader.ByID, id)
}

// Peek reads an account outside of a transaction.
func (a *AddressVerifier) Peek(ctx context.Context, id string) (Account, error) {
	return readAccount(ctx, a.store.View, AccountReader.ByID, id)
}

// ByEmail reads an account in the transaction of ctx.
func (a *AddressVerifier) ByEmail(ctx context.Context, email string) (Account, error) {
	return readAccount(ctx, a.store.Join, AccountReader.ByEmail, email)
}

// ResetPassword stores a new password hash and ends all sessions, in the transaction of ctx. It also marks the address verified,
// because the user has opened a link that was sent there.
//
// That does not hold for an account with a second factor, which the reset leaves in place. A stranger may have registered the address
// and added the factor, and must not get a verified address when its real owner tries to take the account back.
func (a *AddressVerifier) ResetPassword(ctx context.Context, account Account, hash string) (user.User, error) {
	reset := func(ctx context.Context, db AccountTables, account *Account) error {
		return a.passwords.resetPassword(ctx, db, account, hash)
	}
	if !account.HasSecondFactor() {
		return a.saveWithVerifiedEmail(ctx, account, reset)
	}
	err := a.store.Join(ctx, func(ctx context.Context, db AccountTables) error { return reset(ctx, db, &account) })
	return account.Profile(), err
}

// MarkVerified saves the account with its address marked verified, in the transaction of ctx.
func (a *AddressVerifier) MarkVerified(ctx context.Context, account Account) (user.User, error) {
	return a.saveWithVerifiedEmail(ctx, account, func(ctx context.Context, db AccountTables, account *Account) error {
		return db.Accounts.Save(ctx, *account)
	})
}

// ApplyPendingEmail makes the pending address the account's verified address, in the transaction of ctx. It returns ErrEmailTaken if
// another account has got that address in the meantime.
func (a *AddressVerifier) ApplyPendingEmail(ctx context.Context, before Account) (profile user.User, err error) {
	err = a.store.Join(ctx, func(ctx context.Context, db AccountTables) error {
		after := before
		after.setEmail(before.Pending.Email, before.Pending.IsConfirmed)
		after.EmailVerified = true
		if err := checkEmailFree(ctx, db.Accounts, after.Email, after.ID); err != nil {
			return err
		}
		err := a.accounts.saveProfile(ctx, db, before, &after)
		profile = after.Profile()
		return err
	})
	return profile, err
}

// saveWithVerifiedEmail marks the account's email address verified, and stores the account by calling save. It publishes a change
// event only if the address was not verified before.
func (a *AddressVerifier) saveWithVerifiedEmail(ctx context.Context, account Account, save func(context.Context, AccountTables, *Account) error) (user.User, error) {
	if !account.EmailVerified {
		account.EmailVerified, account.Version, account.UpdatedAt = true, account.Version+1, a.now()
		if err := a.publisher.Publish(ctx, user.WasUpdated.Fact(account.toChangedEvent())); err != nil {
			return user.User{}, err
		}
	}
	err := a.store.Join(ctx, func(ctx context.Context, db AccountTables) error { return save(ctx, db, &account) })
	return account.Profile(), err
}
