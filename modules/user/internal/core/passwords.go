package core

import (
	"cmp"
	"context"

	"holon/modules/user"
	"holon/transport/contract"
)

// Passwords replaces the passwords of accounts. A new password ends the account's sessions.
type Passwords struct {
	store    Store[AccountTables]
	auth     *passwordAuthenticator
	hasher   *passwordHasher
	attempts *wrongPasswordLimiter
	sessions *Sessions
	mails    MailQueue
	// onReset may be nil; see SignIns.OnPasswordReset.
	onReset func(context.Context, Account) error
}

// ChangePassword replaces the password for a user who knows the current one, or sets the first. It ends all sessions and opens a new one.
func (p *Passwords) ChangePassword(ctx context.Context, req user.ChangePasswordRequest) (user.Session, error) {
	if err := cmp.Or(requireSelfOrModule(ctx, req.ID), validatePassword(req.Password)); err != nil {
		return user.Session{}, err
	}
	verified, err := p.verifyCurrentPassword(ctx, req)
	if err != nil {
		return user.Session{}, ToStatusError(err)
	}
	if err := checkPasswordImpersonal(req.Password, verified.Account); err != nil {
		return user.Session{}, err
	}
	hash, err := p.hasher.hash(ctx, req.Password, semaphoreRequester{names: []string{"account " + CanonicalEmail(verified.Email)}})
	if err != nil {
		return user.Session{}, err
	}
	var pending *unsignedToken
	err = p.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		account, err := db.Accounts.ByID(ctx, req.ID)
		if err != nil {
			return err
		}
		if err := verified.checkPasswordUnchanged(account); err != nil {
			return err
		}
		if err := p.requireRestOfSignIn(ctx, db, account); err != nil {
			return err
		}
		if err := p.savePassword(ctx, db, &account, hash); err != nil {
			return err
		}
		in := SignIn{Client: req.Client, HasSecondFactor: contract.PrincipalOf(ctx).HasSecondFactor}
		pending, err = p.sessions.replaceAllSessions(ctx, db, account.ID, in)
		return err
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

// requireRestOfSignIn checks what a change of the password needs beside the current one. The change opens a session, so it needs all that
// a sign-in would: for an account with a second factor or without a password, that is the owner's own recent sign-in.
func (p *Passwords) requireRestOfSignIn(ctx context.Context, db AccountTables, account Account) error {
	switch {
	case account.isPasswordEnough():
		return nil
	case contract.PrincipalOf(ctx).Subject != account.ID:
		return contract.ErrSignInNotRecent
	}
	return p.sessions.requireRecentSignIn(ctx, db, account)
}

// verifyCurrentPassword checks the current password, if the account has one.
func (p *Passwords) verifyCurrentPassword(ctx context.Context, req user.ChangePasswordRequest) (verifiedAccount, error) {
	account, err := readAccount(ctx, p.store.View, AccountReader.ByID, req.ID)
	if err != nil {
		return verifiedAccount{}, err
	}
	if account.PasswordHash == "" {
		device, err := p.auth.devices.identify(ctx, account.Email, req.DeviceToken)
		return verifiedAccount{account, device}, err
	}
	return p.auth.verifyByID(ctx, req.ID, user.LoginRequest{Password: req.Current, Client: req.Client, DeviceToken: req.DeviceToken})
}

// SetPassword replaces the password without checking the current one. The caller must be the account's owner after a recent sign-in, or
// a module that the program has permitted with Module.Grant.
func (p *Passwords) SetPassword(ctx context.Context, req user.SetPasswordRequest) (user.User, error) {
	if err := requireSelfOrModule(ctx, req.ID); err != nil {
		return user.User{}, err
	}
	return p.setPassword(ctx, req.ID, req.Password, func(ctx context.Context, db AccountTables, account *Account, hash string) error {
		if err := p.sessions.requireRecentSignIn(ctx, db, *account); err != nil {
			return err
		}
		if err := p.savePassword(ctx, db, account, hash); err != nil {
			return err
		}
		return p.sessions.endAllSessions(ctx, db, account.ID, req.Keep)
	})
}

// AssignPassword lets an operator replace the password of the account with the given email address. It does not check the caller's
// rights, because the contract limits who may call it.
func (p *Passwords) AssignPassword(ctx context.Context, req user.AssignPasswordRequest) (user.User, error) {
	account, err := readAccount(ctx, p.store.View, AccountReader.ByEmail, req.Email)
	if err != nil {
		return user.User{}, ToStatusError(err)
	}
	return p.setPassword(ctx, account.ID, req.Password, p.resetPassword)
}

// passwordSaver stores a new password hash for an account that has been read in the same transaction.
type passwordSaver func(ctx context.Context, db AccountTables, account *Account, hash string) error

func (p *Passwords) setPassword(ctx context.Context, id, password string, save passwordSaver) (user.User, error) {
	hash, err := p.HashNewPassword(ctx, id, password)
	if err != nil {
		return user.User{}, err
	}
	var account Account
	err = p.store.Update(ctx, func(ctx context.Context, db AccountTables) (err error) {
		if account, err = db.Accounts.ByID(ctx, id); err != nil {
			return err
		}
		return save(ctx, db, &account, hash)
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
	account, err := readAccount(ctx, p.store.View, AccountReader.ByID, id)
	if err != nil {
		return "", ToStatusError(err)
	}
	if err := checkPasswordImpersonal(password, account); err != nil {
		return "", err
	}
	return p.hasher.hash(ctx, password, semaphoreRequester{names: []string{"id " + id}})
}

// ResetWrongPasswordLimit unlocks an account that too many wrong passwords have locked. Call it after committing a new password that
// was set without the old password. client is the user's IP address, and may be empty.
func (p *Passwords) ResetWrongPasswordLimit(ctx context.Context, email, client string) {
	p.attempts.unlockAccount(ctx, email, normalizeIP(client))
}

// resetPassword is the passwordSaver for an owner who has lost control of the account. It ends all sessions, and leaves the factors.
func (p *Passwords) resetPassword(ctx context.Context, db AccountTables, account *Account, hash string) error {
	if err := p.savePassword(ctx, db, account, hash); err != nil {
		return err
	}
	if p.onReset != nil {
		if err := p.onReset(ctx, *account); err != nil {
			return err
		}
	}
	return p.sessions.endAllSessions(ctx, db, account.ID, "")
}

// savePassword saves an account with a new password hash. The caller must end the account's sessions in the same transaction.
//
// API keys stay valid, because only an operator can have created them, and not a thief. The cost is that a stolen API key must be revoked
// separately.
func (p *Passwords) savePassword(ctx context.Context, db AccountTables, account *Account, hash string) error {
	account.PasswordHash, account.Pending = hash, PendingEmail{} // a thief may have requested the pending address
	if err := db.Accounts.Save(ctx, *account); err != nil {
		return err
	}
	return p.mails.PasswordChanged(ctx, *account)
}

// HasherUsage returns how many hashes are running or waiting, and how many may run at once.
func (p *Passwords) HasherUsage() (used, limit int) { return p.hasher.semaphore.usage() }
