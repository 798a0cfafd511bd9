package providers

import (
	"context"
	"slices"
	"time"
	"uuid"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/providers/db"
	"holon/modules/user/internal/providers/idp"
	"holon/transport/status"
)

// maxIdentities limits the identities of one account.
const maxIdentities = 20

var (
	errIdentityTaken = status.New(status.Conflict, "identity_taken", "this user of the provider is linked to an account already").
				With(status.DetailHint, "sign in with the provider to reach that account, and unlink it there")
	errTooManyIdentities = status.New(status.Conflict, "too_many_identities", "an account can have at most %d identities", maxIdentities).
				With(status.DetailHint, "unlink one first")
	errIdentityNotFound = status.New(status.NotFound, "identity_not_found", "your account has no such identity")
	errLastSignInMethod = status.New(status.Conflict, "last_sign_in_method", "the account has no other way to sign in").
				With(status.DetailHint, "first set a password, add a passkey or link another provider")
)

// LinkIdentity implements user.Providers.
func (s *Service) LinkIdentity(ctx context.Context, proof user.ProviderProof) (user.Identity, error) {
	if _, err := s.signIns.Caller(ctx); err != nil {
		return user.Identity{}, err
	}
	f, response, err := s.openProof(ctx, linkPurpose, proof)
	if err != nil {
		return user.Identity{}, err
	}
	if _, err := s.ownerOf(ctx, f); err != nil { // before the exchange, so that the code is still good after a new sign-in
		return user.Identity{}, err
	}
	// The identity may be a stranger's, whom the site's owner has sent to the provider. So the site must be trusted with anybody.
	if err := s.requireTrust(ctx, f, ""); err != nil {
		return user.Identity{}, err
	}
	person, err := s.identify(ctx, f, response)
	if err != nil {
		return user.Identity{}, err
	}
	var linked user.Identity
	err = s.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error {
		owner, err := s.ownerOf(ctx, f)
		if err != nil {
			return err
		}
		if err := s.tickets.Use(ctx, proof.Ticket); err != nil {
			return err
		}
		others, err := q.IdentitiesOfAccount(ctx, owner.ID)
		if err != nil {
			return err
		}
		if len(others) >= maxIdentities {
			return errTooManyIdentities
		}
		if linked, err = s.addIdentity(ctx, owner.ID, f.Provider, person); err != nil {
			return err
		}
		return s.signIns.Changed(ctx, owner)
	})
	return linked, err
}

// ownerOf returns the caller's account, if the caller has signed in recently and has begun the flow.
func (s *Service) ownerOf(ctx context.Context, f flow) (core.Account, error) {
	owner, err := s.signIns.Owner(ctx, "")
	if err == nil && owner.ID != f.AccountID {
		return core.Account{}, core.ErrInvalidTicket
	}
	return owner, err
}

// addIdentity stores an identity in the transaction of ctx.
func (s *Service) addIdentity(ctx context.Context, accountID, provider string, person idp.User) (user.Identity, error) {
	q, err := s.queries.Within(ctx)
	if err != nil {
		return user.Identity{}, err
	}
	row := db.Identity{
		ID: uuid.NewV7().String(), AccountID: accountID, Issuer: person.Issuer, Subject: person.Subject, Provider: provider,
		Email: person.Email, EmailVerified: person.IsEmailVerified, CreatedAt: s.now().UnixMicro(),
	}
	added, err := q.AddIdentity(ctx, db.AddIdentityParams(row))
	if err == nil && added == 0 {
		return user.Identity{}, errIdentityTaken
	}
	return toIdentity(row), err
}

func toIdentity(row db.Identity) user.Identity {
	return user.Identity{ID: row.ID, Provider: row.Provider, Email: row.Email, CreatedAt: time.UnixMicro(row.CreatedAt).UTC()}
}

// ListIdentities implements user.Providers.
func (s *Service) ListIdentities(ctx context.Context, _ user.ListIdentitiesRequest) (user.IdentityList, error) {
	caller, err := s.signIns.Caller(ctx)
	if err != nil {
		return user.IdentityList{}, err
	}
	var rows []db.Identity
	err = s.queries.Read(ctx, func(ctx context.Context, q *db.Queries) (err error) {
		rows, err = q.IdentitiesOfAccount(ctx, caller.ID)
		return err
	})
	list := user.IdentityList{Items: make([]user.Identity, len(rows))}
	for i, row := range rows {
		list.Items[i] = toIdentity(row)
	}
	return list, err
}

// UnlinkIdentity implements user.Providers.
func (s *Service) UnlinkIdentity(ctx context.Context, r user.UnlinkIdentityRequest) (user.Session, error) {
	return s.signIns.RemoveCredential(ctx, r.Client, func(ctx context.Context, a core.Account) error {
		q, err := s.queries.Within(ctx)
		if err != nil {
			return err
		}
		rows, err := q.IdentitiesOfAccount(ctx, a.ID)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(rows, func(row db.Identity) bool { return row.ID == r.ID })
		if i < 0 {
			return errIdentityNotFound
		}
		if !s.canSignIn(a, slices.Delete(rows, i, i+1)) {
			return errLastSignInMethod
		}
		return q.RemoveIdentity(ctx, r.ID)
	})
}

// canSignIn reports whether an account with these identities has a way to sign in. An identity counts only while the settings have a
// provider for it.
func (s *Service) canSignIn(a core.Account, identities []db.Identity) bool {
	hasProvider := func(row db.Identity) bool {
		return slices.ContainsFunc(s.providers, func(p *idp.Client) bool { return p.HasIssuer(row.Issuer) })
	}
	return a.PasswordHash != "" || slices.Contains(a.Factors, "passkey") || slices.ContainsFunc(identities, hasProvider)
}

// unlinkUnproven runs in the transaction of a password reset. A stranger may have created the account with its owner's address, and
// linked their own identity. So only the identities stay for which the provider has verified the account's address.
func (s *Service) unlinkUnproven(ctx context.Context, a core.Account) error {
	q, err := s.queries.Within(ctx)
	if err != nil {
		return err
	}
	rows, err := q.IdentitiesOfAccount(ctx, a.ID)
	if err != nil {
		return err
	}
	for _, row := range rows {
		if row.EmailVerified && core.IsSameMailbox(row.Email, a.Email) {
			continue
		}
		if err := q.RemoveIdentity(ctx, row.ID); err != nil {
			return err
		}
	}
	return nil
}
