package core

import (
	"context"
	"errors"

	"holon/modules/user"
	"holon/transport/status"
)

// ChangePassword replaces the password for the user who knows the current one. It ends all sessions and opens a new one.
func (c *Core) ChangePassword(ctx context.Context, r user.ChangePasswordRequest) (user.Session, error) {
	if err := allowOwner(ctx, r.ID); err != nil {
		return user.Session{}, err
	}
	if err := checkPassword(r.Password); err != nil {
		return user.Session{}, err
	}
	g, err := c.changePassword(ctx, r)
	if errors.Is(err, errWrongPassword) {
		err = wrongCurrentPassword()
	}
	if err != nil {
		return user.Session{}, failure(err)
	}
	return g.sign()
}

// wrongCurrentPassword is not Unauthenticated: the token is good, and clients would throw it away.
func wrongCurrentPassword() error {
	return status.New(status.PermissionDenied, "wrong_password", "the current password is wrong")
}

func (c *Core) changePassword(ctx context.Context, r user.ChangePasswordRequest) (g grant, err error) {
	var before Account
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		before, err = rows.Account(ctx, r.ID)
		return err
	})
	if err != nil {
		return g, err
	}
	verified, err := c.verify(ctx, user.LoginRequest{Email: before.Email, Password: r.Current, Client: r.Client})
	if err != nil {
		return g, err
	}
	hash, err := c.hasher.hash(ctx, r.Password, asker{names: []string{"account " + EmailKey(before.Email)}})
	if err != nil {
		return g, err
	}
	err = c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		a, err := rows.Account(ctx, r.ID)
		if err != nil {
			return err
		}
		if err := verified.samePassword(a); err != nil {
			return err
		}
		if err := c.replacePassword(ctx, rows, a, hash, ""); err != nil {
			return err
		}
		if g, err = c.newGrant(ctx, rows, a.ID); err != nil {
			return err
		}
		return c.openSession(ctx, rows, &g, r.Client)
	})
	return g, err
}

// SetPassword replaces the password without the current one, for a granted module or the account itself.
func (c *Core) SetPassword(ctx context.Context, r user.SetPasswordRequest) (user.User, error) {
	if err := allowOwner(ctx, r.ID); err != nil {
		return user.User{}, err
	}
	return c.setPassword(ctx, r)
}

// AssignPassword replaces the password of the account with an address.
func (c *Core) AssignPassword(ctx context.Context, r user.AssignPasswordRequest) (user.User, error) {
	u, err := c.Find(ctx, user.FindRequest{Email: r.Email})
	if err != nil {
		return u, err
	}
	return c.setPassword(ctx, user.SetPasswordRequest{ID: u.ID, Password: r.Password})
}

func (c *Core) setPassword(ctx context.Context, r user.SetPasswordRequest) (user.User, error) {
	if err := checkPassword(r.Password); err != nil {
		return user.User{}, err
	}
	hash, err := c.hasher.hash(ctx, r.Password, asker{names: []string{"id " + r.ID}})
	if err != nil {
		return user.User{}, err
	}
	var a Account
	err = c.store.Update(ctx, func(ctx context.Context, rows Rows) (err error) {
		if a, err = rows.Account(ctx, r.ID); err != nil {
			return err
		}
		return c.replacePassword(ctx, rows, a, hash, r.Keep)
	})
	if err != nil {
		return user.User{}, failure(err)
	}
	c.guesses.forgive(ctx, EmailKey(a.Email), "")
	return a.public(), nil
}

// replacePassword saves an account with a new hash, and ends its sessions except for keep, which may be empty. The caller has
// read the account in the same transaction. API keys stay: only an operator can have created them.
func (c *Core) replacePassword(ctx context.Context, rows Rows, a Account, hash, keep string) error {
	a.PasswordHash = hash
	if err := rows.Save(ctx, a); err != nil {
		return err
	}
	if err := c.settings.Mails.PasswordChanged(ctx, a); err != nil {
		return err
	}
	return c.endSessions(ctx, rows, a.ID, keep)
}

// Hashes returns how many passwords are hashed or wait for it, and how many are hashed at once at most.
func (c *Core) Hashes() (used, limit int) { return c.hasher.turns.use() }
