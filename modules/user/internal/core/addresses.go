package core

import (
	"context"

	"holon/modules/user"
	"holon/transport/contract"
)

// ClientKey is the part of an IP address that one client has, and "" for an address that may be a proxy's.
func ClientKey(client string) string { return countable(client) }

// Addresses has the rules about what an account's address is trusted with.
//
// An address is verified when someone has opened a link that was sent to it. It is confirmed when someone who knows the password
// has named it. Only a confirmed address gets a reset link: otherwise a stolen token could change the address and take the account.
type Addresses struct{ c *Core }

// NewAddresses returns the rules over the accounts of c.
func NewAddresses(c *Core) Addresses { return Addresses{c} }

// Check refuses text that is not an address.
func (Addresses) Check(email string) error { return checkEmail(email) }

// Public is the account as others see it.
func (Addresses) Public(a Account) user.User { return a.public() }

// Failure turns the store's errors into those of the contract.
func (Addresses) Failure(err error) error { return failure(err) }

// ByID reads an account in the transaction of ctx.
func (s Addresses) ByID(ctx context.Context, id string) (a Account, err error) {
	err = s.c.store.Join(ctx, func(ctx context.Context, rows Rows) (err error) {
		a, err = rows.Account(ctx, id)
		return err
	})
	return a, err
}

// ByEmail reads an account in the transaction of ctx.
func (s Addresses) ByEmail(ctx context.Context, email string) (a Account, err error) {
	if !contract.IsText(email) {
		return a, ErrNotFound // a database server refuses to look for it
	}
	err = s.c.store.Join(ctx, func(ctx context.Context, rows Rows) (err error) {
		a, err = rows.AccountByEmail(ctx, email)
		return err
	})
	return a, err
}

// Hash checks a new password for an account and returns its hash. Call it outside of a transaction.
func (s Addresses) Hash(ctx context.Context, id, password string) (string, error) {
	if err := checkPassword(password); err != nil {
		return "", err
	}
	return s.c.hasher.hash(ctx, password, asker{names: []string{"id " + id}})
}

// Reset stores a hash and ends all sessions, in the transaction of ctx. The link that allows it has also verified the address.
func (s Addresses) Reset(ctx context.Context, a Account, hash string) (user.User, error) {
	return s.verified(ctx, a, func(ctx context.Context, rows Rows, a Account) error {
		return s.c.replacePassword(ctx, rows, a, hash, "")
	})
}

// Forgive follows the commit of a Reset: the client may sign in, however many wrong passwords the address has had.
func (s Addresses) Forgive(ctx context.Context, email, client string) {
	s.c.guesses.forgive(ctx, EmailKey(email), addressOf(client))
}

// Verify saves the account with its address verified, in the transaction of ctx.
func (s Addresses) Verify(ctx context.Context, a Account) (user.User, error) {
	return s.verified(ctx, a, func(ctx context.Context, rows Rows, a Account) error { return rows.Save(ctx, a) })
}

// verified marks the address verified, which is a change of the profile, and has the account saved.
func (s Addresses) verified(ctx context.Context, a Account, save func(context.Context, Rows, Account) error) (user.User, error) {
	if !a.EmailVerified {
		a.EmailVerified, a.Version, a.UpdatedAt = true, a.Version+1, s.c.stamp()
		if err := s.c.announce(ctx, user.WasUpdated, a.ID, a.Version, a.UpdatedAt); err != nil {
			return user.User{}, err
		}
	}
	return a.public(), s.c.store.Join(ctx, func(ctx context.Context, rows Rows) error { return save(ctx, rows, a) })
}
