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
func (c *Addresses) ByID(ctx context.Context, id string) (Account, error) {
	return c.read(ctx, byID, id)
}

// ByEmail reads an account in the transaction of ctx.
func (c *Addresses) ByEmail(ctx context.Context, email string) (Account, error) {
	if !contract.IsText(email) {
		return Account{}, ErrNotFound // a database server refuses to look for it
	}
	return c.read(ctx, byEmail, email)
}

func (c *Addresses) read(ctx context.Context, find accountLookup, key string) (a Account, err error) {
	err = c.store.Join(ctx, func(ctx context.Context, db AccountTables) (err error) {
		a, err = find(ctx, db.Accounts, key)
		return err
	})
	return a, err
}

// Reset stores a hash and ends all sessions, in the transaction of ctx. The link that allows it has also verified the address.
func (c *Addresses) Reset(ctx context.Context, a Account, hash string) (user.User, error) {
	return c.verified(ctx, a, func(ctx context.Context, db AccountTables, a Account) error {
		return c.passwords.replacePassword(ctx, db, a, hash, "")
	})
}

// Verify saves the account with its address verified, in the transaction of ctx.
func (c *Addresses) Verify(ctx context.Context, a Account) (user.User, error) {
	return c.verified(ctx, a, func(ctx context.Context, db AccountTables, a Account) error { return db.Accounts.Save(ctx, a) })
}

// verified marks the address verified, which is a change of the profile, and has the account saved.
func (c *Addresses) verified(ctx context.Context, a Account, save func(context.Context, AccountTables, Account) error) (user.User, error) {
	if !a.EmailVerified {
		a.EmailVerified, a.Version, a.UpdatedAt = true, a.Version+1, c.now()
		if err := c.publisher.Publish(ctx, user.WasUpdated.Fact(a.changeEvent())); err != nil {
			return user.User{}, err
		}
	}
	return a.Public(), c.store.Join(ctx, func(ctx context.Context, db AccountTables) error { return save(ctx, db, a) })
}
