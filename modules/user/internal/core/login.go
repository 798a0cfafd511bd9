package core

import (
	"cmp"
	"context"
	"errors"
	"unicode/utf8"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// errWrongPassword means that a password is not the account's, or not any more.
var errWrongPassword = errors.New("wrong password")

// Login opens a session for an address and its password. Whatever is wrong, the answer and the time it takes
// are the same, so that nobody learns which addresses have an account. Who is wrong too often has to wait.
func (c *Core) Login(ctx context.Context, r user.LoginRequest) (s user.Session, err error) {
	a, err := c.verify(ctx, r)
	if err == nil {
		err = NewAddresses(c).admit(ctx, a, r.Email)
	}
	if err == nil {
		s, err = c.signIn(ctx, a.ID, r.Client, a.samePassword)
	}
	if errors.Is(err, errWrongPassword) || errors.Is(err, ErrNotFound) {
		err = status.New(status.Unauthenticated, "wrong_credentials", "the e-mail address or the password is wrong")
	}
	return s, err
}

// IssueSession opens a session without a password, for a module that has identified the user itself.
func (c *Core) IssueSession(ctx context.Context, r user.IssueSessionRequest) (user.Session, error) {
	if !contract.PrincipalOf(ctx).Module() {
		return user.Session{}, status.New(status.PermissionDenied, "", "only a module that was granted user.IssueSession may issue a session")
	}
	s, err := c.signIn(ctx, r.ID, r.Client, func(Account) error { return nil })
	return s, failure(err)
}

// verify returns the account that has an address and a password, or errWrongPassword. It counts as a guess.
func (c *Core) verify(ctx context.Context, r user.LoginRequest) (Account, error) {
	if utf8.RuneCountInString(r.Password) > user.MaxPassword || len(r.Email) > user.MaxEmail {
		// Such a password cannot be anybody's; hashing it would cost by its length.
		r.Password, r.Email = "", ""
	}
	if !contract.IsText(r.Email) {
		r.Email = "" // no account has such an address, and a database server refuses to look for it
	}
	account := EmailKey(r.Email)
	try, err := c.guesses.begin(ctx, account, addressOf(r.Client))
	if err != nil {
		return Account{}, err
	}
	var a Account
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		a, err = rows.AccountByEmail(ctx, r.Email)
		return err
	})
	if err != nil && !errors.Is(err, ErrNotFound) {
		return Account{}, err
	}
	try.against(cmp.Or(a.PasswordHash, account)) // the same work without an account
	ok, err := c.hasher.matches(ctx, r.Password, a.PasswordHash,
		asker{names: []string{"account " + account, "client " + countable(r.Client)}, known: try.known})
	if err != nil {
		return Account{}, err
	}
	if err := try.end(ctx, ok); err != nil {
		return Account{}, err
	}
	if !ok {
		return Account{}, errWrongPassword
	}
	return a, nil
}

// samePassword returns errWrongPassword if the password has changed since a was read: a hash takes long enough for that.
func (a Account) samePassword(now Account) error {
	if now.PasswordHash != a.PasswordHash {
		return errWrongPassword
	}
	return nil
}

// signIn opens a session if check accepts the account. On a full disk, the user gets an access token without a
// session: people can still read, and admins can still make room.
func (c *Core) signIn(ctx context.Context, userID, client string, check func(Account) error) (user.Session, error) {
	var g grant
	read := func(ctx context.Context, rows Rows) (err error) {
		if g, err = c.newGrant(ctx, rows, userID); err != nil {
			return err
		}
		return check(g.account)
	}
	err := c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		if err := read(ctx, rows); err != nil {
			return err
		}
		return c.openSession(ctx, rows, &g, client)
	})
	if status.CodeOf(err) == status.StorageFull {
		err = c.store.View(ctx, read)
	}
	if err != nil {
		return user.Session{}, err
	}
	return g.sign()
}
