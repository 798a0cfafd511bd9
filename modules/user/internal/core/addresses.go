package core

import (
	"context"
	"errors"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// Mails hears of the changes of an account that cause a mail or end a link. Each method joins the transaction of ctx.
type Mails interface {
	Registered(ctx context.Context, a Account, client string) error
	EmailChanged(ctx context.Context, a Account, former string) error
	PasswordChanged(ctx context.Context, a Account) error
	Removed(ctx context.Context, id string) error
}

// noMails stands in where Settings has no Mails.
type noMails struct{}

func (noMails) Registered(context.Context, Account, string) error   { return nil }
func (noMails) EmailChanged(context.Context, Account, string) error { return nil }
func (noMails) PasswordChanged(context.Context, Account) error      { return nil }
func (noMails) Removed(context.Context, string) error               { return nil }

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

// admit follows a right password for the address that the user typed. It confirms the address, and refuses one that must be verified.
func (s Addresses) admit(ctx context.Context, a Account, typed string) error {
	// Equal lengths rule out an address that only folds to the typed one, as with the Kelvin sign for k.
	if a.EmailUnconfirmed && len(typed) == len(a.Email) {
		err := s.c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
			now, err := rows.Account(ctx, a.ID)
			if err != nil || now.Email != a.Email {
				return err
			}
			now.EmailUnconfirmed = false
			return rows.Save(ctx, now)
		})
		if err != nil && status.CodeOf(err) != status.StorageFull { // users can sign in on a full disk
			return err
		}
	}
	if s.c.settings.RequireVerified && !a.EmailVerified {
		return status.New(status.PermissionDenied, "email_not_verified", "the email address of this account is not verified").
			With(status.DetailHint, "open the link in the verification mail, or ask for a new one")
	}
	return nil
}

// prove checks the password that comes with an update. It returns the account as it was then, or nil if none came.
func (s Addresses) prove(ctx context.Context, r user.UpdateRequest) (*Account, error) {
	if r.CurrentPassword == "" {
		return nil, nil
	}
	var a Account
	err := s.c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		a, err = rows.Account(ctx, r.ID)
		return err
	})
	if err == nil {
		a, err = s.c.verify(ctx, user.LoginRequest{Email: a.Email, Password: r.CurrentPassword, Client: r.Client})
	}
	if errors.Is(err, errWrongPassword) {
		err = wrongCurrentPassword()
	}
	return &a, err
}

// setEmail gives the account an address. proven is the account whose password came with it, or nil.
func (a *Account) setEmail(email string, proven *Account) {
	if email != a.Email {
		a.Email, a.EmailVerified, a.EmailUnconfirmed = email, false, true
	}
	if proven != nil && proven.PasswordHash == a.PasswordHash {
		a.EmailUnconfirmed = false
	}
}
