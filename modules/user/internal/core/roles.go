package core

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// maxRoles is how many roles a program may declare: all of them may stand in one token.
const maxRoles = 64

var roleName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.:-]{0,63}$`)

// checkRoles refuses a program's list of roles if they cannot stand in tokens and headers.
func checkRoles(roles []string) error {
	if len(roles) > maxRoles {
		return fmt.Errorf("userfx.Options.Roles has %d roles: declare at most %d", len(roles), maxRoles)
	}
	for _, role := range roles {
		if role == contract.RoleAdmin {
			return fmt.Errorf("userfx.Options.Roles has %q, which every program has: remove it from the list", role)
		}
		if !roleName.MatchString(role) {
			return fmt.Errorf("userfx.Options.Roles has %q: use 1 to 64 letters, digits and _.:- and begin with a letter", role)
		}
	}
	return nil
}

// Roles gives roles to accounts and takes them away, also from tokens that were already issued.
type Roles struct {
	store       Store[AccountTables]
	revocations *Revocations
	// declared are the program's own roles.
	declared []string
}

// SetRoles replaces the program's own roles of an account, for an admin.
func (c *Roles) SetRoles(ctx context.Context, r user.SetRolesRequest) (user.User, error) {
	if err := allowAdmin(ctx); err != nil {
		return user.User{}, err
	}
	if err := allowSignedIn(ctx, r.ID); err != nil {
		return user.User{}, err
	}
	return c.changeRoles(ctx, byID, r.ID, func(a *Account) error { return c.assign(a, r.Roles) })
}

// AssignRoles adds and removes roles of the program.
func (c *Roles) AssignRoles(ctx context.Context, r user.AssignRolesRequest) (user.User, error) {
	named := slices.Concat(r.Add, r.Remove)
	if slices.Contains(named, contract.RoleAdmin) {
		return user.User{}, errAdminRole
	}
	return c.changeRoles(ctx, byEmail, r.Email, func(a *Account) error {
		if err := c.knowsRoles(*a, named); err != nil { // a misspelt role must not seem removed
			return err
		}
		return c.assign(a, slices.DeleteFunc(slices.Concat(a.Roles, r.Add), func(role string) bool { return slices.Contains(r.Remove, role) }))
	})
}

// Promote makes an admin.
func (c *Roles) Promote(ctx context.Context, r user.PromoteRequest) (user.User, error) {
	return c.appoint(ctx, r.Email, true)
}

// Demote makes an admin an account like others.
func (c *Roles) Demote(ctx context.Context, r user.DemoteRequest) (user.User, error) {
	return c.appoint(ctx, r.Email, false)
}

func (c *Roles) appoint(ctx context.Context, email string, admin bool) (user.User, error) {
	return c.changeRoles(ctx, byEmail, email, func(a *Account) error {
		a.Admin = admin
		return nil
	})
}

// changeRoles saves what change does to the roles of an account, and takes the roles that it loses from its tokens. That is no
// change of the profile, so it keeps the version and is not announced.
func (c *Roles) changeRoles(ctx context.Context, find accountLookup, key string, change func(*Account) error) (user.User, error) {
	var a Account
	err := c.store.Update(ctx, func(ctx context.Context, db AccountTables) (err error) {
		if a, err = find(ctx, db.Accounts, key); err != nil {
			return err
		}
		before := a.allRoles()
		if err := change(&a); err != nil {
			return err
		}
		after := a.allRoles()
		if slices.Equal(before, after) {
			return nil
		}
		lost := slices.DeleteFunc(before, func(role string) bool { return slices.Contains(after, role) })
		for _, role := range lost {
			if err := c.revocations.revoke(ctx, db.Revocations, user.Revocation{User: a.ID, Role: role}); err != nil {
				return err
			}
		}
		return db.Accounts.Save(ctx, a)
	})
	if err != nil {
		return user.User{}, StatusError(err)
	}
	return a.Public(), nil
}

// assign gives an account these roles of the program. It may keep a role that the program no longer declares.
func (c *Roles) assign(a *Account, roles []string) error {
	if err := c.knowsRoles(*a, roles); err != nil {
		return err
	}
	a.Roles = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(roles))), func(role string) bool { return role == contract.RoleAdmin })
	return nil
}

// knowsRoles refuses a role that the program does not declare and the account does not have.
func (c *Roles) knowsRoles(a Account, roles []string) error {
	has := a.allRoles()
	for _, role := range roles {
		switch {
		case slices.Contains(has, role) || slices.Contains(c.declared, role):
		case role == contract.RoleAdmin:
			return errAdminRole
		case len(c.declared) == 0:
			return status.New(status.Invalid, "unknown_role", "unknown role %.64q: this program declares no roles", role).
				With(status.DetailHint, "list them in userfx.Options.Roles")
		default:
			return status.New(status.Invalid, "unknown_role", "unknown role %.64q: use %s", role, strings.Join(c.declared, ", "))
		}
	}
	return nil
}

var errAdminRole = status.New(status.Invalid, "unknown_role", "the role admin cannot be changed in this way").
	With(status.DetailHint, "an operator runs holon user promote EMAIL or holon user demote EMAIL")
