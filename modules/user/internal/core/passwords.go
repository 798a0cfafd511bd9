package core

import (
	"cmp"
	"context"

	"holon/modules/user"
)

// Passwords replaces the passwords of accounts. A new password ends the account's sessions.
type Passwords struct {
	store    Store[AccountTables]
	auth     *passwordAuthenticator
	hasher   *passwordHasher
	attempts *wrongPasswordLimiter
	sessions *Sessions
	mails    MailQueue
}

// ChangePassword replaces the password for a user who knows the current one. It ends all sessions and opens a new one.
func (p *Passwords) ChangePassword(ctx context.Context, req user.ChangePasswordRequest) (user.Session, error) {
	if err := cmp.Or(requireSelfOrModule(ctx, req.ID), validatePassword(req.Password)); err != nil {
		return user.Session{}, err
	}
	verified, err := p.auth.verifyByID(ctx, req.ID, user.LoginRequest{Password: req.Current, Client: req.Client, DeviceToken: req.DeviceToken})
	if err != nil {
		return user.Session{}, ToStatusError(err)
	}
	hash, err := p.hasher.hash(ctx, req.Password, semaphoreRequester{names: []string{"account " + CanonicalEmail(verified.Email)}})
	if err != nil {
		return user.Session{}, err
	}
	var pending unsignedToken
	err = p.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		account, err := db.Accounts.ByID(ctx, req.ID)
		if err != nil {
			return err
		}
		if err := verified.checkPasswordUnchanged(account); err != nil {
			return err
		}
		if err := p.replacePassword(ctx, db, &account, hash, ""); err != nil {
			return err
		}
		if pending, err = p.sessions.prepareAccessToken(ctx, db, account.ID); err != nil {
			return err
		}
		return p.sessions.openSession(ctx, db, &pending, req.Client)
	})
	if err != nil {
		return user.Session{}, ToStatusError(err)
	}
	session, err := pending.sign()
	if err != nil {
		return user.Session{}, err
	}
	session.DeviceToken = verified.device.newToken(pending.account, pending.issuedAt)
	return session, nil
}

// SetPassword replaces the password without checking the current one. The caller must be the account's signed-in owner, or a module
// that the program has permitted with Module.Grant.
func (p *Passwords) SetPassword(ctx context.Context, req user.SetPasswordRequest) (user.User, error) {
	if err := requireSelfOrModule(ctx, req.ID); err != nil {
		return user.User{}, err
	}
	return p.setPassword(ctx, req)
}

// AssignPassword lets an operator replace the password of the account with the given email address. It does not check the caller's
// rights, because the contract limits who may call it.
func (p *Passwords) AssignPassword(ctx context.Context, req user.AssignPasswordRequest) (user.User, error) {
	account, err := readAccount(ctx, p.store.View, AccountReader.ByEmail, req.Email)
	if err != nil {
		return user.User{}, ToStatusError(err)
	}
	return p.setPassword(ctx, user.SetPasswordRequest{ID: account.ID, Password: req.Password})
}

func (p *Passwords) setPassword(ctx context.Context, req user.SetPasswordRequest) (user.User, error) {
	hash, err := p.HashNewPassword(ctx, req.ID, req.Password)
	if err != nil {
		return user.User{}, err
	}
	var account Account
	err = p.store.Update(ctx, func(ctx context.Context, db AccountTables) (err error) {
		if account, err = db.Accounts.ByID(ctx, req.ID); err != nil {
			return err
		}
		return p.replacePassword(ctx, db, &account, hash, req.Keep)
	})
	if err != nil {
		return user.User{}, ToStatusError(err)
	}
	p.ResetWrongPasswordLimit(ctx, account.Email, "")
	return account.Profile(), nil
}

// HashNewPassword validates a new password for an account and returns its hash. Hashing is slow, so call it outside of a transaction.
func (p *Passwords) HashNewPassword(ctx context.Context, id, password string) (string, error) {
	if err := validatePassword(password); err != nil {
		return "", err
	}
	return p.hasher.hash(ctx, password, semaphoreRequester{names: []string{"id " + id}})
}

// ResetWrongPasswordLimit unlocks an account that too many wrong passwords have locked. Call it after committing a new password that
// was set without the old password. client is the user's IP address, and may be empty.
func (p *Passwords) ResetWrongPasswordLimit(ctx context.Context, email, client string) {
	p.attempts.unlockAccount(ctx, email, normalizeIP(client))
}

// replacePassword saves an account with a new password hash, and ends the account's sessions. If keepSessionID is not empty, that
// session stays open. The caller must have read the account in the same transaction.
//
// API keys stay valid, because only an operator can have created them, and not a thief. The cost is that a stolen API key must be revoked
// separately.
func (p *Passwords) replacePassword(ctx context.Context, db AccountTables, account *Account, hash, keepSessionID string) error {
	account.PasswordHash, account.Pending = hash, PendingEmail{} // a thief may have requested the pending address
	if err := db.Accounts.Save(ctx, *account); err != nil {
		return err
	}
	if err := p.mails.PasswordChanged(ctx, *account); err != nil {
		return err
	}
	return p.sessions.endAllSessions(ctx, db, account.ID, keepSessionID)
}

// HasherUsage returns how many hashes are running or waiting, and how many may run at once.
func (p *Passwords) HasherUsage() (used, limit int) { return p.hasher.semaphore.usage() }
