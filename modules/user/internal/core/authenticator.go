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

// errWrongPassword means that a password is not the account's current one. Its code is not Unauthenticated, because a client that
// is signed in would then discard its valid token. Login replaces it with another error.
var errWrongPassword = status.New(status.PermissionDenied, "wrong_password", "the current password is wrong")

// authenticator checks the password of an account, within the limits on wrong attempts.
type authenticator struct {
	store   Store[AccountTables]
	hasher  *hasher
	guesses *guesses
}

// verify returns the account that has an address and a password, or errWrongPassword. It counts as a guess.
func (c *authenticator) verify(ctx context.Context, r user.LoginRequest) (Account, error) {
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
	a, err := readAccount(ctx, c.store, byEmail, r.Email)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return Account{}, err
	}
	try.against(cmp.Or(a.PasswordHash, account)) // the same work without an account
	ok, err := c.hasher.matches(ctx, r.Password, a.PasswordHash,
		asker{names: []string{"account " + account, "client " + ClientKey(r.Client)}, known: try.known})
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

// verifyByID is verify for a user who is signed in and repeats the current password.
func (c *authenticator) verifyByID(ctx context.Context, id, password, client string) (Account, error) {
	a, err := readAccount(ctx, c.store, byID, id)
	if err != nil {
		return Account{}, err
	}
	return c.verify(ctx, user.LoginRequest{Email: a.Email, Password: password, Client: client})
}
