package providers

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"strings"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/providers/db"
	"holon/modules/user/internal/providers/idp"
	"holon/transport/contract"
	"holon/transport/status"
)

var errEmailMissing = status.New(status.PermissionDenied, "email_missing", "the provider gave no e-mail address, which an account needs").
	With(status.DetailHint, "add an address at the provider; or create an account with a password, and then link the provider to it")

// SignInWithProvider implements user.Providers. Whatever the provider has checked, it never counts as the account's second factor.
func (s *Service) SignInWithProvider(ctx context.Context, r user.ProviderSignInRequest) (user.Session, error) {
	f, response, err := s.openProof(ctx, signInPurpose, r.Proof)
	if err != nil {
		return user.Session{}, err
	}
	if f.Provider != r.Provider {
		return user.Session{}, core.ErrInvalidTicket
	}
	person, err := s.identify(ctx, f, response)
	if err != nil {
		return user.Session{}, err
	}
	accountID, err := s.recordUse(ctx, r.Proof.Ticket, f.Provider, person)
	if err != nil {
		return user.Session{}, err
	}
	if err := s.requireTrust(ctx, f, accountID); err != nil {
		return user.Session{}, err
	}
	if accountID == "" {
		if accountID, err = s.register(ctx, r, person, f.Site.Host()); err != nil {
			return user.Session{}, err
		}
	}
	return s.signIns.Open(ctx, core.SignIn{
		AccountID: accountID, Client: r.Client, Replaces: r.Replaces,
		Check: func(ctx context.Context, a core.Account) error { return s.requireStillLinked(ctx, a, person) },
	})
}

// recordUse uses up a ticket, and stores what the provider now says about a known identity. It returns the identity's account, or "".
// This is a transaction of its own, because a sign-in that goes on with a second factor stores nothing.
func (s *Service) recordUse(ctx context.Context, ticket, provider string, person idp.User) (accountID string, err error) {
	err = s.signIns.Record(ctx, func(ctx context.Context) error {
		q, err := s.queries.Within(ctx)
		if err != nil {
			return err
		}
		if err := s.tickets.Use(ctx, ticket); err != nil {
			return err
		}
		known, err := findIdentity(ctx, q, person)
		accountID = known.AccountID
		if err != nil || accountID == "" {
			return err
		}
		return q.UpdateIdentity(ctx, db.UpdateIdentityParams{
			ID: known.ID, Provider: provider, Email: person.Email, EmailVerified: person.IsEmailVerified,
		})
	})
	return accountID, err
}

// register creates the account of an unknown identity. If a parallel sign-in has just done so, it returns that account.
func (s *Service) register(ctx context.Context, r user.ProviderSignInRequest, person idp.User, host string) (accountID string, err error) {
	if person.Email == "" {
		return "", errEmailMissing
	}
	account, err := s.signIns.Register(ctx, core.NewAccount{
		Name: accountName(person), Email: person.Email, IsEmailVerified: person.IsEmailVerified,
		Client: r.Client, Host: host, ClosedByDefault: r.ClosedByDefault,
		Link: func(ctx context.Context, a core.Account) error {
			_, err := s.addIdentity(ctx, a.ID, r.Provider, person)
			return err
		},
	})
	if status.CodeOf(err) != status.Conflict {
		return account.ID, err
	}
	var known db.Identity
	err = s.queries.Read(ctx, func(ctx context.Context, q *db.Queries) (err error) {
		known, err = findIdentity(ctx, q, person)
		return err
	})
	if err == nil && known.AccountID == "" {
		return "", status.New(status.Conflict, "email_taken", "an account has this e-mail address, but is not linked to this provider").
			With(status.DetailHint, "sign in to that account as before, or reset its password; then link the provider to it")
	}
	return known.AccountID, err
}

// requireStillLinked fails if the identity has been unlinked during the sign-in.
func (s *Service) requireStillLinked(ctx context.Context, a core.Account, person idp.User) error {
	q, err := s.queries.Within(ctx)
	if err != nil {
		return err
	}
	known, err := findIdentity(ctx, q, person)
	if err == nil && known.AccountID != a.ID {
		return core.ErrInvalidTicket
	}
	return err
}

// findIdentity returns the zero identity for an unknown user.
func findIdentity(ctx context.Context, q *db.Queries, person idp.User) (db.Identity, error) {
	known, err := q.IdentityBySubject(ctx, db.IdentityBySubjectParams{Issuer: person.Issuer, Subject: person.Subject})
	if errors.Is(err, sql.ErrNoRows) {
		return db.Identity{}, nil
	}
	return known, err
}

// accountName returns a valid name for a new account, because the user has no form in which to correct the provider's.
func accountName(person idp.User) string {
	printable := strings.Map(func(r rune) rune {
		if !contract.IsText(string(r)) {
			return -1
		}
		return r
	}, person.Name)
	localPart, _, _ := strings.Cut(person.Email, "@")
	name := []rune(cmp.Or(strings.TrimSpace(printable), localPart))
	return string(name[:min(len(name), user.MaxName)])
}
