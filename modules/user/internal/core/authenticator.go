package core

import (
	"cmp"
	"context"
	"errors"
	"unicode/utf8"

	"holon/modules/user"
	"holon/transport/contract"
)

// errWrongPassword means that a password is not the account's, or not any more.
var errWrongPassword = errors.New("wrong password")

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
