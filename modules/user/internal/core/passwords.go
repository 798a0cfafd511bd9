package core

import (
	"context"

	"holon/modules/user"
)

// Passwords replaces the passwords of accounts. A new password ends the account's sessions.
type Passwords struct {
	store    Store[AccountTables]
	auth     *authenticator
	hasher   *hasher
	guesses  *guesses
	sessions *Sessions
	mails    Mails
}

// ChangePassword replaces the password for the user who knows the current one. It ends all sessions and opens a new one.
func (c *Passwords) ChangePassword(ctx context.Context, r user.ChangePasswordRequest) (user.Session, error) {
	if err := allowOwner(ctx, r.ID); err != nil {
		return user.Session{}, err
	}
	if err := checkPassword(r.Password); err != nil {
		return user.Session{}, err
	}
	verified, err := c.auth.verifyByID(ctx, r.ID, r.Current, r.Client)
	if err != nil {
		return user.Session{}, StatusError(err)
	}
	hash, err := c.hasher.hash(ctx, r.Password, asker{names: []string{"account " + EmailKey(verified.Email)}})
	if err != nil {
		return user.Session{}, err
	}
	var g grant
	err = c.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		a, err := db.Accounts.Account(ctx, r.ID)
		if err != nil {
			return err
		}
		if err := verified.samePassword(a); err != nil {
			return err
		}
		if err := c.replacePassword(ctx, db, a, hash, ""); err != nil {
			return err
		}
		if g, err = c.sessions.newGrant(ctx, db, a.ID); err != nil {
			return err
		}
		return c.sessions.openSession(ctx, db, &g, r.Client)
	})
	if err != nil {
		return user.Session{}, StatusError(err)
	}
	return g.sign()
}

// SetPassword replaces the password without the current one, for a granted module or the account itself.
func (c *Passwords) SetPassword(ctx context.Context, r user.SetPasswordRequest) (user.User, error) {
	if err := allowOwner(ctx, r.ID); err != nil {
		return user.User{}, err
	}
	return c.setPassword(ctx, r)
}

// AssignPassword replaces the password of the account with an address.
func (c *Passwords) AssignPassword(ctx context.Context, r user.AssignPasswordRequest) (user.User, error) {
	a, err := readAccount(ctx, c.store, byEmail, r.Email)
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return c.setPassword(ctx, user.SetPasswordRequest{ID: a.ID, Password: r.Password})
}

func (c *Passwords) setPassword(ctx context.Context, r user.SetPasswordRequest) (user.User, error) {
	hash, err := c.HashNew(ctx, r.ID, r.Password)
	if err != nil {
		return user.User{}, err
	}
	var a Account
	err = c.store.Update(ctx, func(ctx context.Context, db AccountTables) (err error) {
		if a, err = db.Accounts.Account(ctx, r.ID); err != nil {
			return err
		}
		return c.replacePassword(ctx, db, a, hash, r.Keep)
	})
	if err != nil {
		return user.User{}, StatusError(err)
	}
	c.Forgive(ctx, a.Email, "")
	return a.Public(), nil
}

// HashNew validates a new password for an account and returns its hash. Hashing is slow, so call it outside of a transaction.
func (c *Passwords) HashNew(ctx context.Context, id, password string) (string, error) {
	if err := checkPassword(password); err != nil {
		return "", err
	}
	return c.hasher.hash(ctx, password, asker{names: []string{"id " + id}})
}

// Forgive lets a client sign in, however many wrong passwords were tried for the address. Call it after the commit of a password
// that was set without the old one. client may be empty.
func (c *Passwords) Forgive(ctx context.Context, email, client string) {
	c.guesses.forgive(ctx, EmailKey(email), addressOf(client))
}

// replacePassword saves an account with a new hash, and ends its sessions except for keep, which may be empty. The caller has
// read the account in the same transaction. API keys stay: only an operator can have created them.
func (c *Passwords) replacePassword(ctx context.Context, db AccountTables, a Account, hash, keep string) error {
	a.PasswordHash = hash
	if err := db.Accounts.Save(ctx, a); err != nil {
		return err
	}
	if err := c.mails.PasswordChanged(ctx, a); err != nil {
		return err
	}
	return c.sessions.endSessions(ctx, db, a.ID, keep)
}

// Hashes returns how many passwords are hashed or wait for it, and how many are hashed at once at most.
func (c *Passwords) Hashes() (used, limit int) { return c.hasher.turns.use() }
