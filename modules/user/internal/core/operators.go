package core

import (
	"context"
	"slices"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// The methods in this file check no principal: the contract lets only operators call them.

// Find returns the account with an address.
func (c *Core) Find(ctx context.Context, r user.FindRequest) (user.User, error) {
	var a Account
	err := c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		a, err = byEmail(r.Email)(ctx, rows)
		return err
	})
	if err != nil {
		return user.User{}, failure(err)
	}
	return a.public(), nil
}

func byEmail(email string) func(context.Context, Rows) (Account, error) {
	return func(ctx context.Context, rows Rows) (Account, error) { return rows.AccountByEmail(ctx, email) }
}

// FindSessions returns the sessions of the account with an address.
func (c *Core) FindSessions(ctx context.Context, r user.FindRequest) (user.SessionList, error) {
	u, err := c.Find(ctx, r)
	if err != nil {
		return user.SessionList{}, err
	}
	return c.listSessions(ctx, u.ID)
}

// SignOut ends sessions of the account with an address, or of all accounts.
func (c *Core) SignOut(ctx context.Context, r user.SignOutRequest) (reply user.EndSessionsReply, err error) {
	if !r.Everybody {
		u, err := c.Find(ctx, user.FindRequest{Email: r.Email})
		if err != nil {
			return reply, err
		}
		return reply, c.signOut(ctx, user.EndSessionsRequest{ID: u.ID, Session: r.Session})
	}
	if r.Email != "" || r.Session != "" {
		return reply, status.New(status.Invalid, "", "sign out either everybody or one account, not both")
	}
	return reply, c.store.Shrink(ctx, func(ctx context.Context, rows Rows) error {
		if err := rows.RemoveAllSessions(ctx); err != nil {
			return err
		}
		return c.revoke(ctx, rows, user.Revocation{})
	})
}

// AssignPassword replaces the password of the account with an address.
func (c *Core) AssignPassword(ctx context.Context, r user.AssignPasswordRequest) (user.User, error) {
	u, err := c.Find(ctx, user.FindRequest{Email: r.Email})
	if err != nil {
		return u, err
	}
	return c.setPassword(ctx, user.SetPasswordRequest{ID: u.ID, Password: r.Password})
}

// AssignRoles adds and removes roles of the program.
func (c *Core) AssignRoles(ctx context.Context, r user.AssignRolesRequest) (user.User, error) {
	named := slices.Concat(r.Add, r.Remove)
	if slices.Contains(named, contract.RoleAdmin) {
		return user.User{}, errAdminRole
	}
	return c.changeRoles(ctx, byEmail(r.Email), func(a *Account) error {
		if err := c.knowsRoles(*a, named); err != nil { // a misspelt role must not seem removed
			return err
		}
		return c.assign(a, slices.DeleteFunc(slices.Concat(a.Roles, r.Add), func(role string) bool { return slices.Contains(r.Remove, role) }))
	})
}

// Promote makes an admin.
func (c *Core) Promote(ctx context.Context, r user.PromoteRequest) (user.User, error) {
	return c.appoint(ctx, r.Email, true)
}

// Demote makes an admin an account like others.
func (c *Core) Demote(ctx context.Context, r user.DemoteRequest) (user.User, error) {
	return c.appoint(ctx, r.Email, false)
}

func (c *Core) appoint(ctx context.Context, email string, admin bool) (user.User, error) {
	return c.changeRoles(ctx, byEmail(email), func(a *Account) error {
		a.Admin = admin
		return nil
	})
}
