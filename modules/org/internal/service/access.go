package service

import (
	"context"
	"slices"
	"time"

	"holon/modules/org"
	"holon/modules/org/internal/secondfactor"
	"holon/modules/org/internal/secret"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

var (
	// errOrgNotFound equals the gateway's error. An outsider gets it too, and so cannot learn that an organisation exists.
	errOrgNotFound = status.New(status.NotFound, "tenant_not_found", "the tenant does not exist, or the caller is no member of it")
	errNotAdmin    = status.New(status.PermissionDenied, "", "only an admin of the organisation may do this")
	errNotOwner    = status.New(status.PermissionDenied, "", "only an owner of the organisation may do this")
	errKeyRefused  = status.New(status.PermissionDenied, "sign_in_required", "an API key may not do this").
			With(status.DetailHint, "sign in as a user")
	errNoUser = status.New(status.Unauthenticated, "", "this needs a user who has signed in")
)

// callerRoles returns the caller's present roles in the context's organisation. It fails for a caller who is no member, or who lacks a
// second factor that the organisation requires.
func (s *Service) callerRoles(ctx context.Context) (roleSet, error) {
	roles, lacksFactor, err := s.callerMembership(ctx)
	if lacksFactor {
		return nil, secondfactor.ErrRequired
	}
	return roles, err
}

// callerMembership is like callerRoles, but only reports a missing second factor.
func (s *Service) callerMembership(ctx context.Context) (roles roleSet, lacksFactor bool, err error) {
	id, err := org.Current.Of(ctx)
	if err != nil {
		return nil, false, err
	}
	p := contract.PrincipalOf(ctx)
	if p.Module() {
		return roleSet{org.Owner}, false, s.requireOrg(ctx)
	}
	query := `SELECT m.roles, o.require_second_factor FROM members m JOIN orgs o ON o.org = m.org
		WHERE o.org = $1 AND m.person = $2 AND NOT o.is_deleted`
	caller := p.Subject
	if secret.IsOrgKey(p) {
		query = `SELECT k.roles, o.require_second_factor FROM api_keys k JOIN orgs o ON o.org = k.org
			WHERE o.org = $1 AND k.id = $2 AND NOT o.is_deleted`
		caller = p.Key
	}
	var isRequired bool
	err = s.db.QueryRowContext(ctx, query, id, caller).Scan(&roles, &isRequired)
	return usableBy(p, roles), isRequired && secondfactor.IsMissing(p), ifNoRows(err, errOrgNotFound)
}

// usableBy returns those of a member's roles that a principal may use. A key is never an admin.
func usableBy(p contract.Principal, roles roleSet) roleSet {
	if p.Key != "" {
		return roles.without(org.Owner, org.Admin)
	}
	return roles
}

// requireOrg fails unless the context's organisation exists.
func (s *Service) requireOrg(ctx context.Context) error {
	var id string
	err := s.db.QueryRowContext(ctx, `SELECT org FROM orgs WHERE NOT is_deleted`).Scan(&id)
	return ifNoRows(err, errOrgNotFound)
}

func (s *Service) requireAdmin(ctx context.Context) (roleSet, error) {
	roles, err := s.callerRoles(ctx)
	if err == nil && !roles.isAdmin() {
		return nil, errNotAdmin
	}
	return roles, err
}

func (s *Service) requireOwner(ctx context.Context) (roleSet, error) {
	roles, err := s.callerRoles(ctx)
	if err != nil {
		return nil, err
	}
	return roles, checkOwnerRights(ctx, roles)
}

// recentSignIn is how long after a sign-in an owner may delete the organisation, or change who owns it.
const recentSignIn = 10 * time.Minute

// checkOwnerRights fails unless the caller, who has these roles, is an owner after a recent sign-in. With a stolen token, a thief could
// otherwise delete the organisation, or become its owner.
func checkOwnerRights(ctx context.Context, caller roleSet) error {
	switch {
	case !caller.isOwner():
		return errNotOwner
	case !contract.PrincipalOf(ctx).HasSignedInSince(time.Now().Add(-recentSignIn)):
		return contract.ErrSignInNotRecent
	}
	return nil
}

// asAdmin runs a change in a transaction, if the caller is an admin. The change gets the caller's roles.
func (s *Service) asAdmin(ctx context.Context, change func(ctx context.Context, caller roleSet) error) error {
	return s.transact(ctx, func(ctx context.Context) error {
		caller, err := s.requireAdmin(ctx)
		if err != nil {
			return err
		}
		return change(ctx, caller)
	})
}

// signedInUser returns the caller's ID, unless the caller is anonymous, a key or a module.
func signedInUser(ctx context.Context) (string, error) {
	switch p := contract.PrincipalOf(ctx); {
	case p.Key != "":
		return "", errKeyRefused
	case p.Anonymous() || p.Module():
		return "", errNoUser
	default:
		return p.Subject, nil
	}
}

// requireAccount fails if the request finds no account of the caller, unless the caller is from an external issuer and so has none.
func (s *Service) requireAccount(ctx context.Context, r user.ProfilesRequest, errNoAccount error) error {
	caller := contract.PrincipalOf(ctx)
	if caller.External() {
		return nil
	}
	found, err := s.profiles.FindProfiles(ctx, r)
	if err == nil && !slices.ContainsFunc(found.Items, func(p user.Profile) bool { return p.ID == caller.Subject }) {
		return errNoAccount
	}
	return err
}
