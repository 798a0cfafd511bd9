package core

import (
	"context"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
)

// Addresses has the rules about what an account's address is trusted with.
//
// An address is verified when someone has opened a link that was sent to it. It is confirmed when someone who knows the password
// has named it. Only a confirmed address gets a reset link: otherwise a stolen token could change the address and take the account.
type Addresses struct {
	store     Store[AccountTables]
	passwords *Passwords
	publisher Publisher
	now       func() time.Time
}

// ByID reads an account in the transaction of ctx.
func (a *Addresses) ByID(ctx context.Context, id string) (Account, error) {
	return a.read(ctx, byID, id)
}

// ByEmail reads an account in the transaction of ctx.
func (a *Addresses) ByEmail(ctx context.Context, email string) (Account, error) {
	if !contract.IsText(email) {
		return Account{}, ErrNotFound // a database server refuses to look for it
	}
	return a.read(ctx, byEmail, email)
}

func (a *Addresses) read(ctx context.Context, find accountLookup, key string) (account Account, err error) {
	err = a.store.Join(ctx, func(ctx context.Context, db AccountTables) (err error) {
		account, err = find(ctx, db.Accounts, key)
		return err
	})
	return account, err
}

// Reset stores a hash and ends all sessions, in the transaction of ctx. The link that allows it has also verified the address.
func (a *Addresses) Reset(ctx context.Context, account Account, hash string) (user.User, error) {
	return a.verified(ctx, account, func(ctx context.Context, db AccountTables, account Account) error {
		return a.passwords.replacePassword(ctx, db, account, hash, "")
	})
}

// Verify saves the account with its address verified, in the transaction of ctx.
func (a *Addresses) Verify(ctx context.Context, account Account) (user.User, error) {
	return a.verified(ctx, account, func(ctx context.Context, db AccountTables, account Account) error {
		return db.Accounts.Save(ctx, account)
	})
}

// verified marks the address verified, which is a change of the profile, and has the account saved.
func (a *Addresses) verified(ctx context.Context, account Account, save func(context.Context, AccountTables, Account) error) (user.User, error) {
	if !account.EmailVerified {
		account.EmailVerified, account.Version, account.UpdatedAt = true, account.Version+1, a.now()
		if err := a.publisher.Publish(ctx, user.WasUpdated.Fact(account.changeEvent())); err != nil {
			return user.User{}, err
		}
	}
	return account.Profile(), a.store.Join(ctx, func(ctx context.Context, db AccountTables) error { return save(ctx, db, account) })
}
