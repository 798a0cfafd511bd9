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

// maxRoles limits the roles that a program may declare, because one token may have to carry all of them.
const maxRoles = 64

var roleNamePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.:-]{0,63}$`)

var errAdminRole = status.New(status.Invalid, "unknown_role", "the role admin cannot be changed in this way").
	With(status.DetailHint, "only the operator can give or take that role")

// Roles gives roles to accounts and takes them away, also from tokens that were already issued.
type Roles struct {
	store       Store[AccountTables]
	revocations *Revocations
	// declared lists the custom roles that the program defines, such as "editor". The admin role is not among them.
	declared []string
}

// SetRoles replaces all roles of an account except the admin role. The caller must be a signed-in admin, or a module that the program
// has permitted with Module.Grant.
func (r *Roles) SetRoles(ctx context.Context, req user.SetRolesRequest) (user.User, error) {
	if err := requireSignedInAdmin(ctx); err != nil {
		return user.User{}, err
	}
	return r.changeRoles(ctx, AccountReader.ByID, req.ID, func(account *Account) error { return r.setCustomRoles(account, req.Roles) })
}

// AssignRoles lets an operator add and remove an account's custom roles. It does not check the caller's rights, because the contract
// limits who may call it.
func (r *Roles) AssignRoles(ctx context.Context, req user.AssignRolesRequest) (user.User, error) {
	named := slices.Concat(req.Add, req.Remove)
	if slices.Contains(named, contract.RoleAdmin) {
		return user.User{}, errAdminRole.With(status.DetailHint, "use holon user promote EMAIL or holon user demote EMAIL")
	}
	return r.changeRoles(ctx, AccountReader.ByEmail, req.Email, func(account *Account) error {
		if err := r.validateRoles(*account, named); err != nil { // removing a misspelt role must not seem to succeed
			return err
		}
		roles := slices.DeleteFunc(slices.Concat(account.Roles, req.Add), func(role string) bool { return slices.Contains(req.Remove, role) })
		return r.setCustomRoles(account, roles)
	})
}

// Promote gives the admin role to an account.
func (r *Roles) Promote(ctx context.Context, req user.PromoteRequest) (user.User, error) {
	return r.setAdmin(ctx, req.Email, true)
}

// Demote takes the admin role from an account.
func (r *Roles) Demote(ctx context.Context, req user.DemoteRequest) (user.User, error) {
	return r.setAdmin(ctx, req.Email, false)
}

func (r *Roles) setAdmin(ctx context.Context, email string, admin bool) (user.User, error) {
	return r.changeRoles(ctx, AccountReader.ByEmail, email, func(account *Account) error {
		account.Admin = admin
		return nil
	})
}

// changeRoles applies change to an account's roles and saves the account. Each role that the account loses is also revoked from its
// existing tokens. A change of roles does not raise the account's version and publishes no event.
func (r *Roles) changeRoles(ctx context.Context, find accountLookup, key string, change func(*Account) error) (user.User, error) {
	var account Account
	err := r.store.Update(ctx, func(ctx context.Context, db AccountTables) (err error) {
		if account, err = find(db.Accounts, ctx, key); err != nil {
			return err
		}
		before := account.allRoles()
		if err := change(&account); err != nil {
			return err
		}
		after := account.allRoles()
		if slices.Equal(before, after) {
			return nil
		}
		lost := slices.DeleteFunc(before, func(role string) bool { return slices.Contains(after, role) })
		for _, role := range lost {
			if err := r.revocations.revoke(ctx, db.Revocations, user.Revocation{User: account.ID, Role: role}); err != nil {
				return err
			}
		}
		return db.Accounts.Save(ctx, account)
	})
	return profileOrError(account, err)
}

// setCustomRoles replaces the roles of an account, apart from the admin role. The account may keep a role that the program no longer
// declares.
func (r *Roles) setCustomRoles(account *Account, roles []string) error {
	if err := r.validateRoles(*account, roles); err != nil {
		return err
	}
	account.Roles = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(roles))), func(role string) bool { return role == contract.RoleAdmin })
	return nil
}

// validateRoles checks the roles that an account is about to get. Each role must be defined by the program, unless the account has it
// already.
func (r *Roles) validateRoles(account Account, roles []string) error {
	current := account.allRoles()
	for _, role := range roles {
		switch {
		case slices.Contains(current, role) || slices.Contains(r.declared, role):
		case role == contract.RoleAdmin:
			return errAdminRole
		case len(r.declared) == 0:
			return status.New(status.Invalid, "unknown_role", "unknown role %.64q: this program declares no roles", role).
				With(status.DetailHint, "list them in userfx.Options.Roles")
		default:
			return status.New(status.Invalid, "unknown_role", "unknown role %.64q: use %s", role, strings.Join(r.declared, ", "))
		}
	}
	return nil
}

// validateCustomRoleNames checks that the program's custom roles can be carried in access tokens and HTTP headers.
func validateCustomRoleNames(roles []string) error {
	if len(roles) > maxRoles {
		return fmt.Errorf("userfx.Options.Roles has %d roles: declare at most %d", len(roles), maxRoles)
	}
	for _, role := range roles {
		if role == contract.RoleAdmin {
			return fmt.Errorf("userfx.Options.Roles has %q, which every program has: remove it from the list", role)
		}
		if !roleNamePattern.MatchString(role) {
			return fmt.Errorf("userfx.Options.Roles has %q: use 1 to 64 letters, digits and _.:- and begin with a letter", role)
		}
	}
	return nil
}
