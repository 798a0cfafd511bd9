package core

import (
	"cmp"
	"context"
	"errors"
	"unicode/utf8"

	"holon/modules/user"
	"holon/transport/status"
)

// errWrongPassword means that a password is not the account's current password. The code is not Unauthenticated, because that code
// would make a signed-in client discard its valid token. Login reports "wrong_credentials" instead of this error.
var errWrongPassword = status.New(status.PermissionDenied, "wrong_password", "the current password is wrong")

// maxEnteredPassword is above user.MaxPassword, because another system may have allowed a longer password for an imported account.
const maxEnteredPassword = 1024

// passwordAuthenticator checks the password of an account, within the limits on wrong attempts.
type passwordAuthenticator struct {
	store    Store[AccountTables]
	hasher   *passwordHasher
	attempts *wrongPasswordLimiter
	devices  *Devices
}

// verifiedAccount is an account whose password a client has entered, with that client's device.
type verifiedAccount struct {
	Account
	device device
}

// verifyByEmail returns the account that has this email address and password, or errWrongPassword. The limits on wrong passwords apply
// to the call.
func (a *passwordAuthenticator) verifyByEmail(ctx context.Context, req user.LoginRequest) (verifiedAccount, error) {
	if utf8.RuneCountInString(req.Password) > maxEnteredPassword || len(req.Email) > user.MaxEmail {
		// No account can have a password or an email address this long. Clear both, because hashing a very long password is expensive.
		req.Password, req.Email = "", ""
	}
	device, err := a.devices.identify(ctx, req.Email, req.DeviceToken)
	if err != nil {
		return verifiedAccount{}, err
	}
	attempt, err := a.attempts.beginAttemptOfDevice(ctx, req.Email, normalizeIP(req.Client), device.name)
	if err != nil {
		return verifiedAccount{}, err
	}
	account, err := a.checkPassword(ctx, req, attempt)
	return verifiedAccount{account, device}, err
}

// checkPassword compares the password with that of the account, and records the result of the attempt.
func (a *passwordAuthenticator) checkPassword(ctx context.Context, req user.LoginRequest, attempt passwordAttempt) (Account, error) {
	account, err := readAccount(ctx, a.store.View, AccountReader.ByEmail, req.Email)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return Account{}, err
	}
	emailKey := CanonicalEmail(req.Email)
	attempt.addLimitForPasswordHash(cmp.Or(account.PasswordHash, emailKey)) // do the same work if there is no account
	requester := semaphoreRequester{names: []string{"account " + emailKey, "client " + ClientNetwork(req.Client)}, familiarity: attempt.familiarity}
	if attempt.familiarity == knownDevice {
		requester.names = []string{"devices of " + emailKey} // strangers add to the other counts
	}
	ok, err := a.hasher.passwordMatches(ctx, req.Password, account.PasswordHash, requester)
	if err != nil {
		return Account{}, err
	}
	if err := attempt.recordResult(ctx, ok); err != nil {
		return Account{}, err
	}
	if !ok {
		return Account{}, errWrongPassword
	}
	if a.hasher.isOwnHash(account.PasswordHash) || !checksWholePassword(account.PasswordHash, req.Password) {
		return account, nil
	}
	return a.replaceImportedHash(ctx, account, req.Password, requester)
}

// replaceImportedHash stores the module's own hash of the account's correct password, and returns the account with that hash.
//
// The salt is derived from the imported hash, which has a random salt itself. Parallel sign-ins thus compute the same new hash, and do
// not mistake each other's write for a changed password.
func (a *passwordAuthenticator) replaceImportedHash(ctx context.Context, account Account, password string, requester semaphoreRequester) (Account, error) {
	hash, err := a.hasher.hashWithSalt(ctx, password, hashSecret([]byte(account.ID + account.PasswordHash))[:saltLength], requester)
	if err != nil {
		return Account{}, err
	}
	err = a.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		current, err := db.Accounts.ByID(ctx, account.ID)
		if err != nil || current.PasswordHash != account.PasswordHash {
			return err
		}
		current.PasswordHash = hash
		return db.Accounts.Save(ctx, current)
	})
	if status.CodeOf(err) == status.StorageFull { // users must be able to sign in on a full disk
		return account, nil
	}
	account.PasswordHash = hash
	return account, err
}

// verifyByID checks the current password of a user who is already signed in. It is like verifyByEmail, but takes the email address from the
// account with this ID.
func (a *passwordAuthenticator) verifyByID(ctx context.Context, id string, req user.LoginRequest) (verifiedAccount, error) {
	account, err := readAccount(ctx, a.store.View, AccountReader.ByID, id)
	if err != nil {
		return verifiedAccount{}, err
	}
	req.Email = account.Email
	return a.verifyByEmail(ctx, req)
}
